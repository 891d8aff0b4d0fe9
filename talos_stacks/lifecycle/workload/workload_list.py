"""The workloads that a change has touched, and that nobody has seen back since.

A node has a record with its workloads from before its change until they are back, and again if they fail later.
Pulumi records a change even if its gate fails or is killed, so only that record tells the next run about the damage.
No answer is cached here: each caller observes the workloads again, and only a passing observation removes one.
"""

import contextlib
import math
import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, nodes
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.pods import Pod, is_failing
from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.models import Container
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health import kubelet
from talos_stacks.lifecycle.health.polling import ONE_TRY
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.lease_gate import CLIENT_ERRORS, describe_error
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload import store
from talos_stacks.lifecycle.workload.baseline import Baseline
from talos_stacks.lifecycle.workload.decision import History, Missing
from talos_stacks.lifecycle.workload.record import RecoveryRecord
from talos_stacks.lifecycle.workload.shortfalls import NO_NODE, ChangedNode, ReadyPods, Shortfall, ShortfallSearch

_CONTAINERS_TIMEOUT = 30.0  # seconds


class WorkloadList:
    """One operation's copy of the list.

    Attributes:
        records: The records with workloads that are not back, by the name of the changed node.
        changing: The record of each node from before its change until the end of its own wait.
        returned: The workloads that have come back, each with the last change that touched it. A DaemonSet and a
            static pod have an entry for each Node.
        unverified: The nodes whose pods do not count, because their kubelets may have crashed since they reported them.
        has_joined: Whether a node has joined in this operation, so that another may have been erased.
    """

    def __init__(self, control_planes: Sequence[NodeRef], excluded: Collection[str], longest_start: float) -> None:
        """A pod that has not become ready within ``longest_start`` seconds is stuck."""
        self.control_planes = control_planes
        self.records: dict[str, RecoveryRecord] = {}
        self.changing: dict[str, RecoveryRecord] = {}
        self.history = History()
        self.returned: dict[tuple[Reference, str], tuple[Baseline, RecoveryRecord]] = {}
        self.unverified: set[NodeRef] = set()
        self.has_joined = False
        self._excluded = excluded
        self._longest_start = longest_start
        self._stored: dict[str, str] = {}  # the texts of the records, as this operation has last read or written them
        self._unready_since: dict[str, float] = {}  # by the UID of a pod

    async def read(self, client_pool: ClientPool, found: Mapping[str, RecoveryRecord]) -> None:
        """Take over what other operations have stored or removed since the last call."""
        for name in sorted(found.keys() | self._stored.keys()):
            record = found.get(name)
            if name in self.changing or self._stored.get(name, "") == (record.text if record else ""):
                continue
            self.records.pop(name, None)
            self._stored.pop(name, None)
            if record:
                self.records[name], self._stored[name] = record, record.text
                missing = await self.observe(client_pool, name, is_inherited=True)
                self.history.inherit(replace(record, baselines=tuple(item.baseline for item in missing)))
                await self._store(client_pool, name)

    async def begin(self, api: Client, record: RecoveryRecord) -> None:
        """Store a node's workloads before its change. Raises KubernetesError."""
        name = record.name
        self.changing[name] = record  # first, or another node could take the stored record for a leftover
        whole = self.history.before_change(record.including(self.records.get(name)))
        await store.write(api, whole)
        self._stored[name] = whole.text
        if record.deletes_node:  # This record has taken over what the earlier one lists.
            self.records.pop(name, None)

    def add(self, record: RecoveryRecord) -> str:
        """Count a record's workloads as missing, with those of an earlier change of its node. Return its name."""
        self.records[record.name] = record.including(self.records.get(record.name))
        return record.name

    async def end(self, client_pool: ClientPool, record: RecoveryRecord, missing: Sequence[Missing] | None) -> None:
        """Store what is left of a record of this operation. ``missing`` is None if its own wait has failed."""
        name = record.name
        if self.changing.get(name) is record:
            del self.changing[name]
        if left := self.records.get(name):
            is_stuck_elsewhere = any(self.history.is_on_changed_node(item.nodes, name) for item in missing or ())
            if is_stuck_elsewhere and not self.history.has_passed(name):  # Its drain has stopped for such a pod.
                left = replace(left, steps=left.steps - record.steps)
            has_failed = left.has_failed or missing is None or any(item.stuck_on for item in missing)
            self.records[name] = replace(self.history.added_to(left, missing), has_failed=has_failed)
        await self._store(client_pool, name)

    async def look(self, client_pool: ClientPool, excused: Collection[str] = ()) -> list[Missing] | Unmet:
        """Observe all workloads, also those that had come back, but not those of the ``excused`` nodes."""
        try:
            has_entries = self.returned or self.changing
            relapsed = await self._reopen_relapses(await self.api(client_pool)) if has_entries else set()
        except CLIENT_ERRORS as error:
            hint = "see `talosctl health`, and try again"
            return Unmet(describe_error(error), hint, "Kubernetes to list the workloads of the changed nodes")
        missing = []
        for name, record in list(self.records.items()):
            if record.machine and record.machine.name in excused:
                continue
            missing += (own := await self.observe(client_pool, name))
            await (self.end(client_pool, record, own) if name in relapsed else self._store(client_pool, name))
        return missing

    async def observe(self, client_pool: ClientPool, name: str, *, is_inherited: bool = False) -> list[Missing]:
        """Observe one record, and remove the workloads that are back. An unanswered query has not passed."""
        if not (record := self.records.get(name)):
            return []
        try:
            api = await self.api(client_pool)
            changed, is_off = await self._find_changed_node(client_pool, api, record)
            search = ShortfallSearch(api, changed)
            found = await search.find(
                [item for item in record.baselines if item.controller.namespace not in self._excluded]
            )
            found.sort(key=lambda item: not self._is_required(record.name, item))
            seen = await search.explain(found[0]) if found else ""
        except CLIENT_ERRORS as error:
            own = frozenset([record.node_name])
            unmet = Unmet(describe_error(error), "", "its workloads to come back")
            return [Missing(record, baseline, 0, own, own, unmet=unmet) for baseline in record.baselines]
        for baseline in search.returned:
            place = baseline.controller, changed.node.name if changed.node and baseline.is_per_node else ""
            known, _ = self.returned.get(place, (baseline, record))
            self.returned[place] = replace(baseline, ready=max(baseline.ready, known.ready)), record
        self._remove(name, set(record.baselines) - {item.baseline for item in found})
        if others := [str(item.baseline.controller) for item in found[1:]]:
            seen += f"; also not back: {join_names(others, limit=2)}"
        since = -math.inf if is_inherited else time.monotonic()
        return [
            Missing(
                record,
                item.baseline,
                item.ready,
                item.nodes,
                self._find_stuck(item.unready, since),
                is_off,
                Unmet(seen, "", found[0].waiting_for),
                item.min_ready_seconds,
            )
            for item in found
        ]

    def with_batch(self, baseline: Baseline) -> Baseline:
        """Return a baseline that includes the pods which the other nodes of a batch have taken down."""
        required = (record.requires(baseline.controller) for record in self.changing.values())
        return replace(baseline, ready=max(baseline.ready, *required, 0))

    def find_own(self, missing: Sequence[Missing]) -> Missing | None:
        """Return a workload that its node still has to wait for.

        Earlier damage may need the repair of several nodes, and so may a pod that the drain has sent to one of them.
        Only the next node waits for those.
        """
        own = (item for item in missing if self._is_required(item.record.name, item))
        return next((it for it in own if it.stuck_on != it.nodes or not self.history.awaits_revert(it)), None)

    def _is_required(self, name: str, item: Missing | Shortfall) -> bool:
        """Return whether a node's own wait lacks these pods. Its record can have more from an earlier change."""
        return name in self.changing and item.ready < self.changing[name].requires(item.baseline.controller)

    async def api(self, client_pool: ClientPool) -> Client:
        """Return the client of an API server that is ready now. Raises NotReady."""
        return await ready_api(client_pool, self.control_planes, self.control_planes[-1], ONE_TRY)

    def _remove(self, name: str, baselines: Collection[Baseline]) -> None:
        """The record may have got other workloads while these were observed."""
        record = self.records.pop(name, None)
        if record and (rest := tuple(baseline for baseline in record.baselines if baseline not in baselines)):
            self.records[name] = replace(record, baselines=rest) if baselines else record

    async def _store(self, client_pool: ClientPool, name: str) -> None:
        """A record that another process has written meanwhile stays, until `read` takes it over."""
        record, known = self.records.get(name), self._stored.get(name, "")
        text = record.text if record else ""
        if name in self.changing or text == known:
            return
        is_foreign = False

        def replace_own(stored: RecoveryRecord | None) -> RecoveryRecord | None:
            nonlocal is_foreign
            is_foreign = stored is not None and stored.text not in (known, text)
            return stored if is_foreign else record

        with contextlib.suppress(*CLIENT_ERRORS):  # Then the stored record keeps workloads that are back.
            await store.update(await self.api(client_pool), name, replace_own)
            if not is_foreign:
                self._stored[name] = text

    def _find_stuck(self, pods: Sequence[Pod], since: float) -> frozenset[str]:
        def is_stuck(pod: Pod) -> bool:
            waited = time.monotonic() - self._unready_since.setdefault(pod["metadata"]["uid"], since)
            return is_failing(pod) or waited >= self._longest_start

        return frozenset(pod["spec"]["nodeName"] for pod in pods if pod["spec"].get("nodeName") and is_stuck(pod))

    async def _reopen_relapses(self, api: Client) -> set[str]:
        """Count the workloads as missing that had come back and have lost pods since, and return their records."""
        down = self._find_down()
        # The pods that a node's drain has evicted can fail on the nodes before it.
        evicted = ((item, own) for own in down.values() for item in own.baselines if not item.is_per_node)
        entries = {(item.controller, ""): (item, own) for item, own in evicted} | self.returned
        ready = await ReadyPods.read(api, [baseline for baseline, _ in entries.values()])
        doubtful = {key: entry for key, entry in entries.items() if not ready.meets(entry[0], key[1])}
        movable = [baseline for baseline, _ in doubtful.values() if not baseline.is_per_node]
        shortfalls = await ShortfallSearch(api, NO_NODE).find(movable)
        down |= self._find_down()
        lost = {item.baseline for item in shortfalls if not self._is_expected(item, down.values())}
        reopened = set()
        for key, (baseline, record) in doubtful.items():
            if baseline in lost or (baseline.is_per_node and record.name not in down):
                self.returned.pop(key, None)
                reopened.add(self.add(replace(record, baselines=(baseline,))))
        return reopened

    def _find_down(self) -> dict[str, RecoveryRecord]:
        return {name: record for name, record in self.changing.items() if not self.history.has_passed(name)}

    def _is_expected(self, shortfall: Shortfall, down: Collection[RecoveryRecord]) -> bool:
        controller = shortfall.baseline.controller
        if any(record.requires(controller) >= shortfall.baseline.ready for record in self.records.values()):
            return True  # A second record would only have to be removed too.
        if self.has_joined and not self.history.is_on_changed_node(shortfall.nodes):
            return True  # An erasure can cost a workload a pod permanently, and has a record of its own.
        # A node that is changing now has taken these pods down, and its own wait requires them.
        is_awaited = any(record.requires(controller) for record in down)
        return is_awaited and not shortfall.failing_on - {record.node_name for record in down}

    async def _find_changed_node(
        self, client_pool: ClientPool, api: Client, record: RecoveryRecord
    ) -> tuple[ChangedNode, bool]:
        """Return the record's node, and whether it is off or blank."""
        if (machine := record.machine) is None:
            return ChangedNode.of(record, None), False

        async def containers() -> Sequence[Container]:
            return await (await client_pool.client(machine)).containers(timeout=_CONTAINERS_TIMEOUT)

        try:  # The change may have renamed the node.
            name = await kubelet.node_name(await client_pool.client(machine))
        except TalosError:
            name = None
        node = await nodes.node_at(api, machine.address, name or machine.name)
        changed = ChangedNode.of(record, node)
        is_unverified = changed.is_unverified and not self.history.has_passed(machine.name)
        is_untouched = machine.name not in self.history.names
        (self.unverified.add if is_unverified and is_untouched else self.unverified.discard)(machine)
        is_off = is_untouched and name is None and not (node and node.is_reporting and not node.is_foreign)
        return replace(changed, containers=containers, is_unverified=is_unverified), is_off
