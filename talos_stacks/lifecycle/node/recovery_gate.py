"""The gate that keeps the three promises of the workload check.

1. When an operation succeeds, every workload that had a pod on a changed node is still back.
2. While a workload is missing pods, no healthy node goes down that the rollout has not already changed.
3. A revert goes through, and starts with the nodes on which pods are stuck.

A Node has an annotation with its workloads from before its change until they are back, and again if they fail later.
Pulumi records a change even if its gate fails or is killed, so only the annotation tells the next run about the damage.
"""

import contextlib
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from functools import cache, partial

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes.drain import pods_to_evict
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.pool import Addressable, has_talos
from talos_stacks.findings import join_names
from talos_stacks.health import etcd_alarms
from talos_stacks.health.polling import WaitOptions, assume, label, retry_unknown, warn
from talos_stacks.health.probes import ONE_TRY, QUICK_PROBE
from talos_stacks.health.unmet import Unknown, Unmet
from talos_stacks.health.workload.baseline import read_baselines
from talos_stacks.health.workload.spec import GUIDE, SKIP, WorkloadCheck, is_skipped
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.annotations import WORKLOADS
from talos_stacks.lifecycle.node.damage import Damage, Watch
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.lease_reader import CLIENT_ERRORS
from talos_stacks.lifecycle.node.open_records import describe_removal
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord
from talos_stacks.lifecycle.node.recovery_rules import Change
from talos_stacks.lifecycle.node.spec import NodeRef, with_moved

__all__ = ["Change", "RecoveryGate"]
_MANUAL = f"{GUIDE}#if-an-application-does-not-come-back"
_IF_SLOW = "if it is only slow to start, raise `rollout.workloadCheck.timeout`"
_SKIP_HINT = f"to skip the check once, set {SKIP}=1 ({_MANUAL})"


