"""A drain keeps the last ready pod of a workload until a replacement is ready."""

import pytest

from talos_stacks.clients.kubernetes import DrainError, drain
from talos_stacks.clients.kubernetes.drain import NO_GUARD, DrainGuard, NoNodeError, ReplacementError
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.placement import PlacementChange
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import HttpError

SHOP = Reference("Deployment", "default", "shop", "apps")
GUARD = DrainGuard({SHOP: 2}, ["w2"])
POOL = {"pool": "web"}


def gather_on_w1(memory, kind="Deployment", replicas=2, **pod_spec):
    """Add a workload whose pods are all on w1, and take ten seconds to start elsewhere."""
    memory.kubernetes.cordon("w2")
    shop = memory.workloads.add("shop", kind, replicas, one_per_node=False, **pod_spec)
    memory.kubernetes.uncordon("w2")
    assert memory.workloads.ready_on(shop) == ["w1"] * replicas
    memory.workloads.start_seconds = 10
    return shop


async def start_drain(memory, timeout=300, guard=NO_GUARD):
    memory.kubernetes.cordon("w1")
    async with memory.client_pool() as client_pool:
        api = await ready_api(client_pool, memory.control_planes, memory["w1"].ref, memory.wait_options())
        await drain(api, "w1", timeout=timeout, report=memory.report, guard=guard)


async def drain_w1(memory, shop, timeout=300):
    """Return the lowest number of ready pods after an eviction, and the seconds that the drain took."""
    counts, start = [], memory.clock.now
    memory.after("evict", lambda: counts.append(len(memory.workloads.ready_on(shop))), times=ALWAYS)
    await start_drain(memory, timeout)
    assert "w1" not in memory.workloads.ready_on(shop)
    return min(counts), memory.clock.now - start


@pytest.mark.parametrize(("kind", "replicas"), [("Deployment", 2), ("Deployment", 5), ("StatefulSet", 2)])
async def test_workload_on_one_node_always_has_a_ready_pod(memory, kind, replicas):
    lowest, seconds = await drain_w1(memory, gather_on_w1(memory, kind, replicas))
    assert lowest >= 1
    assert 10 <= seconds < 15
    assert memory.warnings == []
    assert any(f"it stays until {kind} default/shop has another ready pod" in line for line in memory.lines)


async def test_pod_with_the_highest_ordinal_goes_last(memory):
    shop = gather_on_w1(memory, "StatefulSet", 11)
    await drain_w1(memory, shop)
    assert [change for change in memory.changes if change.startswith("evict shop")][-1] == "evict shop-11"


async def test_workload_with_a_ready_pod_elsewhere_is_not_delayed_or_listed(memory):
    shop = memory.workloads.add("shop", replicas=4, one_per_node=False)
    memory.workloads.start_seconds = 10
    assert await drain_w1(memory, shop) == (2, pytest.approx(1))
    assert len(memory.requests("list pods")) == 2


async def test_single_replica_is_not_delayed(memory):
    assert await drain_w1(memory, gather_on_w1(memory, replicas=1)) == (0, pytest.approx(1))
    assert memory.warnings == []


async def test_repair_only_warns_about_a_replacement_that_fits_nowhere(memory):
    shop = gather_on_w1(memory)
    memory.kubernetes.cordon("w2")
    _, seconds = await drain_w1(memory, shop)
    assert seconds < 5
    (warning,) = memory.warnings
    assert "no longer sparing the last ready pod of Deployment default/shop" in warning
    assert "is not scheduled: Unschedulable" in warning


def guard_of(replicas, **change):
    return DrainGuard({SHOP: replicas}, change=PlacementChange(cordon="ours", **change))


def selecting(memory, replicas, w2=None):
    """Add a workload that selects a label, which only w1 has by default."""
    memory.workloads.label("w1", **POOL)
    memory.workloads.label("w2", **w2 or {})
    return gather_on_w1(memory, replicas=replicas, nodeSelector=POOL)


async def assert_stops(memory, shop, guard):
    with pytest.raises(NoNodeError, match="last ready pod of Deployment default/shop"):
        await start_drain(memory, 30, guard)
    assert memory.workloads.ready_on(shop) == ["w1"]


async def assert_evicts_at_once(memory, shop, guard):
    start = memory.clock.now
    await start_drain(memory, 30, guard)
    assert "w1" not in memory.workloads.ready_on(shop)
    assert memory.clock.now - start < 5


