"""Bringing Kubernetes to the manifests that the control planes list: all of it looked at anew in every round."""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping

from talos_stacks.clients.kubernetes import Client, KubernetesError, inventory, rollouts
from talos_stacks.clients.kubernetes.objects import Objects, Reference
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, Report, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.manifests.apply import Applying, Outcome, Wanted
from talos_stacks.lifecycle.manifests.desired import Listing, listing
from talos_stacks.lifecycle.manifests.errors import why
from talos_stacks.lifecycle.manifests.prune import Pruning
from talos_stacks.lifecycle.manifests.spec import STAGED, UNLISTED, Manifests
from talos_stacks.lifecycle.node.kubernetes_node import at_work, ready_api

_MANUAL = "docs/operations.md, Manifests"
_CORRECT = (
    "correct the manifest, or put back what it said; for a field that never changes, `kubectl delete` the object and"
    " run `up` again, which makes it anew"
)


async def bring(manifests: Manifests, credentials: Credentials, report: Report, *, prunes: bool) -> dict[str, str]:
    """Apply what is listed, then delete what is not any more, then wait for pods. Raises Refused.

    Returns what is left to the next run, by object or machine. Without ``prunes`` that is what would be deleted.
    """
    async with at_work(manifests.timeout, credentials, report) as (fleet, patience):
        return await _Sync(manifests, fleet, patience).run(prunes=prunes)


class _Sync:
    """Owns the way of one cluster: what the last round found."""

    def __init__(self, manifests: Manifests, fleet: Fleet, patience: Patience) -> None:
        self._manifests = manifests
        self._fleet = fleet
        self._patience = patience
        self._listing = Listing({}, prunes=False)
        self._wanted: Mapping[Reference, Wanted] = {}
        self._outcome = Outcome()
        self._changed: set[Reference] = set()
        self._left: dict[str, str] = {}

    async def run(self, *, prunes: bool) -> dict[str, str]:
        found = await listing(self._manifests, self._fleet, self._patience)
        if not found.manifests:
            self._patience.report("the control planes list no manifests: nothing is brought to Kubernetes")
            return {}
        while found != self._listing:
            if not found.manifests:  # as after a reboot; all that runs would count as no longer wanted
                raise Refused("the control planes list no manifests any more; nothing was deleted; run `up` again")
            # Again until it stays so: a machine may take a new configuration into use a moment later.
            self._listing = found
            await self._until("its manifests to be applied", self._apply)
            found = await listing(self._manifests, self._fleet, self._patience)
        self._tell_kept()
        if self._outcome.refused:
            lines = [f"{self._name(each)}: {reason}" for each, reason in self._outcome.refused.items()]
            raise Refused("\n".join([*lines, f"{_CORRECT}; nothing was deleted"]))
        if found.prunes:
            await self._until("what no manifest has any more", self._prune if prunes else self._leave)
        await self._until("the pods of its manifests", self._rolled_out)
        return {**dict.fromkeys(found.staged, STAGED), **self._left}

    async def _until(self, waiting_for: str, work: Callable[[Client], Awaitable[str]]) -> None:
        """Work with an API server that is ready, again and again until nothing is missing."""
        planes = self._manifests.control_planes

        async def look() -> Unmet | None:
            try:
                api = await ready_api(self._fleet, planes, planes[-1], self._patience)
                missing = await work(api)
            except KubernetesError as error:
                missing = str(error) if error.status is None else why(error)
            return Unmet(missing, "`kubectl describe` says more; `up` again goes on", waiting_for) if missing else None

        await until_met(planes[0], look, self._patience)

    async def _apply(self, api: Client) -> str:
        applying = Applying(api, inventoried=self._listing.prunes)
        self._wanted = await applying.wanted(self._listing.manifests)
        if self._listing.prunes:
            # First, so that nothing is made that a later run would not know of.
            there = {each.reference for each in self._wanted.values() if each.resource}
            await inventory.write(api, add=there - await inventory.read(api))
        self._outcome = await applying.run(self._wanted)
        for each, before in self._outcome.changed.items():
            self._changed.add(each)
            self._patience.report(f"{self._name(each)} {'was made' if before == 'is missing' else 'was changed'}")
        return "" if self._outcome.refused else _joined(self._outcome.waiting)

    async def _prune(self, api: Client) -> str:
        unlisted = await Pruning(api, Objects(api), self._wanted).run()
        for each in unlisted.deleted:
            self._patience.report(f"{each} is in no manifest any more and was deleted")
        for each, reason in unlisted.stays.items():
            self._patience.report(f"{each} is in no manifest any more and stays: {reason}")
        return ""

    async def _leave(self, api: Client) -> str:
        found = await Pruning(api, Objects(api), self._wanted).look()
        self._left = dict.fromkeys(map(str, found), UNLISTED)
        return ""

    async def _rolled_out(self, api: Client) -> str:
        down = await rollouts.down(api)
        missing: dict[Reference, str] = {}
        for each, (path, live) in self._outcome.live.items() if down is not None else ():
            if rollouts.rolls_out(live):
                missing[each] = rollouts.behind(await api.get(path), down=down or 0, serves=each in self._changed)
        return _joined({each: reason for each, reason in missing.items() if reason})

    def _tell_kept(self) -> None:
        """Name what others took over, once for each manifest."""
        found: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
        for each, by in self._outcome.kept.items():
            found[self._listing.told(self._wanted[each].manifest), by].append(str(each))
        for (manifest, by), objects in found.items():
            self._patience.report(
                f"{', '.join(objects)} of {manifest}: {by} took over what would change, so it stays as it is; take it"
                f" out of the patch to hand it over for good, or take it back ({_MANUAL})"
            )

    def _name(self, reference: Reference) -> str:
        return f"{reference} of {self._listing.told(self._wanted[reference].manifest)}"


def _joined(found: Mapping[Reference, str]) -> str:
    return "; ".join(f"{each}: {reason}" for each, reason in found.items())