class RecoveryGate:
    """The workload checks of one operation. Waits raise NotReady, and `record` also raises OperationError.

    Call `wait_for_damaged` and `record` before a node's change, and `wait`, `postpone` or `abandon` once it is
    uncordoned. Call `finish` or `confirm` after the last node.
    """

    def __init__(
        self,
        control_planes: Sequence[Addressable],
        credentials: Credentials,
        wait_options: WaitOptions,
        check: WorkloadCheck,
        held: Collection[str] = (),
    ) -> None:
        self._wait_options = replace(wait_options, shared_pool=None)
        self._connect = partial(self._wait_options.client_pool, credentials)
        self._credentials = credentials
        self._excluded = check.excluded_namespaces
        self._held = held
        self._warn_once = cache(partial(warn, wait_options.report))
        self._is_on = check.is_enabled and not is_skipped()
        self._damage = Damage(tuple(map(NodeRef.of, control_planes)), self._wait_options, check, held)
        self._changing = self._damage.changing
        self._history = self._damage.history
        self._recovering_until = 0.0
        self.changed: set[str] = set()
        """The nodes that this operation has changed."""

    @property
    def stuck(self) -> frozenset[str]:
        """The changed nodes on which missing pods were stuck at the last poll."""
        return frozenset(name for watch in self._settled_watches() for name in watch.stuck_on)

    def follow(self, moved: Addressable) -> None:
        """Use a node's new address from now on."""
        self._damage.control_planes = with_moved(self._damage.control_planes, NodeRef.of(moved))
        if record := self._changing.get(moved.name):
            self._changing[moved.name] = replace(record, machine=NodeRef.of(moved))

    def is_required(self, machine: Addressable) -> bool:
        """Return whether `wait` has anything to check."""
        return machine.name in self._changing

    def expect(self, successor: Addressable) -> None:
        """Look for the record of a node that has joined, which its removal has left in another process."""
        self.changed.add(successor.name)
        self._damage.has_joined = True
        self._damage.has_read = False

    async def knows_damage(self) -> bool:
        """Return whether any workload is not back since a change; False if Kubernetes is down."""
        with contextlib.suppress(*CLIENT_ERRORS):
            await self._read_records(ONE_TRY)
        return bool(self._damage.watches)

    async def find_damaged(self) -> frozenset[str]:
        """Return the changed nodes whose workloads are not back or are stuck on them; none if Kubernetes is down."""
        await self.knows_damage()
        return self._damaged_nodes()

    async def review(self, machine: Addressable | None = None) -> None:
        """Look again at the workloads that have come back, before this node's change or after the last one."""
        if self._damage.returned:
            async with self._connect() as client_pool:
                await self._damage.review(client_pool, self._subject(machine), self._wait_options)

    async def is_blocked(self, machine: Addressable, change: Change) -> bool:
        """Return whether the node has to wait for the damage that is known."""
        with self._unless_etcd_alarm(machine):
            await self._read_records(self._wait_options, machine)
        return bool(await self._find_blockers(machine, change))

    async def wait_for_damaged(
        self, machine: Addressable, change: Change, gives_way: Callable[[], bool] = lambda: False
    ) -> None:
        """Wait for the missing workloads, unless this change may be their repair, or until ``gives_way`` says so."""

        async def may_stop() -> bool:
            return gives_way() or watch not in await self._find_blockers(machine, change)

        await self.review(machine)
        if not await self.is_blocked(machine, change):
            return
        async with self._connect() as client_pool:
            while not gives_way() and (blockers := await self._find_blockers(machine, change)):
                watch = blockers[0]
                control_planes = self._damage.control_planes
                if change.is_control_plane and await etcd_alarms.active_alarms(client_pool, control_planes):
                    watch.is_suspended = True  # No pod can start until a control plane's change ends the alarm.
                else:
                    hint = partial(_hint_before_node, machine.name, watch)
                    await self._damage.wait_for(client_pool, watch, hint, may_stop)

    async def record(self, machine: Addressable, change: Change, *, is_repair: bool = False) -> None:
        """Note the node's workloads. A repair does not wait for Kubernetes, because it may be what Kubernetes needs."""
        self._changing.pop(machine.name, None)
        if not self._is_on:
            return
        self.changed.add(machine.name)
        self._history.begin(machine.name, machine.name, change.kinds)

        async def note(api: Client) -> None:
            if record := await self._read_baseline(api, NodeRef.of(machine), change):
                self._changing[machine.name] = record  # first, or another node could take the record for a leftover
                try:
                    stored = self._history.before_change(self._damage.with_earlier(record))
                    await nodes.annotate(api, record.holder, {record.key: stored.text})
                except KubernetesError:
                    del self._changing[machine.name]
                    raise
                if record.key != WORKLOADS:  # This record has taken over what the Node's own annotation lists.
                    self._damage.watches.pop((machine.name, WORKLOADS), None)

        wait_options = ONE_TRY if is_repair else self._wait_options
        try:
            with self._unless_etcd_alarm(machine):
                await self._read_records(wait_options, machine)  # before this node gets its new annotation
                async with wait_options.client_pool(self._credentials) as client_pool:
                    await poll_api(client_pool, self._damage.control_planes, NodeRef.of(machine), wait_options, note)
        except (NotReady, OperationError) as error:
            if not is_repair:
                raise
            reason = error.seen if isinstance(error, NotReady) else error.__cause__
            self._warn(machine, f"skipping the workload check, because Kubernetes does not answer: {reason}")

    async def wait(self, machine: Addressable, *, repeats: bool = False) -> None:
        """Wait for the workloads that were ready before this change. With ``repeats``, another call follows.

        Earlier damage may need the repair of several nodes, and so may a pod that the drain has sent to one of them.
        Only the next node waits for those.
        """
        self._complete(machine)
        if not (record := self._changing.get(machine.name)):
            return

        async def is_left_to_others(*, may_still_start: bool = True) -> bool:
            return watch.shortfalls is not None and all(
                self._history.awaits_revert(item) and (item.failing_on == item.nodes or not may_still_start)
                for item in filter(watch.is_required, watch.shortfalls)
            )

        async with self._connect() as client_pool:
            watch = await self._damage.watch(client_pool, record)
            if not await is_left_to_others():
                self._damage.remember(watch)  # No other node begins meanwhile, or this one might never see all pods.
                try:
                    await self._damage.wait_for(client_pool, watch, _hint_after_node, is_left_to_others)
                except NotReady:
                    if not await is_left_to_others(may_still_start=False):
                        await self._damage.settle(client_pool, watch, has_failed=True)
                        raise
            if not repeats:
                del self._changing[machine.name]
                await self._damage.settle(client_pool, watch)

    async def postpone(self, machine: Addressable) -> None:
        """Leave the wait to the next node, because this one's next step may be what its pods need."""
        self._complete(machine, has_later_step=True)
        if record := self._changing.pop(machine.name, None):
            async with QUICK_PROBE.client_pool(self._credentials) as client_pool:
                await self._damage.settle(client_pool, await self._damage.watch(client_pool, record))

    async def abandon(self, machine: Addressable) -> None:
        """Leave records of all that is missing, because the node's change has failed."""
        async with QUICK_PROBE.client_pool(self._credentials) as client_pool:
            if record := self._changing.pop(machine.name, None):
                watch = await self._damage.watch(client_pool, record)
                if any(self._history.is_on_changed_node(item, machine.name) for item in watch.shortfalls or ()):
                    watch.record = watch.record.without(record.steps)  # Its drain may have stopped for that pod.
                await self._damage.settle(client_pool, watch)
            await self._damage.review_once(client_pool)

    async def confirm(self) -> None:
        """Wait for the workloads that this operation has damaged, if they have failed after they came back."""
        await self.review()
        async with self._connect() as client_pool:
            for watch in self._settled_watches():
                if watch.is_own and any(baseline.revision is not None for baseline in watch.record.baselines):
                    await self._damage.wait_for(client_pool, watch, partial(_hint_at_end, watch))

    async def finish(self, names: Collection[str], members: Collection[str] | None = None) -> None:
        """Wait for everything that the named nodes lack, also from an interrupted run.

        ``members`` are the names of all nodes in the stack file, at the end of an update. It then warns about the rest.
        A dead or held node fails only an update that has changed no node, and a node that is both fails none.
        """
        if not self._is_on:
            return
        self._damage.has_read = False
        if self._damage.has_joined:
            await self._read_records(self._wait_options, members=members)
        else:
            await self._read_records_or_warn(members)
        await self.review()
        is_idle = members is not None and not self.changed

        async def is_excused() -> bool:
            is_held = not watch.record.names.isdisjoint(self._held)
            return (is_held and watch.is_suspended) if is_idle else (is_held or watch.is_suspended)

        async with self._connect() as client_pool:
            for name in self._changing.keys() & set(names):
                self._history.complete(name)
                await self._damage.settle(client_pool, await self._damage.watch(client_pool, self._changing.pop(name)))
            for watch in list(self._damage.watches.values()):
                if not watch.record.names.isdisjoint(names):
                    await self._damage.wait_for(client_pool, watch, partial(_hint_at_end, watch), is_excused)
                if members is not None and watch.unmet:
                    warn(self._wait_options.report, _describe_damage(watch.record, watch.unmet))

    def _complete(self, machine: Addressable, *, has_later_step: bool = False) -> None:
        self._history.complete(machine.name, has_later_step=has_later_step)
        if machine.name in self._damaged_nodes():
            self._recovering_until = time.monotonic() + self._damage.timeout / 2

    def _settled_watches(self) -> list[Watch]:
        """The pods of a node that is in its own wait may only be starting."""
        return [watch for watch in self._damage.watches.values() if watch.record.name not in self._changing]

    def _damaged_nodes(self) -> frozenset[str]:
        return self.stuck.union(*(watch.record.damaged_nodes for watch in self._damage.watches.values()))

    async def _find_blockers(self, machine: Addressable, change: Change) -> list[Watch]:
        watches = [item for item in self._damage.watches.values() if change.can_spread(item.record)]
        watches = [watch for watch in watches if not watch.is_suspended]
        if not watches or machine.name in self._damaged_nodes():
            return []
        try:
            async with self._connect() as client_pool:
                api = await self._damage.api(client_pool)
                node = await nodes.node_at(api, str(machine.address), machine.name)
                pods = await pods_to_evict(api, node.name) if node else []
        except CLIENT_ERRORS:
            return watches
        records = [watch.record for watch in watches]
        if all(record.name not in self._changing for record in records) and change.frees_stuck_pods(records, pods):
            return []
        may_pass = partial(change.may_pass, machine.name, is_recovering=time.monotonic() < self._recovering_until)
        return [watch for watch in watches if not may_pass(watch.record, pods)]

    async def _read_records(
        self, wait_options: WaitOptions, machine: Addressable | None = None, members: Collection[str] | None = None
    ) -> None:
        if self._is_on and not self._damage.has_read:
            async with wait_options.client_pool(self._credentials) as client_pool:
                await self._damage.read(client_pool, self._subject(machine), wait_options, members)

    async def _read_records_or_warn(self, members: Collection[str] | None) -> None:
        async def query() -> Unknown | None:
            try:
                await self._read_records(ONE_TRY, members=members)
            except CLIENT_ERRORS as error:
                return Unknown.from_error(error)
            return None

        consequence = "cannot check whether the workloads are back after the changes of earlier runs"
        assume(await retry_unknown(query, self._wait_options), None, self._wait_options.report, consequence)

    async def _read_baseline(self, api: Client, machine: NodeRef, change: Change) -> RecoveryRecord | None:
        """A Node that is not ready has no pod that is known to work, as in a cluster that has no CNI yet."""
        node = await nodes.node_at(api, machine.address, machine.name)
        if node is None:
            return None
        steps = self._history.begin(machine.name, node.name, change.kinds)
        if not node.ready:
            return None
        baselines = await read_baselines(api, node, self._excluded, change.loss, self._warn_once)
        # The deletion of a Node would take the record of an earlier change with it.
        earlier = self._damage.watches.get((machine.name, WORKLOADS)) if change.deletes_node else None
        if not baselines and not earlier:
            return None
        record = RecoveryRecord(
            name=machine.name,
            node_name=node.name,
            holder=await self._find_other_holder(api, machine) or node.name if change.deletes_node else node.name,
            machine=change.successor if change.deletes_node else machine,
            is_control_plane=change.is_control_plane,
            settings=change.settings,
            baselines=tuple(map(self._damage.with_batch, baselines)),
            steps=steps,
        )
        return record.including(earlier.record) if earlier else record

    async def _find_other_holder(self, api: Client, machine: NodeRef) -> str:
        """Return the Node of another control plane, if possible one that stays."""
        for other in sorted(self._damage.control_planes, key=lambda other: other.retire or not has_talos(other)):
            if other.address != machine.address and (node := await nodes.node_at(api, other.address, other.name)):
                return node.name
        return ""

    def _subject(self, machine: Addressable | None) -> NodeRef:
        return NodeRef.of(machine or self._damage.control_planes[-1])

    @contextlib.contextmanager
    def _unless_etcd_alarm(self, machine: Addressable) -> Iterator[None]:
        """During an alarm no pod can start, and the change may be what ends it. Any other rejection is an error."""
        try:
            yield
        except KubernetesError as error:
            if not error.is_etcd_alarm:
                problem = f"was not changed, because its workloads cannot be noted: {error}"
                raise OperationError(f"{label(machine)}: {problem}; {_SKIP_HINT}") from error
            self._warn(machine, "skipping the workload check, because etcd has an alarm")

    def _warn(self, machine: Addressable, message: str) -> None:
        warn(self._wait_options.report, f"{label(machine)}: {message}")