@pytest.mark.parametrize("replicas", [1, 2])
async def test_last_pod_stays_if_the_change_has_taken_its_label_from_the_other_nodes(memory, replicas):
    await assert_stops(memory, selecting(memory, replicas, {"pool": "wbe"}), guard_of(replicas, labels={"pool"}))


@pytest.mark.parametrize("replicas", [1, 2])
async def test_last_pod_stays_if_the_other_node_is_cordoned(memory, replicas):
    shop = gather_on_w1(memory, replicas=replicas)
    memory.kubernetes.cordon("w2")
    await assert_stops(memory, shop, guard_of(replicas))


@pytest.mark.parametrize("has_node", [False, True])
async def test_single_replica_looks_for_its_node_beyond_the_first_page(memory, has_node):
    shop = selecting(memory, 1)
    for number in range(3, 30):
        memory.add(f"w{number}", "worker")
    memory.workloads.label("w29", **POOL if has_node else {})
    await (assert_evicts_at_once if has_node else assert_stops)(memory, shop, guard_of(1, labels={"pool"}))


async def test_last_pod_stays_if_the_other_node_is_full_and_also_in_a_repeated_drain(memory):
    shop = gather_on_w1(memory)
    memory.workloads.capacity = 0
    await assert_stops(memory, shop, guard_of(2))
    await assert_stops(memory, shop, guard_of(2))


async def test_drain_continues_once_the_replacement_gets_room(memory):
    shop = gather_on_w1(memory)
    memory.workloads.capacity = 0
    memory.clock.later(10, lambda: setattr(memory.workloads, "capacity", 10))
    await start_drain(memory, 30, guard_of(2))
    assert memory.workloads.ready_on(shop) == ["w2"]


async def test_pod_without_a_node_stays_while_the_nodes_cannot_be_read(memory):
    shop = gather_on_w1(memory)
    memory.workloads.capacity = 0
    memory.clock.later(10, lambda: memory.fail("list nodes", HttpError(503)))
    with pytest.raises(DrainError):
        await start_drain(memory, 30, guard_of(2))
    assert memory.workloads.ready_on(shop) == ["w1"]


@pytest.mark.parametrize("replicas", [1, 2])
async def test_last_pod_stays_if_its_only_node_retires(memory, replicas):
    await assert_stops(memory, selecting(memory, replicas), guard_of(replicas, is_final=True))


@pytest.mark.parametrize("is_corrected", [False, True])
async def test_last_pod_that_its_own_node_would_reject_stays_unless_the_change_corrects_that(memory, is_corrected):
    shop = selecting(memory, 2)
    memory.workloads.label("w1")
    check = assert_evicts_at_once if is_corrected else assert_stops
    await check(memory, shop, guard_of(2, labels={"pool"} if is_corrected else ()))


@pytest.mark.parametrize("replicas", [1, 2])
async def test_pod_that_only_its_own_node_suits_is_evicted(memory, replicas):
    await assert_evicts_at_once(memory, selecting(memory, replicas), guard_of(replicas, labels={"other"}))


@pytest.mark.parametrize("is_changed", [False, True])
async def test_taint_of_the_other_node_binds_a_pod_unless_the_change_brings_it(memory, is_changed):
    shop = gather_on_w1(memory)
    memory.workloads.capacity = 0
    memory.kubernetes.nodes["w2"]["spec"]["taints"] = [{"key": "reserved", "effect": "NoSchedule"}]
    check = assert_stops if is_changed else assert_evicts_at_once
    await check(memory, shop, guard_of(2, taints={"reserved"} if is_changed else ()))


@pytest.mark.parametrize("is_changed", [False, True])
async def test_node_affinity_binds_a_pod_unless_the_change_touches_its_label(memory, is_changed):
    term = {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["web"]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    memory.workloads.label("w1", **POOL)
    shop = gather_on_w1(memory, affinity={"nodeAffinity": required})
    memory.workloads.capacity = 0
    check = assert_stops if is_changed else assert_evicts_at_once
    await check(memory, shop, guard_of(2, labels={"pool"} if is_changed else ()))


def in_zone(memory):
    volume = memory.workloads.add_local_volume("w1")
    term = {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]}
    spec = {"csi": {}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    memory.kubernetes.objects["persistentvolumes"]["data-w1"]["spec"] = spec
    memory.workloads.label("w1", zone="a")
    return {"volumes": [volume]}


BONDS = {
    "name": lambda _: {"nodeSelector": {"kubernetes.io/hostname": "w1"}},
    "local volume": lambda memory: {"volumes": [memory.workloads.add_local_volume("w1")]},
    "volume in a zone": in_zone,
    "device": lambda _: {"containers": [{"name": "app", "resources": {"limits": {"example.net/gpu": "1"}}}]},
    "resource claim": lambda _: {"resourceClaims": [{"name": "gpu"}]},
    "other pod": lambda _: {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{}]}}},
}


