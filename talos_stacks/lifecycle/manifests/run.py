"""Sync the manifests and the stack's Secrets, and wait for their workloads. Every retry starts from the live state."""

import json
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Container, Mapping, Sequence, Set
from contextlib import suppress
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, controllers, ownership
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.machine_config import name_of
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import Report, WaitOptions, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.manifests import unverified
from talos_stacks.lifecycle.manifests.apply import (
    HANDOVER,
    Applier,
    DesiredObject,
    Outcome,
    Takeover,
    describe_rejection,
    find_takeovers,
)
from talos_stacks.lifecycle.manifests.desired import (
    DesiredManifests,
    Released,
    read_desired_manifests,
    secret_references,
)
from talos_stacks.lifecycle.manifests.prune import Pruner
from talos_stacks.lifecycle.manifests.spec import STAGED, UNLISTED, BootstrapManifests, Manifests, Secrets, is_synced
from talos_stacks.lifecycle.node.kubernetes_node import operation_context, poll_api
from talos_stacks.lifecycle.workload.spec import is_skipped
from talos_stacks.topology import Topology

MANUAL = "docs/how-to/manifests.md#object-ownership"
ROLLOUTS = "the manifests' workloads to roll out"


async def sync_manifests(
    manifests: Manifests,
    credentials: Credentials,
    report: Report,
    *,
    prunes: bool,
    state: Mapping[str, Any] | None = None,
) -> dict[str, str]:
    """Apply the manifests, prune, and wait for rollouts. Raises OperationError.

    Returns the drift that is left for the next update, by object or node. Without ``prunes``, that includes the objects
    that would have been deleted. ``state`` is what the last sync that finished has stored.
    """
    async with operation_context(manifests.timeout, credentials, report) as (client_pool, wait_options):
        return await _Sync(manifests, state or {}, client_pool, wait_options).run(prunes=prunes)


