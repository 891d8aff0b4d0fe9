"""A drained Node leaves the cloud's load balancers before it goes down, and returns to them with the uncordon."""

import asyncio

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
from talos_stacks.lifecycle.node.load_balancers import EXCLUDED
from talos_stacks.lifecycle.node.spec import NodeTask
from talos_stacks.lifecycle.node.task_inputs import task_fields
from tests.components.rollout.support import lab_topology
from tests.lifecycle.node.hooks import NEEDS_REBOOT, begin_apply, deploy
from tests.lifecycle.node.outages import every_operation, leftovers, outage_of, refusal, run
from tests.memory_cluster.errors import HttpError, LostConnectionError, RpcError

DELAY = 30
PLAIN_DRAIN = 1  # seconds
TAKES_DOWN = ("Reboot", "Shutdown", "Upgrade", "Reset")


@pytest.fixture
def cloud(memory):
    return add_cloud(memory)


def add_cloud(memory):
    """Give each Node a provider ID, and the control planes the label that Talos sets. Add a load balancer."""
    for name, machine in memory.machines.items():
        memory.kubernetes.patch_node(name, {"spec": {"providerID": f"openstack:///{name}"}})
        if machine.is_control_plane:
            set_label(memory, name, "")
    memory.kubernetes.add("services", service("ingress", "LoadBalancer"))
    return memory


def service(name, kind):
    return {"metadata": {"name": name, "namespace": "default"}, "spec": {"type": kind}}


def set_label(memory, name, value):
    memory.kubernetes.patch_node(name, {"metadata": {"labels": {EXCLUDED: value}}})


def label_of(memory, name="w1"):
    return memory.kubernetes.nodes[name]["metadata"].get("labels", {}).get(EXCLUDED)


async def drain(memory, name="w1", **fields):
    """Return the seconds that a drain takes beyond the usual. The Node stays as a kill after the drain leaves it."""
    start = memory.clock.now
    async with outage_of(memory, name, **fields) as outage:
        await outage.node.drain()
    return round(memory.clock.now - start - PLAIN_DRAIN)


async def clean_up(memory, occasion=Occasion.AFTER_UPDATE):
    addresses = [machine.address for machine in memory.machines.values()]
    assert await remove_leftover_cordons(addresses, memory.control_planes, memory.credentials, memory.report, occasion)


@every_operation
async def test_node_is_out_of_the_load_balancers_for_the_delay_before_it_goes_down(cloud, operation):
    name = "cp1" if operation == "rejoin" else "w1"
    set_label(cloud, name, None)
    cloud.kubernetes.add_pod("web", name)
    at_eviction, moments = [], []

    def note():
        moments.append((cloud.clock.now, label_of(cloud, name)))

    cloud.before("evict web", lambda: at_eviction.append(label_of(cloud, name)))
    for call in TAKES_DOWN:
        cloud.before(f"{call} {name}", note)
    await run(cloud, operation, name)
    if operation == "power cut":
        note()
    seconds, label = moments[0]
    assert at_eviction == [None]
    assert label.startswith("talos-stacks-")
    assert DELAY <= seconds < DELAY + 5
    await clean_up(cloud)
    assert name not in cloud.kubernetes.nodes or label_of(cloud, name) is None


@pytest.mark.parametrize("operation", ["upgrade", "wipe"])
async def test_label_goes_with_the_uncordon(cloud, operation):
    await run(cloud, operation, "w1")
    assert cloud.requests("uncordon w1")[-1]["metadata"]["labels"] == {EXCLUDED: None}
    assert label_of(cloud) is None


@pytest.mark.parametrize("hook", ["after_update", "on_error"])
async def test_label_stays_after_a_config_reboot_until_the_gates_have_ended(empty_memory, monkeypatch, hook):
    memory = add_cloud(deploy(empty_memory, monkeypatch))
    set_label(memory, "cp1", None)
    finish = await begin_apply(memory, "w1", NEEDS_REBOOT)
    assert label_of(memory)
    await finish(hook)
    assert (label_of(memory), leftovers(memory, "w1")) == (None, [])


@pytest.mark.parametrize("operation", ["reboot", "removal"])
async def test_failure_after_the_drain_removes_the_label(cloud, operation):
    for call in TAKES_DOWN:
        cloud.fail(f"{call} w1", RpcError(Code.PERMISSION_DENIED, "not allowed"))
    assert "not allowed" in await refusal(cloud, operation, "w1")
    assert cloud.clock.now >= DELAY
    assert (label_of(cloud), cloud.kubernetes.cordoned) == (None, [])


@pytest.mark.parametrize("occasion", Occasion)
@pytest.mark.parametrize("user", ["does nothing", "uncordons", "cordons again"])
async def test_label_of_a_killed_run_is_removed(cloud, occasion, user):
    await drain(cloud)
    if user != "does nothing":
        cloud.kubernetes.uncordon("w1")
    if user == "cordons again":
        cloud.kubernetes.cordon("w1")
    assert label_of(cloud)
    await clean_up(cloud, occasion)
    assert label_of(cloud) is None
    assert leftovers(cloud, "w1") == (["unschedulable"] if user == "cordons again" else [])


async def test_repetition_waits_for_the_rest_of_the_delay(cloud):
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(drain(cloud), 10)
    assert DELAY - 12 <= await drain(cloud) <= DELAY - 8
    assert await drain(cloud) <= 0


