"""The gate that a changed node passes only if the workloads that had a ready pod on it come back.

A Node has an annotation with these workloads from before the change until they are back. Pulumi records a change even
if its gate fails or is killed, so only the annotation tells the next rollout that the node is damaged. That rollout
changes the damaged nodes first, because the change may be the repair, and the healthy ones wait for the workloads.
"""

import asyncio
import contextlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.kubernetes.controllers import controllers_of
from talos_stacks.clients.kubernetes.drain import pods_to_evict
from talos_stacks.clients.kubernetes.pods import is_serving
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.models import Container
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.findings import join_names
from talos_stacks.health import etcd_alarms, kubelet
from talos_stacks.health.polling import WaitOptions, assume, label, poll_until, retry_unknown, warn
from talos_stacks.health.probes import NO_RETRY, QUICK_PROBE
from talos_stacks.health.unmet import Unknown, Unmet
from talos_stacks.health.workload.baseline import Loss, read_baselines
from talos_stacks.health.workload.shortfalls import ChangedNode, ShortfallSearch
from talos_stacks.health.workload.spec import GUIDE, SKIP, WorkloadCheck, is_skipped
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.annotations import WORKLOADS
from talos_stacks.lifecycle.node.kubernetes_node import WORKLOAD_BACKOFF, describe_absent_nodes, poll_api, ready_api
from talos_stacks.lifecycle.node.lease_reader import CLIENT_ERRORS, describe_error
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord, records_on
from talos_stacks.lifecycle.node.spec import NodeRef, with_moved

_WAITING_FOR = "its workloads to come back"
_MANUAL = f"{GUIDE}#if-an-application-does-not-come-back"
_SKIP_HINT = f"to skip the check once, set {SKIP}=1 ({_MANUAL})"
_HINT = f"fix the cause or revert the change, and run the command again; {_SKIP_HINT}"
_CONTAINERS_TIMEOUT = 30.0  # seconds
_ONE_TRY = replace(QUICK_PROBE, backoff=NO_RETRY)


@dataclass(frozen=True)
class Change:
    """What a change does to a node.

    Attributes:
        settings: The settings that it touches in the machine config.
        is_live: The node stays up. Such a change waits only for damage from a change of the same settings.
        skips_workers: It does not wait for damaged workers, whose repair comes after it.
        successor: The node that takes over its DaemonSets, if the change deletes its Node.
    """

    is_control_plane: bool
    settings: frozenset[str] = frozenset()
    is_live: bool = False
    skips_workers: bool = False
    loss: Loss = Loss.NOTHING
    deletes_node: bool = False
    successor: NodeRef | None = None

    @staticmethod
    def live(setting: str, *, is_control_plane: bool) -> "Change":
        """Return the change of one setting on all nodes, which begins with the control planes and needs no reboot."""
        return Change(is_control_plane, frozenset([setting]), is_live=True, skips_workers=is_control_plane)


@dataclass
class _Watch:
    """A record, with what it lacked at the last poll."""

    record: RecoveryRecord
    unmet: Unmet | None = None
    is_suspended: bool = False
    """The node or its successor is off or blank, or etcd has an alarm. Other gates deal with that."""
    shared: "_Watch | None" = None
    """What the next node polls. That node may begin as soon as it passes, so this watch has to pass with it."""