class _Sync:
    """The sync of one cluster, with the results of its latest attempt."""

    def __init__(
        self, manifests: Manifests, state: Mapping[str, Any], client_pool: ClientPool, wait_options: WaitOptions
    ) -> None:
        self._manifests = manifests
        self._state = state
        self._secrets = secret_references(manifests)
        self._client_pool = client_pool
        self._wait_options = wait_options
        self._listing = DesiredManifests({}, prunes=False)
        self._desired: Mapping[Reference, DesiredObject] = {}
        self._released: Set[Reference] = set()
        self._outcome = Outcome()
        self._changed: set[Reference] = set()
        self._drift: dict[str, str] = {}

    async def run(self, *, prunes: bool) -> dict[str, str]:
        current = await read_desired_manifests(self._manifests, self._client_pool, self._wait_options)
        if not current.manifests:
            self._wait_options.report("the control planes list no manifests, so there is nothing to apply")
            return {}
        while current != self._listing:
            if not current.manifests:  # as after a reboot; pruning would now delete everything
                raise OperationError(
                    "the control planes no longer list any manifests; nothing was deleted; run `up` again"
                )
            # Repeat until the list is stable, because a new machine config may take effect a moment later.
            self._listing = current
            await self._retry("the manifests to be applied", self._apply)
            current = await read_desired_manifests(self._manifests, self._client_pool, self._wait_options)
        self._report_taken_over()
        if self._outcome.rejected:
            raise OperationError(f"{self._outcome.describe_rejections(self._name)}; nothing was deleted")
        await self._retry("obsolete objects to be pruned", self._prune if prunes else self._record_prunable)
        await self._retry(ROLLOUTS, self._rolled_out)
        return {**dict.fromkeys(current.staged, STAGED), **self._drift}

    async def _retry(self, waiting_for: str, work: Callable[[Client], Awaitable[str]]) -> None:
        await retry_with_api(self._manifests.control_planes, self._client_pool, self._wait_options, waiting_for, work)

    async def _apply(self, api: Client) -> str:
        applying = Applier(api, inventory_name=self._listing.inventory_name)
        released = await Released.read(api, self._manifests, self._listing)
        await released.leave_inventories(api)
        self._released = released.references
        self._desired = await applying.resolve(released.others, self._secrets)
        if self._listing.prunes:
            # Update the inventory first, so that an interrupted update leaves no untracked object.
            known = {item.reference for item in self._desired.values() if item.resource}
            await ownership.move_entries(
                api, known, source=ownership.SECRETS_INVENTORY, target=ownership.TALOS_INVENTORY
            )
            # A control plane puts a Secret back into Talos's inventory for as long as its config has a copy.
            await ownership.move_entries(
                api, self._secrets, source=ownership.TALOS_INVENTORY, target=ownership.SECRETS_INVENTORY
            )
        workloads = {reference: item for reference, item in self._desired.items() if controllers.is_workload(reference)}
        planned = await Applier(api, inventory_name=self._listing.inventory_name, dry_run=True).run(workloads)
        # The entries precede the changes, so that an interrupted sync loses none. But a webhook that rejects them must
        # not stop the apply, which may repair that webhook.
        with suppress(KubernetesError):
            await self._record(api, workloads, planned.changed)
        self._outcome = await applying.run(self._desired)
        for reference, verb in self._outcome.actions.items():
            self._changed.add(reference)
            self._wait_options.report(f"{self._name(reference)} was {verb}")
        await self._record(api, workloads, self._changed)
        return "" if self._outcome.rejected else format_reasons(self._outcome.waiting)

    async def _record(
        self, api: Client, workloads: Mapping[Reference, DesiredObject], changed: Container[Reference]
    ) -> None:
        settled = {
            reference
            for reference, item in workloads.items()
            if not self._state or is_synced(name_of(item.manifest), self._manifests, self._state)
        }
        await unverified.record(api, workloads, changed, settled=settled)

    def _pruner(self, api: Client) -> Pruner:
        kept = {*self._desired, *self._secrets, *self._released}
        return Pruner(api, Objects(api), kept, self._listing.pruned_inventories)

    async def _prune(self, api: Client) -> str:
        unlisted = await self._pruner(api).run()
        for reference in unlisted.deleted:
            self._wait_options.report(f"{reference} is no longer in any manifest and was deleted")
        for reference, reason in unlisted.kept.items():
            warn(self._wait_options.report, f"{reference} is no longer in any manifest but was kept: {reason}")
        return ""

    async def _record_prunable(self, api: Client) -> str:
        prunable = await self._pruner(api).dry_run()
        self._drift = dict.fromkeys(map(str, prunable), UNLISTED)
        return ""

    async def _rolled_out(self, api: Client) -> str:
        """Wait for what this sync has changed. Older entries wait for the end of the update, which may repair them."""
        await unverified.forget_all_but(api, {*self._desired, *self._released})
        own = {key: pending for key, pending in (await unverified.verify(api)).items() if key in self._changed}
        due = unverified.find_due(own, self._manifests.held)
        if own and not due:
            reasons = format_reasons({key: pending.reason for key, pending in own.items()})
            warn(self._wait_options.report, f"not waiting for a rollout that lacks an available Node: {reasons}")
        return format_reasons(due)

    def _report_taken_over(self) -> None:
        """Report the manifests that other tools have taken over, and the skipped objects of each manifest and tool."""
        for takeover in self._outcome.takeovers:
            line = takeover.describe(self._listing.display_name(takeover.manifest))
            self._wait_options.report(progress.notice("", line))
        groups: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
        for reference, by in self._outcome.taken_over.items():
            groups[self._listing.display_name(self._desired[reference].manifest), by].append(str(reference))
        for (manifest, by), objects in groups.items():
            reason = (
                f"{by} took over the fields that would change; remove it from the patch to hand it over permanently,"
                " or take it back"
            )
            if by == "kubeadm":
                reason = "kubeadm set the fields that would change; they can stay, or you can hand them over to Talos"
            line = f"{', '.join(objects)} of {manifest}: skipped, because {reason} ({MANUAL})"
            self._wait_options.report(progress.notice("", line))

    def _name(self, reference: Reference) -> str:
        return f"{reference} of {self._listing.display_name(self._desired[reference].manifest)}"


async def retry_with_api(
    control_planes: Sequence[Addressable],
    client_pool: ClientPool,
    wait_options: WaitOptions,
    waiting_for: str,
    work: Callable[[Client], Awaitable[str | None]],
    hint: str = "see `kubectl describe`, then run `up` again to resume",
) -> None:
    """Run ``poll_api`` for ``work`` that returns what is missing. Errors quote no object, which may be a Secret."""

    async def attempt(api: Client) -> Unmet | None:
        missing = await work(api)
        return Unmet(missing, hint, waiting_for) if missing else None

    try:
        await poll_api(client_pool, control_planes, control_planes[-1], wait_options, attempt, describe_rejection)
    except KubernetesError as error:
        raise OperationError(f"stopped waiting for {waiting_for}: {describe_rejection(error)}; {hint}") from None


