"""Remove one node from its cluster: observe its state, take the next step, and repeat."""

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
"""The environment variable that is set when the whole cluster is destroyed, which skips drains and quorum checks."""
_DEAD_AFTER = 30.0
"""Seconds without a response after which a machine counts as dead, if its Node is not ready either."""
_QUICK_PROBE = Patience(timeout=5)
_SERVER_ERROR = 500  # from this HTTP status on, the outcome of a request is unknown
_ATTEMPTS = 5
"""How often to try again after losing the connection to the machine, or to a control plane that is also removed."""
_RESETS = 3
"""How often to request a graceful reset of a control plane.

Talos waits for disconnected members. On any other etcd error, such as a timeout, it aborts the reset and reboots.
"""
_one_at_a_time = asyncio.Lock()


def silence(timeout: float) -> float:
    """Return the seconds without a response after which a machine counts as dead, given the timeout of a wait."""
    return min(_DEAD_AFTER, timeout / 4)


async def end(membership: Membership, credentials: Credentials, report: Report) -> None:
    """Remove the node, or resume its removal. Raises Refused."""
    async with at_work(membership.timeout, credentials, report) as (fleet, patience):
        alone = DESTROY in os.environ or await _has_no_etcd(membership, credentials)
        async with contextlib.nullcontext() if alone else _one_at_a_time:
            await _Removal(membership, credentials, fleet, patience, alone=alone).run()


async def end_name(membership: Membership, credentials: Credentials, report: Report) -> None:
    """Delete the stale Node of a machine that keeps running under a new name. Raises Refused."""
    report(f"{label(membership.machine)}: the machine keeps running under a new name; deleting its old Node")
    async with at_work(membership.timeout, credentials, report) as (fleet, patience):
        await MachineNode(membership, fleet, patience).delete_former()


async def _has_no_etcd(membership: Membership, credentials: Credentials) -> bool:
    """Return whether all control planes report that they have no etcd, which means that there is no cluster."""
    candidates = dict.fromkeys((*membership.control_planes, membership.machine))
    control_planes = [node for node in candidates if membership.is_control_plane or node != membership.machine]
    return (await etcd.existence(control_planes, credentials, patience=_QUICK_PROBE)).yes is False


