"""The one routine that takes a node down. Its callers supply only the action, such as a reboot or a reset.

1. Require the machine to be this node. For a control plane, check that etcd keeps quorum without it.
2. Reject the outage if it would boot an unfinished Talos upgrade.
3. Wait for the health checks, run the user's hook, then cordon and drain the Node. A Node that is not ready gets only
   the hook, as does a control plane while an etcd alarm keeps Kubernetes from writing. An erasure first passes the
   gates of `NodeGates`, which `NodeRunner` does for every other change.
4. Check that every pod and VM would come back, and before an erasure that the node has no last replica of a volume.
5. For a control plane, take the quorum lock, check quorum again, and hand over the VIP and etcd leadership.
6. Run the action. If anything up to here fails, uncordon the Node.
7. Once the node is back, uncordon it, and wait for the health checks.
"""

import contextlib
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from enum import Enum, auto
from functools import partial

from talos_stacks.clients.kubernetes import KubernetesError, Node
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import is_api_server_failing
from talos_stacks.lifecycle.health.identity import require_identity
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, WaitOptions, assume, label, retry_unknown, warn
from talos_stacks.lifecycle.health.quorum import MemberOperation
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.hooks.spec import Reason
from talos_stacks.lifecycle.node.annotations import (
    CommandMarker,
    command_annotation,
    command_marker_in,
    marker_in,
    recorded_disks_in,
)
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership, quorum_lock
from talos_stacks.lifecycle.node.gate import Turn, verdict
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, is_api_down
from talos_stacks.lifecycle.node.losses import find_kept_mounts
from talos_stacks.lifecycle.node.node_gates import NodeGates
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask, Outage, PriorState
from talos_stacks.lifecycle.workload.baseline import Loss
from talos_stacks.lifecycle.workload.decision import Change
from talos_stacks.lifecycle.workload.spec import SKIP, is_skipped
from talos_stacks.state.report import ProgramReport, send

Action = Callable[[], Awaitable[None]]
UNFINISHED_UPGRADE = "a Talos upgrade is unfinished; run `talos-stacks up` first"


class Disruption(Enum):
    """What takes a node down."""

    REBOOT = auto()
    UPGRADE = auto()
    ROLLBACK = auto()
    SHUTDOWN = auto()
    """Talos shuts down for a change of its machine."""
    POWER_CUT = auto()
    """The platform stops the machine while Talos runs."""
    WIPE = auto()
    REJOIN = auto()
    """The node loses its etcd member and /var, and stays in the cluster."""
    REMOVAL = auto()
    """The node leaves the cluster, and is not an etcd member."""
    MEMBER_REMOVAL = auto()


_REMOVALS = (Disruption.REMOVAL, Disruption.MEMBER_REMOVAL)
_ERASURES = (Disruption.WIPE, Disruption.REJOIN, *_REMOVALS)
_NO_REPAIRS = (Disruption.UPGRADE, Disruption.WIPE)
"""What cannot end an etcd alarm, unlike a higher quota, a larger disk or the removal of a member."""
_REASONS = {
    Disruption.REBOOT: Reason.REBOOT,
    Disruption.UPGRADE: Reason.UPGRADE,
    Disruption.ROLLBACK: Reason.ROLLBACK,
    Disruption.SHUTDOWN: Reason.POWER_OFF,
    Disruption.POWER_CUT: Reason.POWER_OFF,
    Disruption.WIPE: Reason.WIPE,
    Disruption.REJOIN: Reason.REJOIN,
}
_NO_API = "it is unhealthy and no API server is ready"
_ISCSI = "iscsi-tools"
"""The system extension without which Longhorn does not start."""
_log = logging.getLogger(__name__)


