"""What a team does to its workload during a rollout: scaling and rolling updates."""

import pytest

from talos_stacks.clients.kubernetes import nodes
from talos_stacks.clients.kubernetes.controllers import Controller
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.workload.baseline import Loss, _max_unavailable, read_baselines
from talos_stacks.lifecycle.workload.shortfalls import NO_NODE, ChangedNode, ReadyPods, ShortfallSearch
from tests.lifecycle.workload.workloads import POOL, evict

KINDS = ["Deployment", "StatefulSet", "DaemonSet"]
WORKERS = ["w1", "w2", "w3", "w4"]
NEW = {"containers": [{"name": "app", "image": "app:2"}]}


class Check:
    """The workload check of one node, a poll at a time."""

    def __init__(self, memory, client_pool, api):
        self._memory, self._client_pool, self._api = memory, client_pool, api
        self._name, self.baselines = "", []

    async def begin(self, name="w1"):
        self._name = name
        self.baselines = await read_baselines(self._api, await self._node(), (), Loss.NOTHING)

    async def come_back(self, name="w1"):
        await self.begin(name)
        assert await self.passes()

    async def passes(self, *, trusts_status=False):
        client = await self._client_pool.client(self._memory[self._name].ref)
        changed = ChangedNode(self._name, self._name, await self._node(), client.containers)
        search = ShortfallSearch(self._api, NO_NODE if trusts_status else changed)
        shortfalls = await search.find(self.baselines)
        self.baselines = search.returned or self.baselines
        return not shortfalls

    async def looks_complete(self):
        """Return whether the quick look at all workloads spares this one a poll."""
        ready = await ReadyPods.read(self._api, self.baselines)
        return all(ready.meets(baseline, self._name) for baseline in self.baselines)

    async def _node(self):
        return next(node for node in await nodes.nodes(self._api) if node.name == self._name)


@pytest.fixture
async def check(memory):
    memory.add("w3", "worker")
    memory.add("w4", "worker")
    for name in WORKERS:
        memory.workloads.label(name, **POOL)
    async with memory.client_pool() as client_pool:
        api = await ready_api(client_pool, memory.control_planes, memory["w1"].ref, memory.wait_options())
        yield Check(memory, client_pool, api)


def add(memory, kind="Deployment", replicas=4, **options):
    """Add a workload with a pod on each worker. Further pods take three minutes to start."""
    shop = memory.workloads.add("shop", kind, replicas, nodeSelector=POOL, **options)
    memory.workloads.start_seconds = 180
    return shop


def let_time_pass(memory, seconds):
    """The controllers in memory act only when they are asked, and see a ready pod one round later."""
    for step in (0, seconds, 0):
        memory.clock.advance(step)
        memory.workloads.reconcile()


def crash_on(memory, *names):
    memory.workloads.crashes = lambda pod, _: pod["spec"]["nodeName"] in names


def crash_new_pods(memory):
    memory.workloads.crashes = lambda pod, _: "containers" in pod["spec"]


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "Database"])
@pytest.mark.parametrize(("counts", "needed"), [([5], 4), ([3], 3), ([1, 4], 4), ([0, 3], 3), ([0, 9], 4)])
async def test_scaled_workload_needs_its_earlier_pods_or_as_many_as_it_wants(memory, check, kind, counts, needed):
    shop = add(memory, kind)
    memory.workloads.start_seconds = 0
    await check.come_back()
    for count in counts:
        memory.workloads.update(shop, replicas=count)
        assert await check.passes()
    crash_on(memory, *WORKERS[needed:])
    assert await check.passes()
    crash_on(memory, "w1")
    assert not await check.passes()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("spec", [NEW, {}])
async def test_update_is_healthy_once_it_has_made_progress(memory, check, kind, spec):
    shop = add(memory, kind)
    await check.come_back("w2")
    memory.workloads.roll(shop, **spec)
    for _ in range(2):
        let_time_pass(memory, 180)
        assert len(memory.workloads.ready_on(shop)) == 3
        assert await check.passes()


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_restart_that_begins_during_the_change_is_healthy_after_its_first_pod(memory, check, kind):
    shop = add(memory, kind)
    await check.begin()
    memory.workloads.roll(shop)
    assert not await check.passes()
    let_time_pass(memory, 180)
    assert len(memory.workloads.ready_on(shop)) == 3
    assert await check.passes()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("limits", "is_paused"), [({}, False), ({}, True), ({"partition": 3}, False)])
async def test_update_whose_new_spec_works_nowhere_is_the_fault_of_its_team(memory, check, kind, limits, is_paused):
    shop = add(memory, kind)
    await check.come_back("w4")
    crash_new_pods(memory)
    memory.workloads.roll(shop, limits, **NEW)
    let_time_pass(memory, 1000)
    memory.workloads.update(shop, paused=is_paused)
    assert memory.workloads.ready_on(shop) == WORKERS[:3]
    assert await check.passes()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("crashing", [["w4"], WORKERS])
