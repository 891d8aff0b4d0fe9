"""Remove one node from its cluster: observe its state, take the next step, and repeat."""

import asyncio
import contextlib
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import partial

from talos_stacks.clients.kubernetes import KubernetesError, Node
from talos_stacks.clients.talos import Client, Code, Credentials, NotReady, RebootMode, TalosError
from talos_stacks.clients.talos.errors import INTERRUPTED, EndpointError, ProxiedError, WrongMachineError
from talos_stacks.clients.talos.hardware import awaits_installation, labels_to_wipe
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import ANSWERING_NODES, DESTROY, WITHOUT_ETCD
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.identity import require_identity
from talos_stacks.lifecycle.health.polling import NODE_PROBE, Report, WaitOptions, label, poll_until, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.health.untested import require_tested
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, has_ready_node, operation_context
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.spec import KubeadmMachine
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.node_removal.steps import Erasure, RemovalObservation, RemovalState, RemovalStep, next_step

_DEAD_AFTER = 30.0
"""Seconds without a response after which a machine counts as dead, if its Node is not ready either."""
_ATTEMPTS = 5
"""How often to try again after losing the connection to the machine, or to a control plane that is also removed."""
_RESETS = 3
"""How often to request a graceful reset of a control plane.

Talos waits for disconnected members. On any other etcd error, such as a timeout, it aborts the reset and reboots.
"""
_MAY_HAVE_MOVED = (
    "a reset machine loses its static address, so it may be waiting at a DHCP address, where it accepts a config from"
    " anyone; check its console, and power it off if you no longer need it"
)
_SILENT_MACHINE = (
    "does not answer, so it may still have its data and its machine config. Make it reachable, and run the command"
    " again. If it is dead, or an earlier reset has changed its address, use `talos-stacks replace` or `retire: true`"
    " instead (docs/how-to/dead-node.md)"
)
_SILENT_IN_DESTROY = (
    "no longer answers, so it may still have its data, and the cluster's secrets were kept. Check your network or VPN,"
    " and run the command again when the machine answers. Once a control plane node is reset, a later run gives up"
    " the machines that stay silent"
)
_NOT_ERASED = "no reset was observed, so a machine that returns may still have its data and its machine config"
_one_at_a_time = asyncio.Lock()
ResetListener = Callable[[bool], Awaitable[None]]
"""Gets True once a machine has accepted its reset or is in maintenance mode, and False whenever it is found running."""


def dead_after(timeout: float) -> float:
    """Return the seconds without a response after which a machine counts as dead, given the timeout of a wait."""
    return min(_DEAD_AFTER, timeout / 4)


async def remove_node(
    membership: Membership,
    credentials: Credentials,
    report: Report,
    *,
    may_be_dead: bool = True,
    is_command: bool = False,
    on_reset: ResetListener | None = None,
) -> Erasure:
    """Remove the node, or resume its removal. Raises OperationError.

    Without ``may_be_dead``, a machine that does not answer keeps its Node and its etcd member, and that is an error.
    With ``is_command``, the node does not share a batch with those that are erased already.
    """
    credentials = replace(credentials, roster=_expected_machines(membership, credentials.roster))
    if membership.machine.name in os.environ.get(ANSWERING_NODES, "").split():
        may_be_dead = False
    async with operation_context(membership.timeout, credentials, report) as (client_pool, wait_options):
        alone = DESTROY in os.environ or await _has_no_etcd(membership, credentials, wait_options)
        removal = _Removal(
            membership,
            client_pool,
            wait_options,
            alone=alone,
            may_be_dead=may_be_dead,
            is_command=is_command,
            on_reset=on_reset,
        )
        async with contextlib.nullcontext() if alone else _one_at_a_time:
            try:
                return await removal.run()
            except WrongMachineError as error:
                if not alone:
                    raise
                warn(report, f"{error.node}: {error.message}")  # Without a cluster, nothing else is left to remove.
                return Erasure.NOT_SEEN