@pytest.mark.parametrize("bond", BONDS)
async def test_pod_that_is_bound_to_the_node_is_evicted(memory, bond):
    shop = gather_on_w1(memory, **BONDS[bond](memory))
    memory.workloads.capacity = 0
    await assert_evicts_at_once(memory, shop, guard_of(2))


@pytest.mark.parametrize("other", ["absent", "not ready", "in the batch"])
@pytest.mark.parametrize("replicas", [1, 2])
async def test_pod_of_the_only_working_worker_is_evicted(memory, other, replicas):
    shop = gather_on_w1(memory, replicas=replicas)
    memory.kubernetes.cordon("w2", *["ours"] if other == "in the batch" else [])
    if other == "absent":
        del memory.kubernetes.nodes["w2"]
    elif other == "not ready":
        memory.kubernetes.set_ready("w2", "Unknown")
    await assert_evicts_at_once(memory, shop, guard_of(replicas))


async def test_pod_that_never_had_a_node_says_nothing_about_the_replacement_of_the_ready_one(memory):
    shop = gather_on_w1(memory, replicas=1)
    memory.workloads.capacity = 0
    memory.workloads.update(shop, replicas=2)
    await assert_evicts_at_once(memory, shop, guard_of(1))


@pytest.mark.parametrize(("timeout", "delay"), [(300, 120), (30, 30)])
async def test_replacement_that_never_starts_delays_the_drain_but_does_not_fail_it(memory, timeout, delay):
    shop = gather_on_w1(memory)
    memory.workloads.broken["w2"] = "no sandbox"
    _, seconds = await drain_w1(memory, shop, timeout)
    assert delay <= seconds < delay + 5
    assert "is Pending" in memory.warnings[0]


@pytest.mark.parametrize("has_events", [True, False])
async def test_last_pod_stays_if_its_replacement_gets_no_sandbox_on_a_changed_node(memory, has_events):
    shop = gather_on_w1(memory)
    memory.workloads.broken["w2"] = "no sandbox"
    if not has_events:
        memory.fail("list events", HttpError(503))
    with pytest.raises(ReplacementError):
        await start_drain(memory, 30, GUARD)
    assert memory.workloads.ready_on(shop) == ["w1"]


async def test_last_pod_stays_if_its_replacement_crashes_on_a_changed_node(memory):
    shop = gather_on_w1(memory)
    memory.workloads.crashes = lambda pod, _: pod["spec"]["nodeName"] == "w2"
    with pytest.raises(ReplacementError):
        await start_drain(memory, 30, GUARD)
    assert memory.workloads.ready_on(shop) == ["w1"]


@pytest.mark.parametrize("start_seconds", [10, 100])
async def test_drain_does_not_stop_for_a_replacement_that_gets_its_sandbox_late(memory, start_seconds):
    shop = gather_on_w1(memory)
    memory.workloads.start_seconds = start_seconds
    memory.workloads.broken["w2"] = "no sandbox"
    memory.clock.later(5, memory.workloads.broken.clear)
    await start_drain(memory, 30, GUARD)
    assert "w1" not in memory.workloads.ready_on(shop)


@pytest.mark.parametrize(("name", "changed"), [("other", "w2"), ("shop", "cp1")])
async def test_drain_stops_only_for_a_checked_workload_on_a_changed_node(memory, name, changed):
    shop = gather_on_w1(memory)
    memory.workloads.broken["w2"] = "no sandbox"
    await start_drain(memory, 30, DrainGuard({Reference("Deployment", "default", name, "apps"): 2}, [changed]))
    assert memory.workloads.ready_on(shop) == []


async def test_pod_stays_while_the_other_pods_cannot_be_read(memory):
    shop = gather_on_w1(memory)
    memory.fail("get deployments/shop", HttpError(503), times=3)
    assert (await drain_w1(memory, shop))[0] == 1


