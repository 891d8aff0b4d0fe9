"""The budgets of the simulated operators, their reaction to a cordon, and a DaemonSet's rolling update."""

from types import SimpleNamespace

import pytest

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import Journal, JournalEvent
from talos_stacks.simulator.machine.mini_apiserver.operators import Operators
from talos_stacks.simulator.machine.storage import LAST_REPLICA, REACTION, ReplicatedStorage, StorageLayout
from talos_stacks.simulator.machine.workloads import POD_REPLACEMENT, DaemonSetRollout
from talos_stacks.simulator.settings import STORAGE_SYSTEMS
from tests.simulator.machine.lab import until


class Workers(Clock):
    """Workers that run one system, and a clock that only the test advances."""

    def __init__(self, folder) -> None:
        super().__init__()
        self.time = 0.0
        self.journal = Journal(folder / "journal.jsonl", self)
        self.settings = SimpleNamespace(role="worker", documents=[])
        self.storage = ReplicatedStorage(
            self.journal,
            self,
            lambda name: SimpleNamespace(session=SimpleNamespace(hostname=name, settings=self.settings)),
        )
        self.storage.rebuild_seconds = 0  # it ends at the test's next await

    def now(self) -> float:
        return self.time

    def start(self, system: str, names: str = "abc", **zones: str) -> None:
        self.storage.layout = lambda: StorageLayout(frozenset([system]), zones)
        for name in names:
            self.journal.record(JournalEvent.KUBELET_JOINED, name)

    @property
    def operators(self) -> Operators:
        return Operators(self.storage, self.time)

    def allowed(self) -> dict[str, int]:
        return {each["metadata"]["name"]: each["status"]["disruptionsAllowed"] for each in self.operators.budgets()}

    def pods_on(self, name: str) -> list[dict]:
        return [pod["metadata"] for pod in self.operators.pods() if pod["spec"].get("nodeName") == name]

    def evict(self, name: str) -> int:
        (pod,) = self.pods_on(name)
        return self.operators.evict(pod["namespace"], pod["name"], pod["uid"]).status

    def drain(self, name: str) -> bool:
        self.storage.set_cordon(name, True)
        self.time += REACTION
        self.evict(name)
        self.time += REACTION
        return not self.pods_on(name)

    def add_disk_again(self, name: str) -> None:
        spec = self.storage.longhorn_disks[name].spec
        for change in ({"allowScheduling": False}, None, spec):
            self.storage.change_longhorn_disk(name, change)

    async def recover(self, name: str) -> None:
        self.journal.record(JournalEvent.KUBELET_JOINED, name)
        self.storage.set_cordon(name, False)
        await until(lambda: self.storage.nodes[name].healthy_since is not None, "the rebuild")


@pytest.fixture
def workers(tmp_path):
    workers = Workers(tmp_path)
    yield workers
    workers.journal.close()


@pytest.mark.parametrize("system", ["longhorn", "cloudnative-pg"])
async def test_healthy_pod_is_protected_until_its_operator_notices_the_cordon(workers: Workers, system: str) -> None:
    workers.start(system)
    assert workers.evict("a") == 429
    workers.storage.set_cordon("a", True)
    assert workers.evict("a") == 429
    assert workers.drain("a")


@pytest.mark.parametrize("system", STORAGE_SYSTEMS)
async def test_second_of_two_nodes_drains_only_after_the_first_has_recovered(workers: Workers, system: str) -> None:
    workers.start(system, "ab")
    assert workers.drain("a") and not workers.drain("b")
    workers.storage.set_cordon("a", False)
    assert not workers.drain("b")
    await workers.recover("a")
    assert workers.drain("b") and workers.journal.events("violation") == []


@pytest.mark.parametrize(("system", "drains"), [("longhorn", False), ("cloudnative-pg", False), ("rook-ceph", True)])
async def test_only_rook_releases_a_single_node(workers: Workers, system: str, drains: bool) -> None:
    workers.start(system, "a")
    assert workers.drain("a") == drains


async def test_rook_releases_one_failure_domain(workers: Workers) -> None:
    workers.start("rook-ceph", a="east", b="east", c="west")
    assert workers.allowed() == {"rook-ceph-osd": 1}
    assert workers.drain("a")
    assert workers.allowed() == {"rook-ceph-osd-zone-west": 0}
    assert workers.drain("b") and not workers.drain("c")


async def test_postgres_releases_one_replica(workers: Workers) -> None:
    workers.start("cloudnative-pg")
    assert workers.allowed() == {"postgres-primary": 0, "postgres": 1}
    assert workers.drain("b") and not workers.drain("c")


@pytest.mark.parametrize("system", STORAGE_SYSTEMS)
async def test_pod_of_a_dead_machine_stays_until_its_node_is_deleted(workers: Workers, system: str) -> None:
    workers.start(system)
    workers.journal.record(JournalEvent.POWER_OFF, "a")
    assert workers.journal.events("pods-killed", "a") and not workers.drain("a")
    workers.storage.delete_node("a")
    assert workers.pods_on("a") == []
    await until(lambda: "a" not in workers.storage.nodes, "the rebuild elsewhere")