async def test_restart_does_not_hide_a_late_crash(memory, check, kind, crashing):
    shop = add(memory, kind)
    await check.come_back("w4")
    crash_on(memory, *crashing)
    memory.workloads.roll(shop, {"maxUnavailable": len(crashing)})
    let_time_pass(memory, 180)
    assert not await check.passes()


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_workload_without_a_ready_pod_is_never_excused(memory, check, kind):
    shop = add(memory, kind)
    await check.come_back()
    crash_on(memory, *WORKERS)
    memory.workloads.roll(shop, {"maxUnavailable": 4}, **NEW)
    for pod in memory.workloads.pods_of(shop):
        del memory.kubernetes.pods[pod["metadata"]["name"]]
    memory.workloads.reconcile()
    memory.workloads.is_manager_running = False
    shop["status"]["updatedReplicas"] = 3  # The last old pod has only just gone.
    assert not await check.passes(trusts_status=True)


@pytest.mark.parametrize("kind", KINDS)
async def test_new_spec_does_not_hide_that_a_pod_has_not_come_back_on_the_changed_node(memory, check, kind):
    shop = add(memory, kind)
    await check.begin("w4")
    memory.workloads.roll(shop, **NEW)
    memory.workloads.reconcile()
    memory.workloads.broken["w4"] = "no sandbox"
    assert not await check.passes()


async def test_ready_pod_clears_the_changed_node_that_gets_all_new_pods(memory, check):
    shop = add(memory, replicas=8, one_per_node=False)
    await check.begin("w4")
    memory.workloads.roll(shop, **NEW)
    assert memory.workloads.ready_on(shop).count("w4") == 1
    assert await check.passes()


@pytest.mark.parametrize("effect", ["none", "label", "not ready"])
async def test_pod_without_a_node_is_excused_only_if_the_old_spec_fits_the_changed_node(memory, check, effect):
    shop = add(memory)
    await check.begin("w4")
    memory.workloads.roll(shop, nodeSelector={"no": "node"})
    if effect == "label":
        memory.workloads.label("w4")
    memory.kubernetes.set_ready("w4", effect != "not ready")
    assert await check.passes() is (effect == "none")


async def test_update_does_not_excuse_an_old_pod_that_is_down(memory, check):
    shop = add(memory, "StatefulSet")
    await check.come_back()
    memory.workloads.roll(shop, {"maxUnavailable": 2, "partition": 3}, **NEW)
    assert await check.passes()
    crash_on(memory, "w1")
    assert not await check.passes()


async def test_update_does_not_excuse_more_pods_than_its_max_unavailable(memory, check):
    shop = add(memory)
    await check.come_back()
    memory.workloads.roll(shop, **NEW)
    assert await check.passes()
    evict(memory)
    assert not await check.passes()


@pytest.mark.parametrize("fault", ["crash", "no sandbox"])
async def test_update_that_works_elsewhere_does_not_excuse_the_pod_at_which_it_stops(memory, check, fault):
    shop = add(memory)
    await check.come_back()
    memory.workloads.roll(shop, **NEW)
    let_time_pass(memory, 180)
    if fault == "crash":
        crash_on(memory, "w3")
    else:
        memory.workloads.broken["w3"] = fault
        let_time_pass(memory, 600)
    assert not await check.passes()


@pytest.mark.parametrize("hold", ["paused", "partition", "OnDelete"])
async def test_update_that_stands_still_on_purpose_excuses_no_evicted_pod(memory, check, hold):
    shop = add(memory, "StatefulSet" if hold != "paused" else "Deployment")
    memory.workloads.roll(shop, {"partition": 2}, **NEW)
    for _ in range(2):
        let_time_pass(memory, 180)
    await check.come_back("w4")
    if hold == "paused":
        shop["spec"] |= {"paused": True, "strategy": {"type": "RollingUpdate"}}
    elif hold == "OnDelete":
        shop["spec"]["updateStrategy"] = {"type": hold}
    evict(memory, "w4")
    assert not await check.passes()


async def test_update_that_a_partition_holds_back_excuses_no_deleted_pod(memory, check):
    shop = add(memory, "StatefulSet")
    await check.come_back()
    memory.workloads.roll(shop, {"partition": 4}, **NEW)
    assert await check.passes()
    memory.workloads.is_manager_running = False
    evict(memory)
    assert not await check.passes()


async def test_update_does_not_excuse_an_old_pod_that_is_only_reported_as_ready(memory, check):
    shop = add(memory)
    await check.come_back()
    memory.workloads.roll(shop, **NEW)
    memory.workloads.silent.add("w1")
    memory.workloads.broken["w1"] = "no runtime"
    assert not await check.passes()