class _Removal:
    """The removal of one node. ``alone`` means that no cluster remains, so the machine only needs a reset."""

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
        self._etcd_member = EtcdSeat(membership, fleet, patience)
        self._reset_boot_id = ""  # the boot ID at the time of the reset request
        self._resets = 0
        self._reset_wait = patience
        self._steps: Mapping[Step, Callable[[], Awaitable[None]]] = {
            Step.LEAVE: self._leave,
            Step.RESET: self._reset,
            Step.WAIT: self._wait,
            Step.REMOVE: self._etcd_member.be_removed,
            Step.DELETE_NODE: self._node.delete,
        }

    async def run(self) -> None:
        """Take steps until there is nothing left to do."""
        attempts = _ATTEMPTS
        while True:
            try:
                observed = await self._observe()
                step = next_step(observed)
                if step is Step.NOTHING:
                    return
                self._patience.report(f"{label(self._machine)}: {observed.state.value}; next: {step.value}")
                await self._steps[step]()
            except (KubernetesError, TalosError) as error:
                attempts -= 1
                if not attempts or not _was_interrupted(error):
                    raise

    async def _observe(self) -> Seen:
        """Poll until the state of the machine, its etcd member and its Node are all known. Raises NotReady."""
        clock = asyncio.get_running_loop().time
        start = clock()

        async def probe() -> Seen | Unmet:
            state = await self._state()
            if isinstance(state, Unmet):
                return state
            member, node = await self._cluster_entries()
            if state is State.IS_SILENT and node and node.is_foreign:
                self._patience.report(f"{label(self._machine)}: skipped, because it runs {node.system}, not Talos")
                return Seen(state, member=False, node=False)
            if member is None:
                cure = "restore quorum first; run `talosctl etcd members` against each control plane"
                return Unmet("no control plane returned it", cure, "the etcd member list")
            doubt = self._reason_to_wait(member, node, clock() - start) if state is State.IS_SILENT else None
            return doubt or Seen(state, member, node is not None)

        return await until_met(self._machine, probe, self._patience)

    async def _cluster_entries(self) -> tuple[bool | None, Node | None]:
        """Return whether the machine is an etcd member (None if unknown), and its Node."""
        if self._alone:
            return False, None
        member = await self._etcd_member.taken() if self._membership.is_control_plane else False
        return member, await self._node.read()

    async def _state(self) -> State | Unmet:
        """Return the machine's state, or an Unmet if it rejects the call, as a node of another cluster does."""
        try:
            status = await (await self._fleet.client(self._machine)).machine_status()
        except TalosError as error:
            if await in_maintenance(self._fleet, self._machine):
                return State.WAITS
            if error.code in CUT_OFF:
                return State.IS_SILENT
            return Unmet(error.message, error.cure, "the Talos API to respond with the cluster's certificate")
        return State.GOES_DOWN if status.stage.ends else State.RUNS

    def _reason_to_wait(self, member: bool, node: Node | None, silent: float) -> Unmet | None:
        """Return why a machine that has not responded for ``silent`` seconds may still be running, or None."""
        if node and node.ready:
            cure = "make the machine reachable from here, or power it off to remove it without a reset"
            return Unmet("no response, but Kubernetes reports its Node as ready", cure, "the Talos API to respond")
        # A control plane that failed to leave etcd reboots, even if it was told to power off.
        comes_back = bool(self._reset_boot_id) and (self._membership.reboot or member)
        longest = self._patience.timeout / 2 if comes_back else silence(self._patience.timeout)
        if silent < longest:
            what = "the node to come back from its reset" if comes_back else "the Talos API to respond"
            return Unmet("no response", "check the node's console", what)
        self._patience.report(f"{label(self._machine)}: no response for {silent:.0f} s; treating the machine as dead")
        return None

    async def _leave(self) -> None:
        """Leave etcd with a graceful reset, in which Talos stops the API server first so that it serves no errors.

        An unhealthy member cannot leave by itself, so another member removes it.
        """
        async with self._uncordon_on_error():
            if await self._was_reset_aborted():
                await self._wait_for_etcd_recovery()
        if await self._etcd_member.works():
            return await self._reset(leaves=True)
        async with self._uncordon_on_error():
            await self._drain(leaves=True)
            await self._etcd_member.until_it_may_leave()
            await self._etcd_member.be_removed()
        return None

    async def _was_reset_aborted(self) -> bool:
        """Return whether the machine aborted its reset and rebooted. A retry may succeed if etcd was only busy.

        Raises Refused for a worker, where the cause is unknown, and for a control plane after the last retry.
        """
        boot = await (await self._fleet.client(self._machine)).boot_id()
        if not self._reset_boot_id or boot == self._reset_boot_id:
            return False
        problem = f"{label(self._machine)}: the reset failed, and the node rebooted with its machine config"
        if not self._membership.is_control_plane or self._resets == _RESETS:
            raise Refused(
                f"{problem}; see `talosctl -n {self._machine.address} dmesg` and its console, then run `up` again"
            )
        self._patience.report(f"{problem}; retrying")
        self._reset_boot_id = ""
        return True

    async def _wait_for_etcd_recovery(self) -> None:
        """Wait until the member is healthy again, or gone: etcd may have removed it despite returning an error."""

        async def probe() -> Unmet | None:
            if await self._etcd_member.works() or await self._etcd_member.taken() is False:
                return None
            return Unmet("the member is unhealthy", "see `talosctl logs etcd` on the node", "etcd to recover")

        await until_met(self._machine, probe, self._patience)

    async def _reset(self, *, leaves: bool = False) -> None:
        async with contextlib.AsyncExitStack() as stack:
            async with self._uncordon_on_error():
                await self._was_reset_aborted()
                client = await self._fleet.client(self._machine)
                boot = await client.boot_id()
                labels = await labels_to_wipe(client, self._membership.labels)
                await self._drain(leaves=leaves)
                if leaves:
                    await stack.enter_async_context(spare_vote(self._machine, self._credentials, self._patience))
                    await self._etcd_member.until_it_may_leave()
                    await self._etcd_member.forfeit_leadership()
                    self._reset_wait = self._node.allow_for_talos_drain(self._patience)
                self._reset_boot_id = boot
                self._resets += 1
                await client.reset(graceful=leaves, reboot=self._membership.reboot, labels=labels)
            await self._wait_for("the reset to start", lambda state, now: state is not State.RUNS or now != boot)

    async def _wait(self) -> None:
        await self._wait_for("the reset to finish", lambda state, _: state is not State.GOES_DOWN)

    async def _wait_for(self, what: str, is_done: Callable[[State | Unmet, str], bool]) -> None:
        async def probe() -> Unmet | None:
            state = await self._state()
            boot = await (await self._fleet.client(self._machine)).boot_id() if state is State.RUNS else ""
            if is_done(state, boot):
                return None
            description = state.value if isinstance(state, State) else state.seen
            return Unmet(description, "check the node's console, and power-cycle it if it hangs", what)

        await until_met(self._machine, probe, self._reset_wait)

    def _uncordon_on_error(self) -> AbstractAsyncContextManager[None]:
        return contextlib.nullcontext() if self._alone else self._node.restored()

    async def _drain(self, *, leaves: bool) -> None:
        """Drain the Node, unless no cluster remains. If it ``leaves`` etcd, check quorum first."""
        if leaves:
            await self._etcd_member.until_it_may_leave()
        if not self._alone and await self._node.read() is not None:
            await self._node.empty()


def _was_interrupted(error: KubernetesError | TalosError) -> bool:
    """Return whether a call was interrupted rather than rejected. It may have succeeded, so observe again."""
    if isinstance(error, TalosError):
        return error.code in CUT_OFF
    return (error.status or _SERVER_ERROR) >= _SERVER_ERROR
