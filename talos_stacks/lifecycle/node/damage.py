"""Poll the records whose workloads are not back, and keep their annotations up to date."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from talos_stacks.clients.kubernetes import Client, Node, nodes
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.models import Container
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.findings import join_names
from talos_stacks.health import kubelet
from talos_stacks.health.polling import WaitOptions, poll_until
from talos_stacks.health.probes import ONE_TRY
from talos_stacks.health.unmet import Unmet
from talos_stacks.health.workload.baseline import Baseline
from talos_stacks.health.workload.shortfalls import ChangedNode, Shortfall, ShortfallSearch
from talos_stacks.health.workload.spec import WorkloadCheck
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.kubernetes_node import WORKLOAD_BACKOFF, describe_absent_nodes, poll_api, ready_api
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.lease_reader import CLIENT_ERRORS, describe_error
from talos_stacks.lifecycle.node.recovery_history import History
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord, records_on
from talos_stacks.lifecycle.node.returned_workloads import ReturnedWorkloads
from talos_stacks.lifecycle.node.spec import NodeRef

_WAITING_FOR = "its workloads to come back"
_CONTAINERS_TIMEOUT = 30.0  # seconds


@dataclass(eq=False)
class Watch:
    """A record, with what it lacked at the last poll.

    Attributes:
        is_own: This operation has found the damage, and has not read it from an annotation.
        required: The ready pods that the node's own wait requires. The record can have more from an earlier change.
        shortfalls: None if the last poll got no answer.
        is_suspended: The node or its successor is off or blank, or etcd has an alarm. Other gates deal with that.
        is_unverified: The pods on the node do not count, because its kubelet may have crashed since it reported them.
    """

    record: RecoveryRecord
    is_own: bool = False
    required: Mapping[Reference, int] = field(default_factory=dict)
    unmet: Unmet | None = None
    shortfalls: Sequence[Shortfall] | None = None
    is_suspended: bool = False
    is_unverified: bool = False

    @property
    def stuck_on(self) -> frozenset[str]:
        """The nodes that the rollout has changed, and on which a missing pod is not ready."""
        return self.record.changed_among({name for shortfall in self.shortfalls or () for name in shortfall.nodes})

    def is_required(self, shortfall: Shortfall) -> bool:
        """Return whether the node's own wait lacks these pods."""
        return shortfall.ready < self.required.get(shortfall.baseline.controller, 0)