async def test_update_does_not_excuse_a_daemon_set_that_has_not_come_back_to_the_changed_node(memory, check):
    shop = add(memory, "DaemonSet")
    await check.begin("w4")
    memory.workloads.roll(shop, **NEW)
    memory.workloads.reconcile()
    memory.workloads.is_manager_running = False
    del memory.kubernetes.pods[memory.workloads.pods_of(shop)[-1]["metadata"]["name"]]
    assert not await check.passes()


@pytest.mark.parametrize(("phase", "node"), [("Running", "w1"), ("Failed", "w4")])
async def test_old_pod_that_is_being_deleted_or_has_ended_does_not_count_against_an_update(memory, check, phase, node):
    shop = add(memory)
    await check.begin("w4")
    memory.workloads.roll(shop, nodeSelector={"no": "node"})
    memory.workloads.reconcile()
    memory.workloads.is_manager_running = False
    memory.workloads.silent.add(node)
    old = memory.workloads.pods_of(shop)[0]
    metadata = old["metadata"] | {"name": "old", "deletionTimestamp": "now" if phase == "Running" else None}
    memory.kubernetes.add("pods", {"metadata": metadata, "spec": {"nodeName": node}, "status": {"phase": phase}})
    assert await check.passes()


async def test_min_ready_seconds_of_a_new_pod_do_not_count_as_a_slow_start(memory, check):
    shop = add(memory)
    await check.come_back()
    memory.workloads.roll(shop)
    let_time_pass(memory, 180)
    memory.workloads.is_manager_running = False
    shop["spec"]["minReadySeconds"] = 620
    let_time_pass(memory, 700)
    assert await check.passes()


async def test_newest_revision_is_the_own_one_with_the_highest_number(memory, check):
    shop = add(memory)
    await check.come_back()
    memory.workloads.roll(shop, **NEW)
    old, new = memory.kubernetes.objects["replicasets"].values()
    annotations = {"deployment.kubernetes.io/revision": "9"}
    orphan = old | {"metadata": old["metadata"] | {"name": "a-b", "annotations": annotations, "ownerReferences": []}}
    memory.kubernetes.objects["replicasets"] = {item["metadata"]["name"]: item for item in (new, old, orphan)}
    assert await check.passes()


async def test_finished_update_costs_no_request(memory, check):
    memory.workloads.roll(add(memory), **NEW)
    for _ in WORKERS:
        let_time_pass(memory, 180)
    await check.come_back()
    assert not memory.requests("list replicasets")


@pytest.mark.parametrize("kind", [*KINDS, "Database"])
async def test_quick_look_notices_one_crashing_pod(memory, check, kind):
    add(memory, kind)
    await check.come_back()
    assert await check.looks_complete()
    crash_on(memory, "w1")
    assert not await check.looks_complete()


@pytest.mark.parametrize(("spec", "needed"), [(NEW, 4), ({"nodeSelector": {"no": "node"}}, 3)])
async def test_pod_that_an_update_is_starting_before_the_change_has_to_be_ready_too(memory, check, spec, needed):
    memory.workloads.roll(add(memory), **spec)
    await check.begin()
    assert [baseline.ready for baseline in check.baselines] == [needed]


async def test_pod_of_an_update_that_was_stuck_before_the_change_does_not_have_to_come_back(memory, check):
    crash_new_pods(memory)
    memory.workloads.roll(add(memory), **NEW)
    await check.begin()
    assert [baseline.ready for baseline in check.baselines] == [3]


@pytest.mark.parametrize(
    ("kind", "limits", "allowed"),
    [
        ("Deployment", {"maxUnavailable": "25%", "maxSurge": "25%"}, 1),
        ("Deployment", {"maxUnavailable": "10%", "maxSurge": "25%"}, 0),
        ("Deployment", {"maxUnavailable": "10%", "maxSurge": 0}, 1),
        ("Deployment", {"maxUnavailable": 3, "maxSurge": 0}, 3),
        ("StatefulSet", {"partition": 0}, 1),
        ("DaemonSet", {"maxUnavailable": "25%", "maxSurge": 0}, 2),
        ("DaemonSet", {"maxUnavailable": 0, "maxSurge": 1}, 0),
    ],
)
def test_max_unavailable_of_six_pods_is_rounded_as_by_their_controller(kind, limits, allowed):
    spec = {"replicas": 6, "strategy" if kind == "Deployment" else "updateStrategy": {"rollingUpdate": limits}}
    found = {"kind": kind, "metadata": {}, "spec": spec, "status": {"desiredNumberScheduled": 6}}
    assert _max_unavailable(Controller.of(found)) == allowed