async def require_response(membership: Membership, credentials: Credentials, report: Report) -> None:
    """Raise OperationError if the machine stays silent for as long as a removal would wait. This changes nothing."""
    async with operation_context(membership.timeout, credentials, report) as (client_pool, wait_options):
        removal = _Removal(membership, client_pool, wait_options, alone=False, may_be_dead=False)

        async def probe() -> Unmet | None:
            if await removal.read_state() is RemovalState.UNREACHABLE:
                return Unmet("no response", "check the node's console", "the Talos API to respond")
            return None

        try:
            await poll_until(membership.machine, probe, replace(wait_options, timeout=dead_after(membership.timeout)))
        except NotReady:
            raise OperationError(f"{label(membership.machine)}: {_SILENT_MACHINE}") from None


def _expected_machines(membership: Membership, known: Roster) -> Roster:
    """An earlier release stored only the node's name and its machine type."""
    roster = known | (membership.roster or Roster())
    name = membership.machine.name
    if name in roster.identities:
        return roster
    role = "controlplane" if membership.is_control_plane else "worker"
    return roster | Roster({name: (MachineIdentity(hostname=name, role=role),)})


async def is_up(membership: Membership, credentials: Credentials) -> bool:
    """Return whether the machine's Node is ready. If Kubernetes cannot tell, it is not."""
    return await has_ready_node(membership.machine, membership.control_planes, credentials) is True


async def remove_old_name(membership: Membership, credentials: Credentials, report: Report) -> None:
    """Delete the stale Node of a machine that keeps running under a new name. Raises OperationError."""
    report(progress.activity(membership.machine, "the machine keeps running under a new name; deleting its old Node"))
    async with operation_context(membership.timeout, credentials, report) as (client_pool, wait_options):
        await MachineNode(membership, client_pool, wait_options).delete_old_name()


async def _has_no_etcd(membership: Membership, credentials: Credentials, wait_options: WaitOptions) -> bool:
    """Return whether all control planes report that they have no etcd, which means that there is no cluster."""
    candidates = dict.fromkeys((*membership.control_planes, membership.machine))
    control_planes = [node for node in candidates if membership.is_control_plane or node != membership.machine]
    without_etcd = os.environ.get(WITHOUT_ETCD, "").split()
    detect = partial(etcd.existence, control_planes, credentials, without_etcd=without_etcd)
    existence = await detect(wait_options=NODE_PROBE)
    if existence.exists is None and not any(isinstance(node, KubeadmMachine) for node in control_planes):
        existence = await detect(wait_options=wait_options)  # a control plane may still be booting
        if existence.exists is None:
            raise OperationError(
                f"{label(membership.machine)}: was not removed, because it is unknown whether the cluster has been"
                f" bootstrapped: {existence.unknown[0]}; run `up --refresh` again once the control planes have booted"
            )
    return existence.exists is False


