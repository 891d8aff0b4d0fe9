"""What control planes say of etcd: whether there is one at all, and who its members are."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from talos_stacks.clients.talos import quorum
from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.conditions import Condition, Unmet, in_maintenance
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import SILENT, Code, NotReady, TalosError
from talos_stacks.clients.talos.members import Etcd, View
from talos_stacks.clients.talos.models import EtcdMember, EtcdStatus, Service
from talos_stacks.clients.talos.polling import Patience, label, until_met
from talos_stacks.clients.talos.pool import Fleet, Machine, has_talos, leaves
from talos_stacks.clients.talos.quorum import Decision, Step

DATA = "/var/lib/etcd/member/snap/db"
WAITS_FOR_QUORUM = "its etcd fails its health check and serves no clients, as after a start without quorum"


@dataclass(frozen=True)
class Existence:
    """Whether a cluster has an etcd: ``where`` it is, or who did not say; neither means that there is surely none."""

    where: Machine | None = None
    unknown: tuple[NotReady, ...] = ()

    @property
    def yes(self) -> bool | None:
        """Return the answer, None for unknown."""
        return True if self.where else None if self.unknown else False


async def existence(planes: Sequence[Machine], credentials: Credentials, *, patience: Patience) -> Existence:
    """Look until a control plane has etcd, or all say that they never had, or the time is up.

    A machine in maintenance mode has none, and neither has one that waits for its bootstrap or for a member to let it
    join, or has given up waiting, with no data. One that refuses, does not answer, answers with something else or is
    still booting says nothing.
    """
    async with patience.fleet(credentials) as fleet:
        pending = {asyncio.create_task(_look_for_etcd(fleet, plane, patience)): plane for plane in planes}
        try:
            unknown: list[NotReady] = []
            for done in asyncio.as_completed(pending):
                answer = await done
                if isinstance(answer, NotReady):
                    unknown.append(answer)
                elif answer:
                    return Existence(where=answer)
            return Existence(unknown=tuple(unknown))
        finally:
            for task in pending:
                task.cancel()
            await asyncio.gather(*pending, return_exceptions=True)


async def _look_for_etcd(fleet: Fleet, plane: Machine, patience: Patience) -> Machine | NotReady | None:
    """Return the machine if it has etcd, None if it has not, what was seen last if it does not say."""
    found = False

    async def look(fleet: Fleet, plane: Machine) -> Unmet | None:
        nonlocal found
        if await in_maintenance(fleet, plane):
            return None
        client = await fleet.client(plane)
        etcd = (await client.services()).get("etcd")
        found = (etcd is not None and etcd.state == "Running") or await client.has(DATA)
        if found or (etcd and (etcd.state == "Preparing" or failed_before_start(etcd))):
            return None
        seen = f"its etcd is {etcd.state}: {etcd.message}" if etcd else "it has no etcd service yet"
        return Unmet(seen, f"`talosctl -n {plane.address} service etcd` says what it waits for")

    condition = Condition("it to say whether it has etcd, because a second bootstrap could split the cluster", look)
    try:
        await until_met(plane, lambda: condition.unmet(fleet, plane), patience)
    except NotReady as error:
        return error
    return plane if found else None


def reachable(fleet: Fleet, planes: Sequence[Machine]) -> list[Machine]:
    """Return the control planes that the client pool has credentials for."""
    return [plane for plane in planes if has_talos(plane) or fleet.opens_kubeadm]


async def views(fleet: Fleet, planes: Sequence[Machine]) -> list[View]:
    """Ask every control plane of the stack file, and every member that is none of them.

    A control plane that leaves counts for as long as it is a member: then it has gone, as it was to. Where those of
    kubeadm's cannot be asked any more, all of them have.
    """
    planes = reachable(fleet, planes)
    found = list(await asyncio.gather(*(_view(fleet, plane) for plane in planes)))
    if seats := Etcd.of(found).seats:
        members = [seat.view for seat in seats]
        found = [view for view, plane in zip(found, planes, strict=True) if view in members or not leaves(plane)]
    strangers = [_Stranger.of(seat.member) for seat in Etcd.of(found).strangers]
    asked = await asyncio.gather(*(_view(fleet, stranger) for stranger in strangers))
    return found + [replace(view, in_file=False) for view in asked]


async def _view(fleet: Fleet, machine: Machine) -> View:
    view = View(machine.name, str(machine.address), up=None, has_talos=has_talos(machine))
    logs = f"`talosctl -n {machine.address} logs etcd` says why"
    try:
        client = await fleet.client(machine)
        service = (await client.services()).get("etcd")
        if service is None or service.state != "Running":
            said = f"etcd is {service.state}: {service.message}" if service else "it runs no etcd"
            cure = f"`talosctl -n {machine.address} service etcd` says why"
            return replace(view, up=False, said=said, cure=cure)
        status = await running_status(client, service)
        if status is None:
            return replace(view, leaderless=True, said=WAITS_FOR_QUORUM, cure=logs)
        view = replace(view, status=status, member_id=status.member_id)
        view = replace(view, leads=status.leader == status.member_id, leaderless=not status.leader)
        # Talos lists the members only on a voter that has a leader. kubeadm's etcd is queried directly.
        if not status.is_learner and (status.leader or not view.has_talos):
            view = replace(view, members=await client.etcd_members(local=True))
        goes_down = view.has_talos and (await client.machine_status()).stage.ends
    except TalosError as error:
        timed_out = view.has_talos and error.code is Code.DEADLINE_EXCEEDED  # a second call would time out too
        if not timed_out and await in_maintenance(fleet, machine):
            return replace(view, up=False, said="it is in maintenance mode", answers=False)
        return replace(view, said=error.message, cure=error.cure, answers=error.code not in SILENT)
    if goes_down:  # its etcd is healthy for as long as pods stop, and nothing calls it back
        return replace(view, said="it is on its way down", cure="wait until it is back; if it hangs, cut its power")
    if problem := member_problem(status) or ("" if service.up else "its etcd is not healthy"):
        return replace(view, said=problem, cure=logs)
    return replace(view, up=True)


async def running_status(client: Client, service: Service) -> EtcdStatus | None:
    """Return the status of a member whose service runs, or None if the member serves no clients. Raises TalosError.

    etcd serves no client until it has had a leader once, so the call hangs on a member that started without quorum.
    """
    try:
        return await client.etcd_status()
    except TalosError as error:
        if error.code is not Code.DEADLINE_EXCEEDED or service.healthy is not False:
            raise
    await client.services()  # raises if it is the machine that has stopped answering
    return None


def member_problem(status: EtcdStatus) -> str:
    """Return why a running member does not serve requests, or an empty string if it does."""
    if status.is_learner:
        return "its etcd member is a learner"
    return "" if status.leader else "its etcd knows of no leader"


def failed_before_start(service: Service) -> bool:
    """Return whether the service gave up before it started etcd: it could not join, or not restore a snapshot.

    Its volume is mounted by then, so a missing data file means that there is no data. Talos does not retry.
    """
    return service.state == "Failed" and "pre stage" in service.message


@dataclass(frozen=True)
class _Stranger:
    """A member that is no control plane of the stack file, at the address that the members know it by."""

    name: str
    address: str

    @classmethod
    def of(cls, member: EtcdMember) -> "_Stranger":
        """Take the first address."""
        address = next((str(urlsplit(url).hostname) for url in member.peer_urls), "an unknown address")
        return cls(f"{member.hostname or 'a member without a name'} at {address}", address)


async def wait_until_it_may(
    step: Step,
    machine: Machine,
    planes: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    accept_loss: bool,
) -> Decision:
    """Wait until the arithmetic allows a step of a control plane. Raises NotReady with it, at once where it must.

    ``accept_loss`` is the stack's `rollout.acceptQuorumLoss`. A member that is down while others are too may be about
    to come up, so it has half the time for that.
    """
    began = asyncio.get_running_loop().time()

    async def look() -> Decision | Unmet:
        decision = quorum.may(step, machine.name, await views(fleet, planes), accept_loss=accept_loss)
        early = asyncio.get_running_loop().time() - began < patience.timeout / 2
        if decision.yes and not (decision.while_down and early):
            return decision
        waiting_for = f"a majority of etcd that lets it {step.value}"
        if decision.lasting:
            raise NotReady(label(machine), waiting_for, decision.words, decision.cure)
        return Unmet(decision.words, decision.cure, waiting_for)

    async with patience.fleet(credentials) as fleet:
        return await until_met(machine, look, patience)
