"""Ending the membership of one machine: one step after the other, each derived from what is seen then."""

import asyncio
import contextlib
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager

from talos_stacks.clients.kubernetes import KubernetesError, Node
from talos_stacks.clients.talos import Credentials, TalosError, etcd
from talos_stacks.clients.talos.conditions import Unmet, in_maintenance
from talos_stacks.clients.talos.errors import CUT_OFF
from talos_stacks.clients.talos.polling import Patience, Report, label, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.clients.talos.volumes import labels_to_wipe
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.etcd_member import EtcdSeat
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, at_work
from talos_stacks.lifecycle.node.quorum_lock import spare_vote
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.node_removal.steps import Seen, State, Step, next_step

DESTROY = "TALOS_STACKS_DESTROY"
"""The variable that says that the whole cluster goes: nobody is left to move pods to, or to keep a majority."""
_SILENCE = 30.0
"""Seconds after which a machine that Kubernetes has not heard of either is taken to be dead."""
_LOOK = Patience(timeout=5)
_BROKEN = 500  # the first status that says nothing of what was asked
_ATTEMPTS = 5
"""How often a step is taken anew because who served it went away: the machine, or a control plane that leaves too."""
_RESETS = 3
"""How often a control plane is asked to leave etcd within its reset.

Talos waits for members that are not connected. At any other answer of etcd's, such as that a request timed out, it
boots as it was.
"""
_one_at_a_time = asyncio.Lock()


def silence(timeout: float) -> float:
    """Return the seconds without an answer after which a machine is taken to be dead, where waits last ``timeout``."""
    return min(_SILENCE, timeout / 4)


async def end(membership: Membership, credentials: Credentials, report: Report) -> None:
    """End it, wherever an earlier run left it. Raises Refused."""
    async with at_work(membership.timeout, credentials, report) as (fleet, patience):
        alone = DESTROY in os.environ or await _never_was(membership, credentials)
        async with contextlib.nullcontext() if alone else _one_at_a_time:
            await _Ending(membership, credentials, fleet, patience, alone=alone).run()


async def end_name(membership: Membership, credentials: Credentials, report: Report) -> None:
    """End what a machine has of a former name: it runs on as another node. Raises Refused."""
    report(f"{label(membership.machine)}: its machine is another node's; it runs on, and the Node of its old name goes")
    async with at_work(membership.timeout, credentials, report) as (fleet, patience):
        await MachineNode(membership, fleet, patience).delete_former()


async def _never_was(membership: Membership, credentials: Credentials) -> bool:
    """Tell whether all control planes say that they have no etcd: then there is no cluster."""
    planes = dict.fromkeys((*membership.control_planes, membership.machine))
    asked = [plane for plane in planes if membership.is_control_plane or plane != membership.machine]
    return (await etcd.existence(asked, credentials, patience=_LOOK)).yes is False