class Damage:
    """What one operation knows about workloads that are missing pods.

    Attributes:
        watches: By the name of the changed node, and of its annotation.
        changing: The record of each node from before its change until the end of its own wait.
        has_read: Whether the annotations have been read.
        has_joined: Whether a node has joined in this operation, so that another may have been erased.
    """

    def __init__(
        self, control_planes: Sequence[NodeRef], wait_options: WaitOptions, check: WorkloadCheck, held: Collection[str]
    ) -> None:
        self.control_planes = control_planes
        self.watches: dict[tuple[str, str], Watch] = {}
        self.changing: dict[str, RecoveryRecord] = {}
        self.history = History()
        self.returned = ReturnedWorkloads()
        self.has_read = False
        self.has_joined = False
        self.timeout = check.timeout or wait_options.timeout
        self._wait_options = wait_options
        self._excluded = check.excluded_namespaces
        self._held = held
        self._lock = asyncio.Lock()
        self._review_requests = self._answered_requests = 0

    async def read(
        self, client_pool: ClientPool, subject: NodeRef, wait_options: WaitOptions, members: Collection[str] | None
    ) -> None:
        """Read the annotations once, and remove those whose workloads are back. Raises NotReady and KubernetesError."""
        async with self._lock:
            if self.has_read:
                return
            listed = await poll_api(client_pool, self.control_planes, subject, wait_options, nodes.nodes)
            self.watches = {key: item for key, item in self.watches.items() if item.is_own or key[0] in self.changing}
            for record in [record for node in listed for record in records_on(node)]:
                if record.name not in self.changing and (record.name, record.key) not in self.watches:
                    has_left = members is not None and record.machine and record.machine.name not in members
                    watch = Watch(replace(record, machine=None) if has_left else record)
                    await self.poll(client_pool, watch)
                    self.history.inherit(watch.record)
                    await self.settle(client_pool, watch)
            self.has_read = True

    async def review(self, client_pool: ClientPool, subject: NodeRef, wait_options: WaitOptions) -> None:
        """Count the workloads as damaged that had come back, and have lost pods since. Raises NotReady."""

        def is_expected(shortfall: Shortfall) -> bool:
            controller = shortfall.baseline.controller
            if any(watch.record.has(controller) for watch in self.watches.values()):
                return True  # A second record would only have to be removed too.
            if self.has_joined and not self.history.is_on_changed_node(shortfall):
                return True  # An erasure can cost a workload a pod permanently, and has a record of its own.
            # A node that is changing now has taken these pods down, and its own wait requires them.
            records = (*changing, *self.changing.values())
            is_awaited = any(record.has(controller) for record in records)
            return is_awaited and not shortfall.failing_on - {record.node_name for record in records}

        async def probe() -> list[RecoveryRecord] | Unmet:
            try:
                return await self.returned.take_relapses(await self.api(client_pool), self.changing, is_expected)
            except CLIENT_ERRORS as error:
                hint = "see `talosctl health`, and try again"
                return Unmet(describe_error(error), hint, "Kubernetes to list the workloads of the changed nodes")

        request = self._review_requests = self._review_requests + 1
        async with self._lock:
            if request <= self._answered_requests:  # The nodes of a batch share a review that began after they asked.
                return
            requests, changing = self._review_requests, list(self.changing.values())
            for record in await poll_until(subject, probe, wait_options):
                await self.settle(client_pool, await self.watch(client_pool, record))
            self._answered_requests = requests

    async def review_once(self, client_pool: ClientPool) -> None:
        """Review the workloads after an error, so that the next run finds a record on each damaged node."""
        if self.returned:
            with contextlib.suppress(NotReady):
                await self.review(client_pool, self.control_planes[-1], ONE_TRY)

    def with_batch(self, baseline: Baseline) -> Baseline:
        """Return a baseline that includes the pods which the other nodes of a batch have taken down."""
        is_shared = any(record.has(baseline.controller) for record in self.changing.values())
        return self.returned.raised(baseline) if is_shared else baseline

    async def watch(self, client_pool: ClientPool, record: RecoveryRecord) -> Watch:
        """Poll a record of this operation for the first time."""
        required = {baseline.controller: baseline.ready for baseline in record.baselines}
        watch = Watch(self.with_earlier(record), is_own=True, required=required)
        await self.poll(client_pool, watch)
        return watch

    def with_earlier(self, record: RecoveryRecord) -> RecoveryRecord:
        """Return a record with what an earlier change of its node still lacks."""
        earlier = self.watches.get((record.name, record.key))
        return record.including(earlier.record) if earlier else record

    def remember(self, watch: Watch) -> None:
        """Count a node as damaged."""
        self.watches[watch.record.name, watch.record.key] = watch

    async def settle(self, client_pool: ClientPool, watch: Watch, *, has_failed: bool = False) -> None:
        """After a poll, remove the annotation if the workloads are back, and otherwise count the node as damaged."""
        if watch.is_own:
            watch.record = self.history.added_to(watch.record, None if has_failed else watch.shortfalls)
        record = watch.record
        if watch.unmet:
            self.remember(watch)
        else:
            self.watches.pop((record.name, record.key), None)
            if record.name in self.changing:  # The annotation is that of the new change by now.
                return
        with contextlib.suppress(*CLIENT_ERRORS):  # Then the annotation keeps workloads that are back.
            text = record.text if watch.unmet else None
            await nodes.annotate(await self.api(client_pool), record.holder, {record.key: text})

    async def wait_for(
        self,
        client_pool: ClientPool,
        watch: Watch,
        hint: Callable[[], str],
        unless: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        """Wait until the workloads are back, or until ``unless`` returns True after a poll. Raises NotReady."""

        async def probe() -> Unmet | None:
            machine = watch.record.machine
            if machine and watch.is_unverified and machine.name not in self.history.names:
                leases = LeaseGate(self.control_planes, client_pool.credentials, self._wait_options)
                await leases.find_cut_off([machine])  # removes the annotation if the kubelet works
            await self.poll(client_pool, watch)
            return None if watch.unmet is None or (unless and await unless()) else watch.unmet

        record = watch.record
        timeout = self.timeout + max((shortfall.min_ready_seconds for shortfall in watch.shortfalls or ()), default=0)
        wait_options = replace(self._wait_options, timeout=timeout, backoff=WORKLOAD_BACKOFF)
        try:
            await poll_until(record.machine or NodeRef(record.name, "removed"), probe, wait_options)
        except NotReady as error:
            seen = error.seen
            with contextlib.suppress(*CLIENT_ERRORS):
                seen += await describe_absent_nodes(await self.api(client_pool))
            await self.review_once(client_pool)
            raise NotReady(error.node, error.waiting_for, seen, hint(), waited=error.waited) from None
        if watch.unmet is None and self.watches.get((record.name, record.key)) is watch:
            await self.settle(client_pool, watch)

    async def poll(self, client_pool: ClientPool, watch: Watch) -> None:
        """Check the workloads that were not back at the last poll. An unanswered query has not passed."""
        try:
            api = await self.api(client_pool)
            changed = await self._find_changed_node(client_pool, api, watch)
            search = ShortfallSearch(api, changed)
            baselines = [item for item in watch.record.baselines if item.controller.namespace not in self._excluded]
            found = sorted(await search.find(baselines), key=watch.is_required, reverse=True)
            seen = await search.explain(found[0]) if found else ""
        except CLIENT_ERRORS as error:
            watch.shortfalls = None
            watch.unmet = Unmet(describe_error(error), "", watch.unmet.waiting_for if watch.unmet else _WAITING_FOR)
            return
        # The next node polls the same watch, and may have begun because it has seen a workload back meanwhile.
        watch.shortfalls = [shortfall for shortfall in found if watch.record.has(shortfall.baseline.controller)]
        watch.record = replace(watch.record, baselines=tuple(shortfall.baseline for shortfall in watch.shortfalls))
        self.returned.add(watch.record, changed.node.name if changed.node else "", search.returned)
        if others := [str(shortfall.baseline.controller) for shortfall in found[1:]]:
            seen += f"; also not back: {join_names(others, limit=2)}"
        watch.unmet = Unmet(seen, "", found[0].waiting_for) if watch.shortfalls else None

    async def api(self, client_pool: ClientPool) -> Client:
        """Return the client of an API server that is ready now. Raises NotReady."""
        return await ready_api(client_pool, self.control_planes, self.control_planes[-1], ONE_TRY)

    async def _find_changed_node(self, client_pool: ClientPool, api: Client, watch: Watch) -> ChangedNode:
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
            has_annotation = node is not None and UNVERIFIED in node.annotations
            watch.is_unverified = has_annotation and not self.history.has_passed(machine.name)
            is_off = name is None and not (node and node.is_reporting and not node.is_foreign)
            is_given_up = machine.name in self._held and (watch.is_unverified or not (node and node.ready))
            watch.is_suspended = (is_off or is_given_up) and not watch.is_own
        return ChangedNode(
            watch.record.node_name, machine.name if machine else "", node, containers, is_unverified=watch.is_unverified
        )
