"""The workloads that have come back in this operation. They have to stay until it ends."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, replace

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.health.workload.baseline import Baseline
from talos_stacks.health.workload.relapses import ReadyPods
from talos_stacks.health.workload.shortfalls import NO_NODE, Shortfall, ShortfallSearch
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord

_Key = tuple[Reference, str]
"""A controller, and for a DaemonSet or a static pod the name of its Node."""


@dataclass(frozen=True)
class _Entry:
    baseline: Baseline
    record: RecoveryRecord
    """The last change after which the workload has come back."""


class ReturnedWorkloads:
    """Has each workload once, however many changed nodes it had pods on."""

    def __init__(self) -> None:
        self._entries: dict[_Key, _Entry] = {}

    def __bool__(self) -> bool:
        """Return whether any workload has come back."""
        return bool(self._entries)

    def add(self, record: RecoveryRecord, node_name: str, baselines: Iterable[Baseline]) -> None:
        """Note that workloads are back after the change of the Node with this name."""
        for baseline in baselines:
            key = baseline.controller, node_name if baseline.is_per_node else ""
            known = self._entries.get(key)
            is_unchanged = known and known.baseline.revision == baseline.revision
            self._entries[key] = _Entry(self.raised(baseline) if is_unchanged else baseline, record)

    def raised(self, baseline: Baseline) -> Baseline:
        """Return a baseline with at least as many pods as the workload had when it came back."""
        known = self._entries.get((baseline.controller, ""))
        return replace(baseline, ready=max(baseline.ready, known.baseline.ready)) if known else baseline

    async def take_relapses(
        self, api: Client, changing: Collection[str], is_expected: Callable[[Shortfall], bool]
    ) -> list[RecoveryRecord]:
        """Remove the workloads that have lost pods, and return them in the records of their nodes.

        Those of the ``changing`` nodes stay, and so do those whose shortfall is expected. Raises KubernetesError.
        """
        entries = {key: entry for key, entry in self._entries.items() if entry.record.name not in changing}
        ready = await ReadyPods.read(api, [entry.baseline for entry in entries.values()])
        doubtful = {key: entry for key, entry in entries.items() if not ready.meets(entry.baseline, key[1])}
        search = ShortfallSearch(api, NO_NODE)
        shortfalls = await search.find([item.baseline for item in doubtful.values() if not item.baseline.is_per_node])
        staying = {baseline.controller for baseline in search.returned}
        staying.update(shortfall.baseline.controller for shortfall in shortfalls if is_expected(shortfall))
        relapsed: dict[str, list[_Entry]] = defaultdict(list)
        for key, entry in doubtful.items():
            if key[0] not in staying and entry.record.name not in changing and self._entries.get(key) is entry:
                relapsed[entry.record.name].append(self._entries.pop(key))
        return [replace(own[-1].record, baselines=tuple(entry.baseline for entry in own)) for own in relapsed.values()]