class _Ending:
    """Owns the way of one machine. ``alone``: no cluster is left behind that would miss it."""

    def __init__(
        self, membership: Membership, credentials: Credentials, fleet: Fleet, patience: Patience, *, alone: bool
    ) -> None:
        self._credentials = credentials
        self._membership = membership
        self._machine = membership.machine
        self._fleet = fleet
        self._patience = patience
        self._alone = alone
        self._node = MachineNode(membership, fleet, patience)
        self._seat = EtcdSeat(membership, fleet, patience)
        self._reset_under = ""  # the boot that was asked to reset the machine
        self._resets = 0
        self._reset_wait = patience
        self._steps: Mapping[Step, Callable[[], Awaitable[None]]] = {
            Step.LEAVE: self._leave,
            Step.RESET: self._reset,
            Step.WAIT: self._wait,
            Step.REMOVE: self._seat.be_removed,
            Step.DELETE_NODE: self._node.delete,
        }

    async def run(self) -> None:
        """Take steps until there is nothing left to do."""
        attempts = _ATTEMPTS
        while True:
            try:
                seen = await self._look()
                step = next_step(seen)
                if step is Step.NOTHING:
                    return
                self._patience.report(f"{label(self._machine)}: it {seen.state.value}; next: {step.value}")
                await self._steps[step]()
            except (KubernetesError, TalosError) as error:
                attempts -= 1
                if not attempts or not _went_away(error):
                    raise

    async def _look(self) -> Seen:
        """Look until all that has to be known is known. Raises NotReady."""
        clock = asyncio.get_running_loop().time
        began = clock()

        async def look() -> Seen | Unmet:
            state = await self._state()
            if isinstance(state, Unmet):
                return state
            member, node = await self._left_behind()
            if state is State.IS_SILENT and node and node.is_foreign:
                self._patience.report(f"{label(self._machine)}: runs {node.system}, not Talos, and is left alone")
                return Seen(state, member=False, node=False)
            if member is None:
                cure = "`talosctl etcd members` on each of them says what they know; restore the quorum first"
                return Unmet("none of them says so", cure, "the control planes to say who the members of etcd are")
            doubt = self._doubt(member, node, clock() - began) if state is State.IS_SILENT else None
            return doubt or Seen(state, member, node is not None)

        return await until_met(self._machine, look, self._patience)

    async def _left_behind(self) -> tuple[bool | None, Node | None]:
        """Return whether etcd has it as a member, None where nobody says so, and its Node."""
        if self._alone:
            return False, None
        member = await self._seat.taken() if self._membership.is_control_plane else False
        return member, await self._node.read()

    async def _state(self) -> State | Unmet:
        """Ask the machine what it does; a machine of somebody else's is not a state."""
        try:
            status = await (await self._fleet.client(self._machine)).machine_status()
        except TalosError as error:
            if await in_maintenance(self._fleet, self._machine):
                return State.WAITS
            if error.code in CUT_OFF:
                return State.IS_SILENT
            return Unmet(error.message, error.cure, "it to answer with the certificate of its cluster")
        return State.GOES_DOWN if status.stage.ends else State.RUNS

    def _doubt(self, member: bool, node: Node | None, silent: float) -> Unmet | None:
        """Say why a machine that has been silent for so many seconds may not be gone."""
        if node and node.ready:
            cure = "let it be reached from here; if it is to go as it is, switch it off"
            return Unmet("no answer, but Kubernetes says that its Node is ready", cure, "it to answer")
        # One that did not leave etcd boots as it was, also where it would have been switched off.
        comes_back = bool(self._reset_under) and (self._membership.reboot or member)
        longest = self._patience.timeout / 2 if comes_back else silence(self._patience.timeout)
        if silent < longest:
            what = "it to come back from its reset" if comes_back else "it to answer"
            return Unmet("no answer", "look at its console", what)
        self._patience.report(f"{label(self._machine)}: has not answered for {silent:.0f} s; it is taken to be gone")
        return None

    async def _leave(self) -> None:
        """Let it leave etcd within its reset, in which Talos ends the API server first: without etcd that only errs.

        A member that does not work cannot leave, so the others remove it.
        """
        async with self._restored():
            if await self._came_back():
                await self._until_it_works_again()
        if await self._seat.works():
            return await self._reset(leaves=True)
        async with self._restored():
            await self._empty(leaves=True)
            await self._seat.until_it_may_leave()
            await self._seat.be_removed()
        return None

    async def _came_back(self) -> bool:
        """Tell whether it came back from its reset as it was: what etcd could not do then it may do now.

        Raises Refused where nobody knows why, and where asking again has not helped.
        """
        boot = await (await self._fleet.client(self._machine)).boot_id()
        if not self._reset_under or boot == self._reset_under:
            return False
        said = f"{label(self._machine)}: came back from its reset with its configuration"
        if not self._membership.is_control_plane or self._resets == _RESETS:
            raise Refused(
                f"{said}; `talosctl -n {self._machine.address} dmesg` and its console may say why; `up` again tries"
                " again"
            )
        self._patience.report(f"{said}; it is asked again")
        self._reset_under = ""
        return True

    async def _until_it_works_again(self) -> None:
        """Let it be a member as before, or none: etcd may have let it go after it had said no."""

        async def look() -> Unmet | None:
            if await self._seat.works() or await self._seat.taken() is False:
                return None
            return Unmet("it does not", "`talosctl logs etcd` there says why", "its etcd to work again")

        await until_met(self._machine, look, self._patience)

    async def _reset(self, *, leaves: bool = False) -> None:
        async with contextlib.AsyncExitStack() as held:
            async with self._restored():
                await self._came_back()
                client = await self._fleet.client(self._machine)
                boot = await client.boot_id()
                labels = await labels_to_wipe(client, self._membership.labels)
                await self._empty(leaves=leaves)
                if leaves:
                    await held.enter_async_context(spare_vote(self._machine, self._credentials, self._patience))
                    await self._seat.until_it_may_leave()
                    await self._seat.forfeit_leadership()
                    self._reset_wait = self._node.allow_for_talos_drain(self._patience)
                self._reset_under = boot
                self._resets += 1
                await client.reset(graceful=leaves, reboot=self._membership.reboot, labels=labels)
            await self._until("it to begin its reset", lambda state, now: state is not State.RUNS or now != boot)

    async def _wait(self) -> None:
        await self._until("its reset to end", lambda state, _: state is not State.GOES_DOWN)

    async def _until(self, what: str, over: Callable[[State | Unmet, str], bool]) -> None:
        async def look() -> Unmet | None:
            state = await self._state()
            boot = await (await self._fleet.client(self._machine)).boot_id() if state is State.RUNS else ""
            if over(state, boot):
                return None
            said = state.value if isinstance(state, State) else state.seen
            return Unmet(f"it {said}", "look at its console; if it hangs, cut its power", what)

        await until_met(self._machine, look, self._reset_wait)

    def _restored(self) -> AbstractAsyncContextManager[None]:
        return contextlib.nullcontext() if self._alone else self._node.restored()

    async def _empty(self, *, leaves: bool) -> None:
        """Move the pods away, unless there is no cluster to move them to; etcd has to spare one that ``leaves`` it."""
        if leaves:
            await self._seat.until_it_may_leave()
        if not self._alone and await self._node.read() is not None:
            await self._node.empty()


def _went_away(error: KubernetesError | TalosError) -> bool:
    """Tell a call that was cut off from one that was refused. It may have been heard: what is seen next decides."""
    if isinstance(error, TalosError):
        return error.code in CUT_OFF
    return (error.status or _BROKEN) >= _BROKEN