class _Removal:
    """The removal of one node. ``alone`` means that no cluster remains, so the machine only needs a reset."""

    def __init__(
        self,
        membership: Membership,
        client_pool: ClientPool,
        wait_options: WaitOptions,
        *,
        alone: bool,
        may_be_dead: bool,
        is_command: bool = False,
        on_reset: ResetListener | None = None,
    ) -> None:
        self._membership = membership
        self._machine = membership.machine
        self._client_pool = client_pool
        self._wait_options = wait_options
        self._alone = alone
        self._may_be_dead = may_be_dead
        self._on_reset = on_reset
        self._is_command = is_command
        self._retires = self._machine.name in membership.retiring
        self._successor = None if self._retires else self._machine
        self._outage = NodeOutage(
            membership, client_pool, wait_options, successor=self._successor, is_command=is_command
        )
        self._node = self._outage.node
        self._etcd_member = self._outage.member
        self._reset_boot_id = ""  # the boot ID at the time of the reset request
        self._resets = 0
        self._is_reset_accepted = False
        self._is_gone = False  # whether the wait for a response has run out, and none has come since
        self._reset_wait = wait_options
        self._steps: Mapping[RemovalStep, Callable[[], Awaitable[None]]] = {
            RemovalStep.LEAVE: self._leave,
            RemovalStep.RESET: self._reset,
            RemovalStep.WAIT: self._wait,
            RemovalStep.REMOVE: self._etcd_member.force_remove,
            RemovalStep.DELETE_NODE: self._delete_node,
        }

    async def run(self) -> Erasure:
        try:
            return await self._take_steps()
        except Exception:
            if not self._alone:  # Pulumi does not tell the program that a deletion has failed.
                await self._outage.gates.hooks.abandon_rollout()
            raise

    async def _take_steps(self) -> Erasure:
        attempts = _ATTEMPTS
        while True:
            try:
                observed = await self._observe()
                await self._check_before_step(observed.state)
                step = next_step(observed)
                if step is RemovalStep.NOTHING:
                    break
                action = "reset" if step is RemovalStep.RESET and self._alone else step.value  # a destroy never drains
                self._wait_options.report(progress.step(self._machine, action, observed.state.value))
                await self._steps[step]()
            except (KubernetesError, TalosError) as error:
                attempts -= 1
                if not attempts or not _was_interrupted(error):
                    raise
        if not self._alone:
            await self._settle_workloads()
        if observed.state is RemovalState.MAINTENANCE:
            await self._report_reset(True)
            return Erasure.SEEN
        if self._is_reset_accepted:
            return Erasure.ACCEPTED
        if self._is_gone:
            self._wait_options.report(progress.notice(self._machine, _NOT_ERASED))
        return Erasure.NOT_SEEN

    async def _check_before_step(self, state: RemovalState) -> None:
        if state is RemovalState.RUNNING:
            await require_identity(self._client_pool, self._machine)
            await require_tested(self._client_pool, [self._machine])
            await self._report_reset(False)
        elif state is RemovalState.UNREACHABLE and not (self._alone or self._resets):
            await self._outage.announce_removal_while_off()

    async def _report_reset(self, is_reset: bool) -> None:
        if self._on_reset:
            await self._on_reset(is_reset)

    async def _settle_workloads(self) -> None:
        """Leave the workloads to the successor, or wait for them on the other nodes."""
        await self._node.hand_over_workloads(self._successor)
        if not self._retires:
            if self._is_command:  # After `reset`, nothing makes the node join again.
                await self._outage.gates.hooks.finish([self._machine.name])
            return
        try:
            if self._outage.prior.was_serving:
                await self._node.wait_for_workload()
            await self._outage.wait_for_erased_workloads()
        except NotReady as error:
            raise OperationError(
                f"{self._machine.name} was removed, but the workload has not recovered: {error}"
            ) from None

    async def _observe(self) -> RemovalObservation:
        """Poll until the state of the machine, its etcd member and its Node are all known. Raises NotReady."""
        clock = asyncio.get_running_loop().time
        start = clock()

        async def probe() -> RemovalObservation | Unmet:
            state = await self.read_state()
            self._is_gone = self._is_gone and state is RemovalState.UNREACHABLE
            if isinstance(state, Unmet):
                return state
            member, node = await self._cluster_entries()
            if state is RemovalState.UNREACHABLE and node and node.is_foreign:
                message = f"skipped, because it runs {node.system}, not Talos"
                self._wait_options.report(progress.activity(self._machine, message))
                return RemovalObservation(state, member=False, node=False)
            if member is None:
                hint = "run `talos-stacks etcd status`, which tells a failed connection from a lost quorum"
                return Unmet("no control plane returned it", hint, "the etcd member list")
            if state is RemovalState.UNREACHABLE:
                is_ready = bool(node and node.ready) and not await self._is_status_frozen()
                if doubt := self._reason_to_wait(member, is_ready, clock() - start):
                    return doubt
                if not (self._may_be_dead or self._is_reset_accepted):
                    problem = _SILENT_IN_DESTROY if DESTROY in os.environ else _SILENT_MACHINE
                    raise OperationError(f"{label(self._machine)}: {problem}")
                if not (self._alone or self._resets):
                    await self._node.require_other_replicas()  # Its VM is deleted next, or its disk installed over.
            return RemovalObservation(state, member, node is not None)

        return await poll_until(self._machine, probe, self._wait_options)

    async def _cluster_entries(self) -> tuple[bool | None, Node | None]:
        """Return whether the machine is an etcd member (None if unknown), and its Node."""
        if self._alone:
            return False, None
        member = await self._etcd_member.is_member() if self._membership.is_control_plane else False
        return member, await self._node.read()

    async def read_state(self) -> RemovalState | Unmet:
        """Return the machine's state, or an Unmet if it rejects the call, as a node of another cluster does."""
        try:
            status = await (await self._client_pool.client(self._machine)).machine_status()
        except TalosError as error:
            if await in_maintenance(self._client_pool, self._machine):
                return RemovalState.MAINTENANCE
            if isinstance(error, EndpointError) and not self._alone:  # a destroy resets the endpoints too
                return Unmet(error.message, error.hint, "a Talos endpoint to respond")
            if isinstance(error, ProxiedError) and error.code is Code.UNAUTHENTICATED:
                # An endpoint cannot tell maintenance mode from a machine of another cluster.
                return RemovalState.MAINTENANCE if self._resets else RemovalState.UNREACHABLE
            if error.code in INTERRUPTED:
                return RemovalState.UNREACHABLE
            return Unmet(error.message, error.hint, "the Talos API to respond with the cluster's certificate")
        return RemovalState.SHUTTING_DOWN if status.stage.is_going_down else RemovalState.RUNNING

    async def _is_status_frozen(self) -> bool:
        """Return whether an alarm keeps the Node of a dead control plane ready. Its removal may end that alarm."""
        return self._membership.is_control_plane and bool(await self._etcd_member.active_alarm())

    def _reason_to_wait(self, member: bool, is_ready: bool, silent: float) -> Unmet | None:
        """Return why a machine that has not responded for ``silent`` seconds may still be running, or None."""
        if is_ready:
            hint = "make the machine reachable from here, or power it off to remove it without a reset"
            return Unmet("no response, but Kubernetes reports its Node as ready", hint, "the Talos API to respond")
        if self._is_gone:
            return None
        # A control plane that failed to leave etcd reboots, even if it was told to power off.
        comes_back = bool(self._reset_boot_id) and (self._membership.reboot or member)
        longest = self._wait_options.timeout / 2 if comes_back else dead_after(self._wait_options.timeout)
        what, outcome = "the Talos API to respond", "treating the machine as dead"
        if comes_back:
            what, outcome = "the node to come back from its reset", outcome if member else _MAY_HAVE_MOVED
        elif self._reset_boot_id:
            what, outcome = "the reset to power the machine off", "treating the machine as powered off"
        if silent < longest:
            return Unmet("no response", "check the node's console", what)
        self._is_gone = True
        if self._may_be_dead or self._is_reset_accepted:
            self._wait_options.report(progress.activity(self._machine, f"no response for {silent:.0f} s; {outcome}"))
        return None

    async def _leave(self) -> None:
        """Leave etcd with a graceful reset, in which Talos stops the API server first so that it serves no errors.

        An unhealthy member cannot leave by itself, so another member removes it. That also applies during an alarm,
        because a graceful reset starts with a cordon.
        """
        async with self._uncordon_on_error():
            if await self._was_reset_aborted():
                await self._wait_for_etcd_recovery()
                return  # The next observation tells whether it is still a member.
        if await self._etcd_member.is_healthy() and not await self._etcd_member.active_alarm():
            await self._reset(leaves=True)
        else:
            await self._outage.take_down(Disruption.MEMBER_REMOVAL, self._etcd_member.force_remove)
            await self._etcd_member.clear_obsolete_alarms()

    async def _delete_node(self) -> None:
        try:
            await self._node.delete()
        except KubernetesError as error:
            if not (error.is_etcd_alarm and self._membership.is_control_plane):
                raise
            await self._etcd_member.clear_obsolete_alarms()
            await self._node.delete()

    async def _was_reset_aborted(self) -> bool:
        """Return whether the machine aborted its reset and rebooted. A retry may succeed if etcd was only busy.

        Raises OperationError for a worker, where the cause is unknown, and for a control plane after the last retry.
        """
        boot = await (await self._client_pool.client(self._machine)).boot_id()
        if not self._reset_boot_id or boot == self._reset_boot_id:
            return False
        problem = f"{label(self._machine)}: the reset failed, and the node rebooted with its machine config"
        if not self._membership.is_control_plane or self._resets >= _RESETS:
            raise OperationError(
                f"{problem}; see `talosctl -n {self._machine.address} dmesg` and its console, then run `up` again"
            )
        self._wait_options.report(f"{problem}; retrying")
        self._is_reset_accepted = False
        self._reset_boot_id = ""
        return True

    async def _wait_for_etcd_recovery(self) -> None:
        """Wait until the member is healthy again, or gone: etcd may have removed it despite returning an error."""

        async def probe() -> Unmet | None:
            if await self._etcd_member.is_healthy() or await self._etcd_member.is_member() is False:
                return None
            return Unmet("the member is unhealthy", "see `talosctl logs etcd` on the node", "etcd to recover")

        await poll_until(self._machine, probe, self._wait_options)

    async def _reset(self, *, leaves: bool = False) -> None:
        async with self._uncordon_on_error():
            await self._was_reset_aborted()
            client = await self._client_pool.client(self._machine)
            boot = await client.boot_id()
            is_config_in_memory = await awaits_installation(client)
            labels = await labels_to_wipe(client, self._membership.labels)

        async def reset() -> None:
            if leaves:
                self._reset_wait = self._node.allow_for_talos_drain(self._wait_options)
            self._reset_boot_id = boot
            self._resets += 1
            if is_config_in_memory:
                await self._drop_config(client)
            else:
                await client.reset(graceful=leaves, reboot=self._membership.reboot, labels=labels)
            self._is_reset_accepted = True
            await self._report_reset(True)

        async def wait_for_start() -> None:
            await self._wait_for(
                "the reset to start", lambda state, now: state is not RemovalState.RUNNING or now != boot
            )

        if self._alone:
            await reset()
            await wait_for_start()
        else:
            disruption = Disruption.MEMBER_REMOVAL if leaves else Disruption.REMOVAL
            await self._outage.take_down(disruption, reset, wait_for_start)

    async def _drop_config(self, client: Client) -> None:
        """Talos cannot reset a machine without STATE, but that machine loses its config when it goes down."""
        message = "Talos is not installed, so there is nothing to wipe"
        self._wait_options.report(progress.activity(self._machine, message))
        await (client.reboot(RebootMode.POWERCYCLE) if self._membership.reboot else client.shutdown(force=True))

    async def _wait(self) -> None:
        await self._wait_for("the reset to finish", lambda state, _: state is not RemovalState.SHUTTING_DOWN)

    async def _wait_for(self, what: str, is_done: Callable[[RemovalState | Unmet, str], bool]) -> None:
        async def probe() -> Unmet | None:
            state = await self.read_state()
            boot = (
                await (await self._client_pool.client(self._machine)).boot_id() if state is RemovalState.RUNNING else ""
            )
            if is_done(state, boot):
                return None
            description = state.value if isinstance(state, RemovalState) else state.seen
            return Unmet(description, "check the node's console, and power-cycle it if it hangs", what)

        await poll_until(self._machine, probe, self._reset_wait)

    def _uncordon_on_error(self) -> AbstractAsyncContextManager[None]:
        return contextlib.nullcontext() if self._alone else self._node.uncordon_on_error()


def _was_interrupted(error: KubernetesError | TalosError) -> bool:
    """Return whether a call was interrupted rather than rejected. It may have succeeded, so observe again."""
    if isinstance(error, TalosError):
        return error.code in INTERRUPTED
    return error.is_transient
