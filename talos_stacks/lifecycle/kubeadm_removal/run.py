"""Letting one machine of a kubeadm cluster go: one step after the other, each derived from what is seen then."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.openstack import Cloud, Session
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, Report, label, until_met
from talos_stacks.clients.talos.pool import Fleet, has_talos
from talos_stacks.lifecycle.kubeadm_removal.openstack_ports import Place
from talos_stacks.lifecycle.kubeadm_removal.power import Power
from talos_stacks.lifecycle.kubeadm_removal.spec import Departure
from talos_stacks.lifecycle.kubeadm_removal.steps import Seen, Step, next_step
from talos_stacks.lifecycle.kubeadm_removal.verify import serves_alike
from talos_stacks.lifecycle.node.etcd_member import EtcdSeat
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, at_work
from talos_stacks.lifecycle.node.spec import Machine

_JOINING = (
    "it joins with kubeadm's bootstrap token, which may have ended, through an API server whose certificate must be for"
    " localhost too"
)
_QUORUM = "restore the quorum first: `etcdctl endpoint status --cluster` on each of them says what they know"


async def depart(departure: Departure, credentials: Credentials, report: Report, cloud: str = "") -> None:
    """Let it go, wherever an earlier run left it; ``cloud`` is where it may be a server. Raises Refused."""
    async with at_work(departure.timeout, credentials, report) as (fleet, patience):
        await _Departing(departure, fleet, patience, cloud).run()


async def is_back(departure: Departure, credentials: Credentials) -> bool | None:
    """Tell whether a machine that went has a Node of its own again; None where that is not known."""
    patience = Patience(timeout=15)
    try:
        async with patience.fleet(credentials) as fleet:
            node = await MachineNode(departure, fleet, patience).read()
    except (NotReady, TalosError, CredentialsError, KubernetesError):
        return None
    return node is not None and (node.is_foreign or not departure.address_is_kept)


class _Departing:
    """Owns the way of one machine."""

    def __init__(self, departure: Departure, fleet: Fleet, patience: Patience, cloud: str) -> None:
        self._departure = departure
        self._machine = departure.machine
        self._fleet = fleet
        self._patience = patience
        self._node = MachineNode(departure, fleet, patience)
        self._successor = MachineNode(replace(departure, machine=departure.successor), fleet, patience)
        self._seat = EtcdSeat(departure, fleet, patience)
        session = Session(Cloud.of(cloud)) if cloud else None
        self._power = Power(departure, self._node, patience, session)
        self._place = Place(session, self._machine, departure.server, patience) if session else None
        self._steps: Mapping[Step, Callable[[], Awaitable[None]]] = {
            Step.SWITCH_OFF: self._have_it_switched_off,
            Step.LEAVE: self._leave,
            Step.REMOVE: self._seat.be_removed,
            Step.DELETE_NODE: self._node.delete,
        }

    async def run(self) -> None:
        """Take steps until there is nothing left to do."""
        if self._departure.address_is_kept and await self._has_talos():
            return
        await self._power.check()
        while True:
            step = next_step(await self._look())
            if step is Step.NOTHING:
                await self._leave_its_place()
                return
            self._patience.report(f"{label(self._machine)}: next: {step.value}")
            await self._steps[step]()

    async def _has_talos(self) -> bool:
        """Tell whether the machine at its address has joined in its place.

        One that waits for its configuration has not: what the old one left behind may still be there.
        """
        successor = Machine(self._machine.name, self._machine.address)
        try:
            await (await self._fleet.client(successor)).version()
        except TalosError:
            return False
        return True

    async def _look(self) -> Seen:
        async def look() -> Seen | Unmet:
            membership = await self._seat.membership() if self._departure.is_control_plane else (False, 0)
            if membership is None:
                return Unmet("none of them says so", _QUORUM, "the control planes to say who the members of etcd are")
            life = await self._power.life()
            if life and self._departure.is_control_plane and not self._power.was_on:
                cure = "let its ports be reached from here; if it is off, Kubernetes says so within a minute"
                return Unmet(f"none of its ports answers, and {life}", cure, "it to answer, or to be off")
            return Seen(bool(life), *membership, node=await self._node.read() is not None)

        return await until_met(self._machine, look, self._patience)

    async def _have_it_switched_off(self) -> None:
        await self._empty()
        if self._departure.is_control_plane and await self._seat.taken():
            await self._seat.forfeit_leadership()
        await self._power.end()

    async def _leave(self) -> None:
        await self._empty()
        await self._seat.be_removed()

    async def _leave_its_place(self) -> None:
        """Let others have what they need of it in its cloud: also of one that its owner has switched off."""
        if self._place:
            await self._place.leave_pool()
            if self._departure.address_is_kept:
                await self._place.free_address()

    async def _empty(self) -> None:
        """Move its pods away, as soon as the others can do without it; ask them again when the pods have gone."""
        if not self._departure.address_is_kept:
            await self._successor_takes_pods()
        member = self._departure.is_control_plane and await self._seat.taken()
        if member:
            await self._seat.until_it_may_leave()
            if new := [plane for plane in self._departure.control_planes if has_talos(plane)]:
                await serves_alike(self._machine, new[-1], self._fleet, self._patience)
        async with self._node.restored():
            if await self._node.read() is not None:
                await self._node.empty()
            if member:
                await self._seat.until_it_may_leave()
            if self._place:
                await self._place.leave_pool()

    async def _successor_takes_pods(self) -> None:
        """Wait for the Node of the machine that takes its place: a kubelet can be healthy and not have joined."""
        successor = self._departure.successor

        async def look() -> Unmet | None:
            node = await self._successor.read()
            if node and node.ready:
                return None
            seen = "its Node is not ready" if node else "Kubernetes has no Node of it"
            return Unmet(
                seen, f"`talosctl -n {successor.address} logs kubelet` says why; {_JOINING}", "it to take pods"
            )

        await until_met(successor, look, self._patience)