async def test_clock_of_another_computer_cannot_lengthen_the_delay(cloud):
    set_label(cloud, "w1", "talos-stacks-99999999999")
    assert await drain(cloud) == DELAY


async def test_lost_response_still_leads_to_the_delay(cloud):
    cloud.fail("annotate w1", LostConnectionError(), times=1, takes_effect=True)
    assert DELAY <= await drain(cloud) <= DELAY + 1


@pytest.mark.parametrize("has_managed_fields", [True, False])
async def test_node_that_the_user_has_cordoned_leaves_and_returns_but_stays_cordoned(cloud, has_managed_fields):
    cloud.kubernetes.cordon("w1")
    if not has_managed_fields:
        del cloud.kubernetes.nodes["w1"]["metadata"]["managedFields"]
    assert await drain(cloud) == DELAY
    await clean_up(cloud)
    assert (label_of(cloud), leftovers(cloud, "w1")) == (None, ["unschedulable"])


async def test_pods_that_return_during_the_delay_are_evicted_again(cloud):
    def uncordon():
        cloud.kubernetes.uncordon("w1")
        cloud.kubernetes.add_pod("web", "w1")

    cloud.clock.later(10, uncordon)
    await drain(cloud)
    assert "web" not in cloud.kubernetes.pods


@pytest.mark.parametrize("value", ["", "true", "false"])
@pytest.mark.parametrize("moment", ["before", "during the evictions", "afterward"])
async def test_label_of_the_user_or_talos_stays(cloud, value, moment):
    cloud.kubernetes.add_pod("web", "w1")
    if moment == "before":
        set_label(cloud, "w1", value)
    elif moment == "during the evictions":
        cloud.before("evict web", lambda: set_label(cloud, "w1", value))
    await drain(cloud)
    if moment == "afterward":
        set_label(cloud, "w1", value)
    await clean_up(cloud)
    assert (label_of(cloud), leftovers(cloud, "w1")) == (value, [])


_REASONS_TO_STAY = {
    "no provider ID": lambda kubernetes: kubernetes.patch_node("w1", {"spec": {"providerID": None}}),
    "no load balancer": lambda kubernetes: kubernetes.add("services", service("ingress", "NodePort")),
    "other Node is not ready": lambda kubernetes: kubernetes.set_ready("w2", False),
    "other Node is cordoned": lambda kubernetes: kubernetes.cordon("w2", CORDON),
    "other Node is excluded": lambda kubernetes: kubernetes.patch_node("w2", {"metadata": {"labels": {EXCLUDED: ""}}}),
    "other Node is scaled down": lambda kubernetes: kubernetes.patch_node(
        "w2", {"spec": {"taints": [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]}}
    ),
}


@pytest.mark.parametrize("reason", _REASONS_TO_STAY)
async def test_node_gets_no_label_and_no_delay_if_that_cannot_help(cloud, reason):
    _REASONS_TO_STAY[reason](cloud.kubernetes)
    assert (await drain(cloud), label_of(cloud)) == (0, None)


async def test_batch_never_empties_the_load_balancers(cloud):
    await asyncio.gather(drain(cloud, "w1"), drain(cloud, "w2"))
    assert None in (label_of(cloud, "w1"), label_of(cloud, "w2"))


async def test_batch_shares_the_delay(cloud):
    set_label(cloud, "cp1", None)
    assert await asyncio.gather(drain(cloud, "w1"), drain(cloud, "w2")) == [DELAY, DELAY]
    assert cloud.clock.now < DELAY + 5


async def test_load_balancer_on_a_later_page_counts(cloud):
    cloud.kubernetes.objects["services"].clear()
    cloud.kubernetes.add("services", *(service(f"s{number}", "ClusterIP") for number in range(120)))
    cloud.kubernetes.add("services", service("last", "LoadBalancer"))
    assert await drain(cloud) == DELAY


@pytest.mark.parametrize("fields", [{"drain_timeout": 0}, {"drain_timeout": 1, "go_on_undrained": True}])
async def test_node_that_goes_down_with_pods_leaves_too(cloud, fields):
    cloud.kubernetes.add_pod("web", "w1")
    cloud.kubernetes.protected.add("web")
    assert await drain(cloud, **fields) >= DELAY - PLAIN_DRAIN
    assert label_of(cloud)


async def test_rejected_label_is_a_warning(cloud):
    cloud.fail("annotate w1", HttpError(403))
    assert await drain(cloud) == 0
    assert "stays in the cloud's load balancers" in cloud.warnings[0]


@pytest.mark.parametrize("seconds", [0, 5])
async def test_stack_file_sets_the_delay(cloud, seconds):
    topology = lab_topology(rollout={"drain": {"loadBalancerDelay": seconds}})
    stored = NodeTask(**task_fields(topology, topology.nodes[0], ())).properties()
    assert await drain(cloud, load_balancer_delay=NodeTask.of(stored).load_balancer_delay) == seconds
    assert bool(label_of(cloud)) is bool(seconds)


def test_default_delay_is_not_stored():
    topology = lab_topology()
    assert "loadBalancerDelay" not in NodeTask(**task_fields(topology, topology.nodes[0], ())).properties()