@pytest.mark.parametrize(("names", "has_spare_node"), [("abc", False), ("abcd", True)])
async def test_longhorn_does_not_use_an_erased_disk_again(workers: Workers, names: str, has_spare_node: bool) -> None:
    def disk() -> dict:
        return next(workers.operators.longhorn.nodes())["status"]["diskStatus"]["default-disk"]

    workers.start("longhorn", names)
    recorded = disk()["diskUUID"]
    assert workers.drain("a")
    workers.journal.record(JournalEvent.RESET, "a", labels=["EPHEMERAL"])
    workers.time += REACTION
    workers.journal.record(JournalEvent.KUBELET_JOINED, "a")
    workers.storage.set_cordon("a", False)
    assert workers.drain("b")
    await workers.recover("b")  # so the time for the rebuild on a has passed too
    assert (workers.storage.nodes["a"].healthy_since is not None) == has_spare_node
    assert disk()["diskUUID"] == recorded and disk()["conditions"][0]["reason"] == "DiskFilesystemChanged"
    workers.add_disk_again("a")
    await workers.recover("a")
    assert disk()["diskUUID"] != recorded and disk()["conditions"] == [{"type": "Ready", "status": "True"}]


async def test_volume_stays_degraded_however_long_an_erased_node_takes_to_return(workers: Workers) -> None:
    workers.start("longhorn", "abcd")
    workers.journal.record(JournalEvent.RESET, "a", labels=["EPHEMERAL", "ETCD"])
    workers.journal.record(JournalEvent.RESET, "b", labels=["EPHEMERAL", "STATE"])
    await until(lambda: "b" not in workers.storage.nodes, "the rebuild elsewhere")
    assert workers.storage.nodes["a"].healthy_since is None


async def test_longhorn_counts_a_stopped_replica_on_an_erased_disk(workers: Workers) -> None:
    workers.start("longhorn")
    workers.storage.set_detached_replica("a", True)
    assert not workers.drain("a")
    workers.storage.set_detached_replica("b", True)
    assert workers.drain("a")
    workers.journal.record(JournalEvent.RESET, "a", labels=["EPHEMERAL", "STATE"])
    workers.add_disk_again("a")
    await workers.recover("a")
    assert workers.drain("b") and workers.journal.events("violation") == []
    longhorn = workers.operators.longhorn
    disks = {node["status"]["diskStatus"]["default-disk"]["diskUUID"] for node in longhorn.nodes()}
    stopped = [each["spec"] for each in longhorn.replicas() if each["status"]["currentState"] == "stopped"]
    assert {spec["nodeID"]: spec["diskID"] in disks for spec in stopped if spec["healthyAt"]} == {"a": False, "b": True}
    workers.journal.record(JournalEvent.RESET, "b", labels=[])
    assert [entry["invariant"] for entry in workers.journal.events("violation")] == [LAST_REPLICA]


@pytest.mark.parametrize(("limit", "updated"), [(1, 0), (2, 2), ("10%", 0), ("50%", 2)])
def test_dead_node_counts_against_max_unavailable(limit: int | str, updated: int) -> None:
    rollout, alive = DaemonSetRollout(), {"a": True, "b": True, "c": False}

    def advance(generation: int, step: int) -> int:
        spec = {"template": generation, "updateStrategy": {"rollingUpdate": {"maxUnavailable": limit}}}
        daemon_set = {"metadata": {"generation": generation}, "spec": spec}
        return rollout.advance(daemon_set, alive, step * POD_REPLACEMENT)["updatedNumberScheduled"]

    assert [advance(1, 0), advance(2, 10), advance(2, 20)] == [3, 0, updated]
    del alive["c"]
    assert advance(2, 30) == 2


@pytest.mark.parametrize("is_planned", [True, False])
async def test_only_a_planned_shutdown_may_stop_every_replica(workers: Workers, is_planned: bool) -> None:
    workers.start("longhorn")
    for name in "abc":
        if is_planned:
            workers.journal.record(JournalEvent.PLANNED_SHUTDOWN, name)
        workers.journal.record(JournalEvent.POWER_OFF, name)
    assert [entry["invariant"] for entry in workers.journal.violations()] == ([] if is_planned else [LAST_REPLICA])


@pytest.mark.parametrize("deletes_volumes", [True, False])
async def test_longhorn_disk_on_a_user_volume_is_erased_only_with_its_vm(workers: Workers, deletes_volumes) -> None:
    workers.settings.documents.append({"kind": "UserVolumeConfig", "name": "longhorn"})
    workers.start("longhorn")
    workers.storage.layout = lambda: StorageLayout(frozenset(["longhorn"]), deletes_volumes=deletes_volumes)
    workers.journal.record(JournalEvent.RESET, "a", labels=["EPHEMERAL", "STATE"])
    workers.journal.record(JournalEvent.DELETED, "b")
    assert [workers.storage.longhorn_disks[name].is_erased for name in "ab"] == [False, deletes_volumes]