def _hint_before_node(name: str, watch: Watch) -> str:
    """Return the hint for a node that has waited in vain for the workloads of another."""
    culprits = join_names(sorted(watch.stuck_on) or [watch.record.name], limit=3)
    return (
        f"{name} was not changed, because that could spread the damage; fix the cause or revert the last change of"
        f" {culprits}, and run the command again; {_IF_SLOW}; {_describe_acceptance(watch.record)} first;"
        f" if this change is the repair, set {SKIP}=1"
    )


def _hint_after_node() -> str:
    """Return the hint for a node whose own workloads have not come back."""
    return f"fix the cause or revert the change, and run the command again; {_IF_SLOW}; {_SKIP_HINT}"


def _hint_at_end(watch: Watch) -> str:
    """Return the hint at the end of an operation. A node that has left has no change to revert."""
    record = watch.record
    fix = "fix the cause or revert the change" if record.machine else "scale the workload down or make room for its pod"
    if record.machine and watch.is_suspended:
        fix = f"repair, hold or retire {record.machine.name}"
    return f"{fix}, and run the command again; {_IF_SLOW}; {_describe_acceptance(record)} first ({_MANUAL})"


def _describe_damage(record: RecoveryRecord, unmet: Unmet) -> str:
    """Return the warning about a record that an update leaves behind."""
    return (
        f"{record.name}: a workload has not come back since its last change, so the next rollout waits for"
        f" {unmet.waiting_for}; last seen: {unmet.seen}; {_describe_acceptance(record)}"
    )


def _describe_acceptance(record: RecoveryRecord) -> str:
    return f"if you accept the loss, run {describe_removal(record.holder, record.key)}"