def format_reasons(reasons: Mapping[Reference, str]) -> str:
    """Join each object and its reason into one line."""
    return "; ".join(f"{reference}: {reason}" for reference, reason in reasons.items())


async def create_bootstrap_objects(spec: BootstrapManifests, credentials: Credentials, report: Report) -> None:
    """Apply the objects, except what another tool has taken over meanwhile. Raises OperationError."""
    desired: Mapping[Reference, DesiredObject] = {}
    outcome = Outcome()

    def name(reference: Reference) -> str:
        return f"{reference} of manifest {desired[reference].manifest}"

    async def attempt(api: Client) -> str:
        nonlocal desired, outcome
        try:
            listed = await (await client_pool.client(spec.control_planes[0])).manifests()
        except TalosError as error:
            return error.message
        if not listed:
            # Talos lists its own manifests before its API server starts. Without them, no real Kubernetes runs here.
            report(progress.notice("", "the control plane lists no manifests, so no object was created"))
            return ""
        applier = Applier(api)
        desired = await applier.resolve(spec.objects)
        outcome = await applier.run(desired)
        for reference, verb in outcome.actions.items():
            report(f"{name(reference)} was {verb}")
        # Talos creates the other manifests at the same time, and those may have the CRD or the Namespace.
        for reference in outcome.not_found:
            outcome.waiting[reference] = outcome.rejected.pop(reference)
        return "" if outcome.rejected else format_reasons(outcome.waiting)

    async with operation_context(spec.timeout, credentials, report) as (client_pool, wait_options):
        waiting_for, hint = "the objects of manifests.bootstrapOnly to be created", "correct them and run `up` again"
        await retry_with_api(spec.control_planes, client_pool, wait_options, waiting_for, attempt, hint)
    for takeover in outcome.takeovers:
        tools = join_names(takeover.tools)
        report(progress.notice("", f"manifest {takeover.manifest} is left to {tools}, which took it over"))
    for reference, by in outcome.taken_over.items():
        report(f"{name(reference)}: skipped, because {by} took it over")
    if outcome.rejected:
        raise OperationError(outcome.describe_rejections(name))


async def record_new_cluster(
    topology: Topology, credentials: Credentials, wait_options: WaitOptions, unlisted: Sequence[Object]
) -> bool:
    """Open an entry for each workload of a new cluster, and return whether it has any. Raises NotReady, OperationError.

    ``unlisted`` has the stack's objects that are in none of Talos's manifests.
    """
    workloads: list[Reference] = []

    async def record(api: Client) -> str:
        try:
            listed = await (await client_pool.client(topology.bootstrap)).manifests()
        except TalosError as error:
            return error.message
        # The unlisted objects are not created either if the node lists no manifests, as in the default lab.
        if listed:
            workloads[:] = filter(controllers.is_workload, await Applier(api).resolve({**listed, "": unlisted}))
            await unverified.record(api, workloads, workloads)
        return ""

    async with wait_options.client_pool(credentials) as client_pool:
        await retry_with_api(topology.members, client_pool, wait_options, "the list of workloads", record)
    return bool(workloads)