class RecoveryGate:
    """The workload checks of one operation. Waits raise NotReady, and `record` also raises OperationError.

    Call `wait_for_damaged` and `record` before a node's change, and `wait` or `postpone` once it is uncordoned.
    """

    def __init__(
        self,
        control_planes: Sequence[Addressable],
        credentials: Credentials,
        wait_options: WaitOptions,
        check: WorkloadCheck,
    ) -> None:
        self._control_planes = tuple(map(NodeRef.of, control_planes))
        self._credentials = credentials
        self._wait_options = replace(wait_options, shared_pool=None)
        self._check = check
        self._warn_once = cache(partial(warn, wait_options.report))
        self._is_on = check.is_enabled and not is_skipped()
        self._changing: dict[str, RecoveryRecord] = {}
        self._damaged: dict[tuple[str, str], _Watch] = {}  # by the name of the changed node, and the annotation
        self._has_read = False
        self._expects_records = False
        self._reading = asyncio.Lock()
        self.changed: set[str] = set()
        """The nodes that this operation has changed."""

    def follow(self, moved: Addressable) -> None:
        """Use a node's new address from now on."""
        self._control_planes = with_moved(self._control_planes, NodeRef.of(moved))
        if record := self._changing.get(moved.name):
            self._changing[moved.name] = replace(record, machine=NodeRef.of(moved))

    def is_required(self, machine: Addressable) -> bool:
        """Return whether `wait` has anything to check."""
        return machine.name in self._changing

    def expect(self, successor: Addressable) -> None:
        """Look for the record of a node that has joined, which its removal has left in another process."""
        self.changed.add(successor.name)
        self._expects_records = True
        self._has_read = False

    async def find_damaged(self) -> frozenset[str]:
        """Return the nodes whose workloads are not back since an earlier change; none if Kubernetes is down."""
        with contextlib.suppress(*CLIENT_ERRORS):
            await self._read_records(_ONE_TRY)
        return frozenset(name for watch in self._damaged.values() for name in watch.record.names)

    async def is_blocked(self, machine: Addressable, change: Change) -> bool:
        """Return whether `wait_for_damaged` has anything to wait for."""
        with self._unless_etcd_alarm(machine):
            await self._read_records(self._wait_options, machine)
        blockers = self._blockers(machine, change)
        return bool(blockers) and not await self._has_only_stuck_pods(machine, blockers)

    async def wait_for_damaged(self, machine: Addressable, change: Change) -> None:
        """Wait for the workloads that other nodes lack since an earlier change, unless this node is damaged too."""
        if not await self.is_blocked(machine, change):
            return
        async with self._wait_options.client_pool(self._credentials) as client_pool:
            for watch in self._blockers(machine, change):
                if change.is_control_plane and await etcd_alarms.active_alarms(client_pool, self._control_planes):
                    watch.is_suspended = True  # No pod can start until a control plane's change ends the alarm.
                    continue
                record = watch.record
                hint = (
                    f"{machine.name} was not changed, because that could spread the damage; fix the cause or revert"
                    f" the last change of {record.name}, and run the command again;"
                    f" {_describe_acceptance(record)} first; if this change is the repair, set {SKIP}=1"
                )
                await self._wait_for(client_pool, watch, hint, unless_suspended=True)

    async def record(self, machine: Addressable, change: Change, *, is_repair: bool = False) -> None:
        """Note the node's workloads. A repair does not wait for Kubernetes, because it may be what Kubernetes needs."""
        self._changing.pop(machine.name, None)
        if not self._is_on:
            return
        self.changed.add(machine.name)

        async def note(api: Client) -> None:
            if record := await self._read_baseline(api, NodeRef.of(machine), change):
                self._changing[machine.name] = record  # first, or another node could take the record for a leftover
                try:
                    await _store(api, self._with_earlier(record))
                except KubernetesError:
                    del self._changing[machine.name]
                    raise
                if record.key != WORKLOADS:  # This record has taken over what the Node's own annotation lists.
                    self._damaged.pop((machine.name, WORKLOADS), None)

        wait_options = _ONE_TRY if is_repair else self._wait_options
        try:
            with self._unless_etcd_alarm(machine):
                await self._read_records(wait_options, machine)  # before this node gets its new annotation
                async with wait_options.client_pool(self._credentials) as client_pool:
                    await poll_api(client_pool, self._control_planes, NodeRef.of(machine), wait_options, note)
        except (NotReady, OperationError) as error:
            if not is_repair:
                raise
            reason = error.seen if isinstance(error, NotReady) else error.__cause__
            self._warn(machine, f"skipping the workload check, because Kubernetes does not answer: {reason}")

    async def wait(self, machine: Addressable, *, repeats: bool = False) -> None:
        """Wait for the workloads that were ready before this change. With ``repeats``, another call follows."""
        if not (record := self._changing.get(machine.name)):
            return
        # What an earlier change has damaged may need the repair of several nodes, so only the next node waits for it.
        watch, remembered = _Watch(record), self._with_earlier(record)
        async with self._wait_options.client_pool(self._credentials) as client_pool:
            if await self._poll(client_pool, watch):
                # No other node begins meanwhile, or this one might never see all pods ready.
                watch.shared = self._remember(remembered)
                try:
                    await self._wait_for(client_pool, watch, _HINT)
                except NotReady:
                    await self._settle(client_pool, remembered)
                    raise
            if not repeats:
                del self._changing[machine.name]
                await self._settle(client_pool, remembered, is_back=remembered == record)

    async def postpone(self, machine: Addressable) -> None:
        """Leave the wait to the next node, because this one has failed, or its next step may be what its pods need."""
        if record := self._changing.pop(machine.name, None):
            async with QUICK_PROBE.client_pool(self._credentials) as client_pool:
                await self._settle(client_pool, self._with_earlier(record))

    async def finish(self, names: Collection[str], members: Collection[str] | None = None) -> None:
        """Wait for everything that the named nodes still lack, also from an interrupted run.

        With ``members``, the names of all nodes in the stack file, warn about the other damaged nodes.
        """
        if not self._is_on:
            return
        self._has_read = False
        if self._expects_records:
            await self._read_records(self._wait_options, members=members)
        else:
            await self._read_records_or_warn(members)
        noted = [self._with_earlier(self._changing.pop(name)) for name in names if name in self._changing]
        for record in noted:
            self._remember(record)
        async with self._wait_options.client_pool(self._credentials) as client_pool:
            for watch in list(self._damaged.values()):
                if watch.record.names.intersection(names):
                    await self._wait_for(
                        client_pool, watch, _describe_fix(watch.record), unless_suspended=watch.record not in noted
                    )
                elif members is not None and watch.unmet and not watch.is_suspended:
                    warn(self._wait_options.report, _describe_damage(watch.record, watch.unmet))

    def _blockers(self, machine: Addressable, change: Change) -> list[_Watch]:
        if any(machine.name in watch.record.names for watch in self._damaged.values()):
            return []
        return [
            watch
            for watch in self._damaged.values()
            if not watch.is_suspended
            and (watch.record.is_control_plane or not change.skips_workers)
            and (watch.record.settings & change.settings or not change.is_live)
        ]

    async def _has_only_stuck_pods(self, machine: Addressable, blockers: Sequence[_Watch]) -> bool:
        """Return whether a missing pod is stuck on this node, and a drain would evict no pod that works.

        A node can pass its check because its pods have moved, and show its damage only when the next drain sends them
        back. Its change may then be the repair.
        """
        if any(watch.record.name in self._changing for watch in blockers):  # Those pods may only be starting.
            return False
        missing = {baseline.controller for watch in blockers for baseline in watch.record.baselines}
        with contextlib.suppress(*CLIENT_ERRORS):
            async with self._wait_options.client_pool(self._credentials) as client_pool:
                api = await self._api(client_pool)
                node = await nodes.node_at(api, str(machine.address), machine.name)
                pods = await pods_to_evict(api, node.name) if node else []
            return not any(map(is_serving, pods)) and any(missing.intersection(controllers_of(pod)) for pod in pods)
        return False

    async def _read_records(
        self, wait_options: WaitOptions, machine: Addressable | None = None, members: Collection[str] | None = None
    ) -> None:
        """Read the annotations once, and remove those whose workloads are back."""
        async with self._reading:
            if self._has_read or not self._is_on:
                return
            subject = NodeRef.of(machine or self._control_planes[-1])
            async with wait_options.client_pool(self._credentials) as client_pool:
                listed = await poll_api(client_pool, self._control_planes, subject, wait_options, nodes.nodes)
                records = [
                    record for node in listed for record in records_on(node) if record.name not in self._changing
                ]
                self._damaged = {key: watch for key, watch in self._damaged.items() if key[0] in self._changing}
                for record in records:
                    has_left = members is not None and record.machine and record.machine.name not in members
                    await self._settle(client_pool, replace(record, machine=None) if has_left else record)
            self._has_read = True

    async def _read_records_or_warn(self, members: Collection[str] | None) -> None:
        async def query() -> Unknown | None:
            try:
                await self._read_records(_ONE_TRY, members=members)
            except CLIENT_ERRORS as error:
                return Unknown.from_error(error)
            return None

        consequence = "cannot check whether the workloads are back after the changes of earlier runs"
        assume(await retry_unknown(query, self._wait_options), None, self._wait_options.report, consequence)

    async def _read_baseline(self, api: Client, machine: NodeRef, change: Change) -> RecoveryRecord | None:
        """A Node that is not ready has no pod that is known to work, as in a cluster that has no CNI yet."""
        node = await nodes.node_at(api, machine.address, machine.name)
        if node is None or not node.ready:
            return None
        baselines = await read_baselines(api, node, self._check.excluded_namespaces, change.loss, self._warn_once)
        # The deletion of a Node would take the record of an earlier change with it.
        earlier = self._damaged.get((machine.name, WORKLOADS)) if change.deletes_node else None
        if not baselines and not earlier:
            return None
        record = RecoveryRecord(
            name=machine.name,
            node_name=node.name,
            holder=await self._find_other_holder(api, machine) or node.name if change.deletes_node else node.name,
            machine=change.successor if change.deletes_node else machine,
            is_control_plane=change.is_control_plane,
            settings=change.settings,
            baselines=tuple(baselines),
        )
        return record.including(earlier.record) if earlier else record

    async def _find_other_holder(self, api: Client, machine: NodeRef) -> str:
        """Return the Node of another control plane, if possible one that stays."""
        for other in sorted(self._control_planes, key=lambda other: other.retire or not has_talos(other)):
            if other.address != machine.address and (node := await nodes.node_at(api, other.address, other.name)):
                return node.name
        return ""

    def _with_earlier(self, record: RecoveryRecord) -> RecoveryRecord:
        earlier = self._damaged.get((record.name, record.key))
        return record.including(earlier.record) if earlier else record

    def _remember(self, record: RecoveryRecord) -> _Watch:
        watch = self._damaged[record.name, record.key] = _Watch(record)
        return watch

    async def _settle(self, client_pool: ClientPool, record: RecoveryRecord, *, is_back: bool = False) -> None:
        """Remove the annotation if the workloads are back, and otherwise count the node as damaged."""
        watch = _Watch(record)
        if is_back or not await self._poll(client_pool, watch):
            await self._forget(client_pool, record)
        else:
            self._damaged[record.name, record.key] = watch
            with contextlib.suppress(*CLIENT_ERRORS):  # Then the annotation keeps the workloads that are back.
                await _store(await self._api(client_pool), watch.record)

    async def _forget(self, client_pool: ClientPool, record: RecoveryRecord) -> None:
        self._damaged.pop((record.name, record.key), None)
        if record.name in self._changing:  # The annotation is that of the new change by now.
            return
        with contextlib.suppress(*CLIENT_ERRORS):  # Then the next update removes it.
            await nodes.annotate(await self._api(client_pool), record.holder, {record.key: None})

    async def _wait_for(
        self, client_pool: ClientPool, watch: _Watch, hint: str, *, unless_suspended: bool = False
    ) -> None:
        async def probe() -> Unmet | None:
            unmet = await self._poll(client_pool, watch)
            return None if unmet is None or (unless_suspended and watch.is_suspended) else replace(unmet, hint=hint)

        record, timeout = watch.record, self._check.timeout or self._wait_options.timeout
        wait_options = replace(self._wait_options, timeout=timeout, backoff=WORKLOAD_BACKOFF)
        try:
            await poll_until(record.machine or NodeRef(record.name, "removed"), probe, wait_options)
        except NotReady as error:
            seen = error.seen
            with contextlib.suppress(*CLIENT_ERRORS):
                seen += await describe_absent_nodes(await self._api(client_pool))
            raise NotReady(error.node, error.waiting_for, seen, hint, waited=error.waited) from None
        if watch.unmet is None and self._damaged.get((record.name, record.key)) is watch:
            await self._forget(client_pool, record)

    async def _poll(self, client_pool: ClientPool, watch: _Watch) -> Unmet | None:
        """Check the workloads that were not back at the last poll. An unanswered query has not passed."""
        if watch.shared and not watch.shared.record.baselines:
            return None
        record = watch.record
        baselines = [
            item for item in record.baselines if item.controller.namespace not in self._check.excluded_namespaces
        ]
        try:
            api = await self._api(client_pool)
            changed = await self._find_changed_node(client_pool, api, watch)
            search = ShortfallSearch(api, changed)
            shortfalls = await search.find(baselines)
            watch.record = replace(record, baselines=tuple(shortfall.baseline for shortfall in shortfalls))
            watch.unmet = None
            if shortfalls:
                seen = await search.explain(shortfalls[0])
                if others := [str(shortfall.baseline.controller) for shortfall in shortfalls[1:]]:
                    seen += f"; also not back: {join_names(others, limit=2)}"
                watch.unmet = Unmet(seen, "", shortfalls[0].waiting_for)
        except CLIENT_ERRORS as error:
            watch.unmet = Unmet(describe_error(error), "", watch.unmet.waiting_for if watch.unmet else _WAITING_FOR)
        return watch.unmet

    async def _find_changed_node(self, client_pool: ClientPool, api: Client, watch: _Watch) -> ChangedNode:
        machine = watch.record.machine
        node: Node | None = None

        async def containers() -> Sequence[Container]:
            return await (await client_pool.client(machine)).containers(timeout=_CONTAINERS_TIMEOUT) if machine else ()

        if machine:
            try:  # The change may have renamed the node.
                name = await kubelet.node_name(await client_pool.client(machine))
            except TalosError:
                name = None
            node = await nodes.node_at(api, machine.address, name or machine.name)
            watch.is_suspended = name is None and not (node and node.is_reporting and not node.is_foreign)
        return ChangedNode(watch.record.node_name, machine.name if machine else "", node, containers)

    async def _api(self, client_pool: ClientPool) -> Client:
        return await ready_api(client_pool, self._control_planes, self._control_planes[-1], _ONE_TRY)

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


def _describe_damage(record: RecoveryRecord, unmet: Unmet) -> str:
    return (
        f"{record.name}: a workload has not come back since its last change, so the next rollout waits for"
        f" {unmet.waiting_for}; last seen: {unmet.seen}; {_describe_acceptance(record)}"
    )


def _describe_fix(record: RecoveryRecord) -> str:
    """Return the hint at the end of an operation. A node that has left has no change to revert."""
    fix = "fix the cause or revert the change" if record.machine else "scale the workload down or make room for its pod"
    return f"{fix}, and run the command again; {_describe_acceptance(record)} first ({_MANUAL})"


def _describe_acceptance(record: RecoveryRecord) -> str:
    return f"if you accept the loss, run `kubectl annotate node {record.holder} {record.key}-`"


async def _store(api: Client, record: RecoveryRecord) -> None:
    await nodes.annotate(api, record.holder, {record.key: record.text})