class NodeOutage:
    """One outage of one node. Methods raise NotReady, TalosError, KubernetesError, DrainError and OperationError."""

    def __init__(
        self,
        task: NodeTask,
        client_pool: ClientPool,
        wait_options: WaitOptions,
        *,
        holds_quorum_lock: bool = False,
        successor: NodeRef | None = None,
        has_cluster: bool = True,
        is_command: bool = False,
    ) -> None:
        """Set ``holds_quorum_lock`` if the caller has the lock already, because the node goes down after the action.

        ``successor`` is the node that takes the place of this one after a removal. Without ``has_cluster``, no control
        plane has etcd, so only the machine's identity is checked.
        """
        self._has_cluster, self._is_command = has_cluster, is_command
        self.node = MachineNode(task, client_pool, wait_options)
        self.calls = NodeReboot(task, self.node, client_pool, wait_options)
        self.prior = PriorState()
        self._task, self._machine = task, task.machine
        self._client_pool, self._wait_options = client_pool, wait_options
        self.member = EtcdMembership(task, client_pool, wait_options)
        self._holds_quorum_lock = holds_quorum_lock
        self._has_checked_workload = False
        self._successor = successor
        self.gates = NodeGates(task.control_planes, client_pool.credentials, wait_options, task.health_checks)

    async def take_down(self, disruption: Disruption, action: Action, until: Action | None = None) -> None:
        """Take every precaution, and run the action.

        ``until`` waits for the action's effect, so that the next holder of the quorum lock sees it. If that wait fails,
        the Node stays cordoned.
        """
        async with contextlib.AsyncExitStack() as lock:
            async with self.node.uncordon_on_error():
                await self._prepare(disruption)
                if self._is_member(disruption):
                    if not self._holds_quorum_lock:
                        credentials = self._client_pool.credentials
                        await lock.enter_async_context(quorum_lock(self._machine, credentials, self._wait_options))
                    await self._wait_for_quorum(disruption)
                    await self._hand_over(disruption)
                _log.info("%s: has passed all precautions, and goes down now", self._machine.name)
                await action()
            if until:
                await until()

    async def reboot(self, boot: str, config: str = "") -> PriorState:
        """End the boot with this ID, and return the node's state before. A ``config`` is staged after the drain."""

        async def act() -> None:
            if config:
                await self.calls.stage_config(config)
            await self.calls.reboot(boot)

        await self.take_down(Disruption.REBOOT, act, lambda: self.calls.wait_for_reboot(boot))
        return self.prior

    @contextlib.asynccontextmanager
    async def drained(self, disruption: Disruption) -> AsyncIterator[None]:
        """Take the precautions early, for a step that commits the node to going down, such as an installation."""
        async with self.node.uncordon_on_error():
            await self._prepare(disruption)
            await self._wait_for_quorum(disruption)
            yield

    async def take_down_once(self, command: str, boot: str, disruption: Disruption, action: Action) -> None:
        """End the boot with this ID, unless an interrupted run of the command has already rebooted the node.

        Nothing else shows whether a plain reboot has happened, so a marker on the Node records it. The command removes
        that marker when it ends, with ``forgetting_command``.
        """
        node = await self.read_marked_node() if self._has_cluster else None
        marker = command_marker_in(node.annotations) if node else None
        if marker and marker.command == command and marker.boot != boot:
            self.resume(marker)
            return

        async def mark_and_act() -> None:
            if node or self.prior.was_serving:
                disks = recorded_disks_in(node.annotations) if node else []
                try:
                    await self.node.annotate(command_annotation(self.marker(command, boot), disks), QUICK_PROBE)
                except (NotReady, KubernetesError) as error:
                    self._warn(f"an interrupted `{command}` would start over, because it cannot be recorded: {error}")
            await action()

        await self.take_down(disruption, mark_and_act, lambda: self.calls.wait_for_reboot(boot))

    def marker(self, command: str, boot: str) -> CommandMarker:
        return CommandMarker(command, boot, time.time(), self.prior.was_ready, self.prior.was_serving)

    async def read_marked_node(self) -> Node | None:
        """Return the Node for its markers, or None if the machine has none. Warn if Kubernetes cannot tell."""
        # With fewer than three control planes, the API server that has the marker may still be starting.
        serves_api = self._task.is_control_plane and len(self._task.control_planes) < 3
        probe = replace(self._wait_options, timeout=self._wait_options.timeout / 4) if serves_api else QUICK_PROBE
        consequence = f"{label(self._machine)}: its Node cannot be read, so an interrupted command starts over"
        return assume(await self.node.try_read(probe), None, self._wait_options.report, consequence)

    def resume(self, marker: CommandMarker) -> None:
        """Continue after the reboot of an interrupted command."""
        self.prior = PriorState(marker.was_ready, marker.was_serving)
        message = f"an interrupted `{marker.command}` has already rebooted it"
        self._wait_options.report(progress.activity(self._machine, message))

    async def announce_removal_while_off(self) -> None:
        """Run the user's hook for a machine that is off. It needs no other precaution, but is erased all the same."""
        await self.gates.hooks.begin_outage(self._machine, self._reason(Disruption.REMOVAL), is_repair=True)

    async def hand_off_vip(self) -> None:
        """Move the VIP away, for an action that cuts the node's etcd member off while Talos runs."""
        if self._task.is_control_plane:
            await self.member.hand_off_vip()

    async def restore(self, prior: PriorState) -> None:
        """Uncordon the node once it is back, and wait until the workload has recovered from its drain."""
        try:
            await self.node.release_cordon(None if prior.was_serving else QUICK_PROBE)
        except (NotReady, KubernetesError) as error:
            # The next control plane's change may be what ends an alarm.
            may_repair_etcd = self._task.is_control_plane and isinstance(error, KubernetesError) and error.is_etcd_alarm
            if prior.was_serving and not may_repair_etcd:
                raise OperationError(self.node.describe_leftover_cordon(error)) from None
            warn(self._wait_options.report, self.node.describe_leftover_cordon(error))
            return
        if prior.was_serving:
            with verdict(self._machine.name, "health checks after the outage"):
                await self.node.wait_for_workload()

    async def wait_for_erased_workloads(self) -> None:
        """Wait for the workloads that an erasure has evicted, once the node or its successor can take them."""
        await self.gates.finish([self._machine.name])

    async def _prepare(self, disruption: Disruption) -> None:
        await require_identity(self._client_pool, self._machine)  # before the drain, which finds the Node by address
        if not self._has_cluster:
            return
        await self._wait_for_quorum(disruption)
        # A removal has just read the Node, and its machine may not run Talos.
        is_ready = disruption in _REMOVALS or await self._is_machine_ready()
        node, obstacle = await self._find_drain_obstacle(needs_api=await self._needs_api(disruption, is_ready=is_ready))
        can_repair_etcd = self._task.is_control_plane and disruption not in _NO_REPAIRS
        if can_repair_etcd and not obstacle and (alarm := await self.member.active_alarm()):
            is_ready, obstacle = False, f"etcd has a {alarm} alarm, so Kubernetes cannot write"
        self.prior = PriorState(self.prior.was_ready or is_ready, self.prior.was_serving or not obstacle)
        await self._check_upgrade_marker(disruption, node)
        if not obstacle:
            await self._wait_for_workload()
        kept = await find_kept_mounts(self._client_pool, self._machine) if disruption is Disruption.REJOIN else []
        if disruption is Disruption.REJOIN and obstacle == _NO_API:
            await self._require_no_longhorn()
        elif disruption in _ERASURES:
            await self.node.require_other_replicas(before_drain=not obstacle, kept=kept)
        _log.info(
            "%s: is to go down for: %s; Talos reports it as %s; %s",
            self._machine.name,
            self._reason(disruption),
            "ready" if is_ready else "not ready",
            f"no drain, because {obstacle}" if obstacle else "it is drained first",
        )
        begin_outage = partial(self.gates.hooks.begin_outage, self._machine, self._reason(disruption))
        if obstacle:
            await begin_outage(is_repair=True)
            skipped = "a drain and without the health checks" if self._task.health_checks.checks else "a drain"
            send(ProgramReport(deviating=[self._machine.name]))
            self._warn(f"goes down without {skipped}, because {obstacle}")
            return
        if is_ready and disruption is not Disruption.REJOIN:  # The others may be repairs.
            with verdict(self._machine.name, "pods and VMs that would not come back"):
                await self.node.require_no_casualties()
        if disruption in _ERASURES and not self.gates.recovery.is_required(self._machine):
            await self._note_workloads(disruption)
        is_repair = not is_ready or disruption in (Disruption.REJOIN, Disruption.ROLLBACK)
        await begin_outage(is_repair=is_repair)
        with verdict(self._machine.name, "drain"):
            await self.node.drain(is_repair=is_repair)
        if disruption in _ERASURES:
            await self.node.require_other_replicas(kept=kept)

    def _reason(self, disruption: Disruption) -> Reason:
        if disruption not in _REMOVALS:
            return _REASONS[disruption]
        is_replaced = self._successor == self._machine and not self._is_command
        return Reason.REPLACE if is_replaced else Reason.REMOVE

    async def _require_no_longhorn(self) -> None:
        """Without Kubernetes, only a machine that cannot run Longhorn is known to have no last replica."""
        if is_skipped() or _ISCSI not in await (await self._client_pool.client(self._machine)).extensions():
            return
        raise OperationError(
            f"{label(self._machine)}: was not erased, because it may have the last replica of a Longhorn volume, and no"
            f" API server is ready to tell; if its /var has no such replica, or you accept the loss, set {SKIP}=1"
        )

    async def _note_workloads(self, disruption: Disruption) -> None:
        is_removal = disruption in _REMOVALS
        keeps_name = not is_removal or (self._successor and self._successor.name == self._machine.name)
        loss = Loss.LOCAL_DATA if keeps_name else Loss.NODE
        is_planned = is_removal and not self._is_command
        change = Change(loss=loss, deletes_node=is_removal, is_planned_removal=is_planned, successor=self._successor)
        if disruption is not Disruption.REJOIN:  # The repair of etcd waits for no application.
            await self.gates.wait_for_turn(self._machine, change)
        await self.gates.before(Turn(self._machine, change, is_health_known=True, needs_lease=False))

    async def _is_machine_ready(self) -> bool:
        """A machine that stays silent counts as unready, because its change may be its repair."""

        async def query() -> bool | Unknown:
            try:
                status = await (await self._client_pool.client(self._machine)).machine_status()
            except TalosError as error:
                return Unknown.from_error(error)
            return status.stage is Stage.RUNNING and status.ready

        answer = await retry_unknown(query, self._wait_options)
        return assume(answer, False, self._wait_options.report, f"{label(self._machine)}: counts as unhealthy")

    async def _needs_api(self, disruption: Disruption, *, is_ready: bool) -> bool:
        """Return whether to wait for an API server. An unhealthy control plane does not: its change may be the repair.

        Talos can report it as ready although its API server fails, which the rollout counts as unhealthy. An API server
        that is only silent proves nothing, because the cause may be on the way to it. No erasure repairs one.
        """
        if not self._task.is_control_plane:
            return True
        if not is_ready or disruption in _ERASURES:
            return is_ready
        if await is_api_server_failing(self._client_pool, self._machine) is not True:
            return True
        return not await is_api_down(self._client_pool, self._task.control_planes, self._wait_options)

    async def _find_drain_obstacle(self, *, needs_api: bool) -> tuple[Node | None, str]:
        """Return the Node, and why it cannot be drained, or "" if it can.

        Talos's own readiness is no such reason: any unready static pod or unhealthy service clears it.
        """
        try:
            node = await self.node.read(None if needs_api else QUICK_PROBE)
        except NotReady, KubernetesError:
            if needs_api:
                raise
            return None, _NO_API
        if node is None:
            return None, "its Node is not registered"
        return node, "" if node.ready else "its Node is not ready"

    async def _check_upgrade_marker(self, disruption: Disruption, node: Node | None) -> None:
        """Reject a reboot into another version, unless that would block a repair or the upgrade itself."""
        marker = marker_in(node.annotations) if node else None
        if marker is None or disruption in (Disruption.UPGRADE, Disruption.ROLLBACK, *_REMOVALS):
            return
        if disruption in (Disruption.REBOOT, Disruption.WIPE):  # A machine change precedes the upgrade in an update.
            is_unbooted = marker.boot == await (await self._client_pool.client(self._machine)).boot_id()
            if is_unbooted or self.prior.was_ready:
                raise OperationError(f"{self._machine.name}: {UNFINISHED_UPGRADE}")
        self._warn("may boot another version, because a Talos upgrade is unfinished")

    async def _wait_for_workload(self) -> None:
        """Wait for the health checks before the first drain only: they need not pass while the node is drained."""
        if self._has_checked_workload or not self._task.health_checks:
            return
        if is_skipped():
            self._warn(f"skipping the health checks, because {SKIP} is set")
        with verdict(self._machine.name, "health checks before the drain"):
            await self.node.wait_for_workload(before_drain=True)
        self._has_checked_workload = True

    def _is_member(self, disruption: Disruption) -> bool:
        return self._has_cluster and self._task.is_control_plane and disruption is not Disruption.REMOVAL

    async def _wait_for_quorum(self, disruption: Disruption) -> None:
        if disruption is Disruption.MEMBER_REMOVAL:
            await self.member.wait_until_safe_to_leave()
        elif self._is_member(disruption):
            await etcd.wait_for_quorum_check(
                MemberOperation.LEAVES if disruption is Disruption.REJOIN else MemberOperation.GOES_DOWN,
                self._machine,
                self._task.control_planes,
                self._client_pool.credentials,
                wait_options=self._wait_options,
                accept_loss=isinstance(self._task, Outage) and self._task.accept_quorum_loss,
                may_come_up=disruption is not Disruption.ROLLBACK,
            )

    async def _hand_over(self, disruption: Disruption) -> None:
        """Move etcd leadership and the VIP to the other control planes.

        When Talos itself goes down, it gives the VIP up before it stops any pod (``stopAndRemoveAllPods`` waits for the
        finalizer of operator/vip.go). After a power cut, the VIP would stay until its lease expires.
        """
        if all(peer == self._machine for peer in self._task.control_planes):
            return
        if disruption is Disruption.POWER_CUT:
            await self.hand_off_vip()
        await self.member.forfeit_leadership()

    def _warn(self, message: str) -> None:
        warn(self._wait_options.report, f"{label(self._machine)}: {message}")