async def wait_for_entries(topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Close the entries of the workloads that become healthy in time. The list of open records reports the others."""
    if is_skipped():
        return
    held = [node.name for node in topology.held]

    async def verify(api: Client) -> str:
        return format_reasons(unverified.find_due(await unverified.verify(api), held))

    with suppress(NotReady, OperationError):
        async with wait_options.client_pool(credentials) as client_pool:
            await retry_with_api(topology.members, client_pool, wait_options, ROLLOUTS, verify)


_NO_NAMESPACE = "is not written, because its namespace does not exist yet"


async def write_secrets(secrets: Secrets, credentials: Credentials, report: Report) -> dict[str, str]:
    """Create and update the Secrets, and return those that are left for the next update. Raises OperationError.

    They have an inventory of their own, because `talosctl upgrade-k8s` deletes what is in Talos's inventory and in no
    manifest. It stops at an object that is annotated with another inventory (go-kubernetes, ssa/apply.go).
    """
    outcome = Outcome()
    postponed: list[Reference] = []
    removed: dict[Reference, Takeover] = {}

    async def write(api: Client) -> str:
        nonlocal outcome, postponed, removed
        applying = Applier(api, inventory_name=ownership.SECRETS_INVENTORY)
        try:
            removed = await find_removed_secrets(secrets, applying, client_pool)
        except TalosError as error:
            return error.message
        desired = await applying.resolve({"": secrets.objects}, removed)
        await ownership.move_entries(
            api, desired.keys(), source=ownership.TALOS_INVENTORY, target=ownership.SECRETS_INVENTORY
        )
        postponed = await _create_namespaces(api, secrets, desired.keys(), client_pool, wait_options)
        outcome = await applying.run({key: item for key, item in desired.items() if key not in postponed})
        for reference, verb in outcome.actions.items():
            report(f"{reference} was {verb}")
        return "" if outcome.rejected else format_reasons(outcome.waiting)

    async with operation_context(secrets.timeout, credentials, report) as (client_pool, wait_options):
        await retry_with_api(secrets.control_planes, client_pool, wait_options, "the Secrets to be written", write)
    for reference, by in outcome.taken_over.items():
        reason = f"{by} took it over; remove it or take it back"
        report(progress.notice("", f"{reference}: skipped, because {reason} ({MANUAL})"))
    for reference, takeover in removed.items():
        reason = f"manifest {takeover.manifest} is taken over by {join_names(takeover.tools)}"
        report(progress.notice("", f"{reference}: not created, because {reason} ({HANDOVER})"))
    if outcome.rejected:
        raise OperationError(outcome.describe_rejections())
    for reference in postponed:
        report(progress.notice("", f"{reference} {_NO_NAMESPACE}; run `up` again once it does"))
    return dict.fromkeys(map(str, postponed), _NO_NAMESPACE)


async def find_removed_secrets(
    secrets: Secrets, applier: Applier, client_pool: ClientPool
) -> dict[Reference, Takeover]:
    """Return the missing Secrets whose manifest another tool has taken over. Raises KubernetesError and TalosError."""
    manifests: defaultdict[str, list[Object]] = defaultdict(list)
    for key, manifest in (secrets.origins or {}).items():
        manifests[manifest].append(json.loads(secrets.texts[key]))
    own = await applier.resolve(manifests)
    paths = (f"/api/v1/namespaces/{reference.namespace}/secrets/{reference.name}" for reference in own)
    if all([await applier.objects.get(path) for path in paths]):
        return {}
    if node := next(filter(has_talos, secrets.control_planes), None):
        for manifest, objects in (await (await client_pool.client(node)).manifests()).items():
            if name_of(manifest) in manifests:
                manifests[name_of(manifest)] += objects
    takeovers = await find_takeovers(applier.objects, (await applier.resolve(manifests)).values())
    return {reference: takeover for takeover in takeovers for reference in takeover.missing if reference in own}


async def _create_namespaces(
    api: Client, secrets: Secrets, desired: Collection[Reference], client_pool: ClientPool, wait_options: WaitOptions
) -> list[Reference]:
    """Create missing namespaces as the manifests have them. Return the Secrets whose namespace may come later."""
    paths = {reference.namespace: f"/api/v1/namespaces/{reference.namespace}" for reference in desired}
    missing = {name for name, path in paths.items() if await Objects(api).get(path) is None}
    known = {item["metadata"]["name"]: item for item in secrets.namespaces}
    listing = DesiredManifests({}, prunes=False)
    if missing - known.keys() and all(map(has_talos, secrets.control_planes)):
        # Only Talos knows the content of a manifest URL.
        manifests = Manifests(secrets.control_planes, {}, secrets.timeout)
        listing = await read_desired_manifests(manifests, client_pool, wait_options)
        known = _namespaces(listing) | known
    for name in sorted(missing & known.keys()):
        await api.apply(paths[name], known[name], ownership.TALOS)
    if listing.manifests and not listing.staged:
        return []
    return [reference for reference in desired if reference.namespace in missing - known.keys()]


def _namespaces(listing: DesiredManifests) -> dict[str, Object]:
    objects = (item for listed in listing.manifests.values() for item in listed)
    return {item["metadata"]["name"]: item for item in objects if item.get("kind") == "Namespace"}