async def test_pod_stays_if_the_first_eviction_fails(memory):
    shop = gather_on_w1(memory)
    memory.fail("evict shop-*", HttpError(503), times=2)
    assert (await drain_w1(memory, shop))[0] == 1


async def test_budget_that_allows_no_eviction_still_ends_the_drain_at_its_timeout(memory):
    shop = gather_on_w1(memory)
    memory.kubernetes.protected = {pod["metadata"]["name"] for pod in memory.workloads.pods_of(shop)}
    with pytest.raises(DrainError, match=r"after 30 s: .*disruption budget"):
        await drain_w1(memory, shop, 30)
    assert memory.warnings == []


async def test_drain_times_out_if_kubernetes_fails_while_a_pod_stays(memory):
    shop = gather_on_w1(memory)
    memory.clock.later(5, lambda: memory.fail("list pods", HttpError(503)))
    with pytest.raises(DrainError, match="cannot list pods"):
        await drain_w1(memory, shop, 30)


@pytest.mark.parametrize("start_seconds", [0, 10])
async def test_replacement_that_tolerates_the_cordon_and_returns_to_the_node_counts(memory, start_seconds):
    memory.workloads.label("w1", pool="web")
    placement = {"nodeSelector": {"pool": "web"}, "tolerations": [{"operator": "Exists"}]}
    memory.workloads.add("shop", one_per_node=False, **placement)
    memory.workloads.start_seconds, start = start_seconds, memory.clock.now
    await start_drain(memory)
    assert memory.clock.now - start < start_seconds + 5
    assert len(memory.requests("evict shop-*")) == 2
    assert memory.warnings == []


async def test_failed_pod_on_another_node_is_no_reason_to_wait(memory):
    shop = gather_on_w1(memory)
    metadata = memory.workloads.pods_of(shop)[0]["metadata"] | {"name": "dead", "uid": "dead"}
    dead = {"metadata": metadata, "spec": {"nodeName": "w2"}, "status": {"phase": "Failed"}}
    listed = memory.workloads.pods_of
    memory.workloads.pods_of = lambda controller: [pod for pod in listed(controller) if pod is not dead]
    memory.kubernetes.add("pods", dead)
    memory.kubernetes.cordon("w2")
    assert (await drain_w1(memory, shop))[1] < 5


async def test_one_replacement_that_can_be_scheduled_is_awaited(memory):
    shop = gather_on_w1(memory, replicas=3)
    memory.workloads.capacity = 1
    assert (await drain_w1(memory, shop))[0] == 1
    assert memory.warnings == []


async def test_replacement_that_does_not_exist_yet_is_awaited(memory):
    shop = gather_on_w1(memory)
    memory.workloads.is_manager_running = False
    memory.clock.later(5, lambda: setattr(memory.workloads, "is_manager_running", True))
    assert (await drain_w1(memory, shop))[0] == 1


async def test_pods_of_an_operator_are_left_to_it(memory):
    assert (await drain_w1(memory, gather_on_w1(memory, "Database")))[1] < 5


async def test_pods_that_are_not_ready_are_not_spared(memory):
    shop = gather_on_w1(memory)
    memory.workloads.broken["w1"] = "no sandbox"
    assert (await drain_w1(memory, shop))[1] < 5
    assert not memory.requests("get deployments/shop")


async def test_pods_of_a_deleted_controller_are_not_spared(memory):
    shop = gather_on_w1(memory)
    memory.fail("get deployments/shop", HttpError(404))
    assert (await drain_w1(memory, shop))[1] < 5


async def test_only_replica_that_has_another_node_costs_no_query_of_its_workload(memory):
    await assert_evicts_at_once(memory, gather_on_w1(memory, replicas=1), guard_of(1))
    assert not memory.requests("get deployments/shop")


async def test_spared_pod_that_stops_being_ready_is_evicted_at_once(memory):
    shop = gather_on_w1(memory)
    memory.clock.later(1.5, lambda: memory.workloads.broken.update(w1="no sandbox"))
    assert (await drain_w1(memory, shop))[1] < 5


async def test_pod_whose_template_names_the_node_is_evicted(memory):
    shop = gather_on_w1(memory, replicas=1, nodeName="w1")
    memory.kubernetes.cordon("w2")
    await assert_evicts_at_once(memory, shop, guard_of(1))
