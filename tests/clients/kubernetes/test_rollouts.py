"""The rollout rules, with the statuses that the real kube-controller-manager has reported."""

import json

import pytest

from talos_stacks.clients.kubernetes.controllers import has_rolling_update, pending_reason, read_pending
from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED, Node
from tests.clients.kubernetes.store import Store
from tests.contract.rollouts import RECORDING
from tests.contract.rollouts.scenarios import HEALTHY, WITH_DEAD_NODE

RECORDED = json.loads(RECORDING.read_text())
CONTROL_PLANE = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}


def history(name):
    """Return a workload with each of its statuses."""
    return [RECORDED[name]["workload"] | {"status": status} for status in RECORDED[name]["statuses"]]


def reason(workload):
    return pending_reason(workload, down=0)


def node(name, ready="True", **spec):
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    return Node.of({"metadata": {"name": name}, "spec": spec, "status": status})


async def read_due(name, nodes, pods):
    """Return why the rollout must be awaited, or ""."""
    store = Store({f"/api/v1/namespaces/default/pods/{pod['metadata']['name']}": pod for pod in pods})
    async with store.client() as client:
        pending = await read_pending(client, history(name)[-1], nodes)
    return "" if pending is None or pending.is_excused else pending.reason


async def read_with_dead_node(name, *, w2="Unknown", with_pods=True):
    return await read_due(name, [node("cp1"), node("w1"), node("w2", w2)], RECORDED[name]["pods"] if with_pods else ())


@pytest.mark.parametrize("name", HEALTHY | WITH_DEAD_NODE)
def test_rollout_finishes_if_kubectl_says_so_and_only_with_its_last_status(name):
    *earlier, last = history(name)
    assert has_rolling_update(last)
    assert (not reason(last)) is RECORDED[name]["finishedForKubectl"]
    assert [workload["status"] for workload in earlier if not reason(workload)] == []


@pytest.mark.parametrize("name", ["deployment-of-one-broken", "deployment-past-deadline", "deployment-without-room"])
def test_available_old_pod_does_not_finish_a_rollout(name):
    assert "still the old ones" in reason(history(name)[-1])


@pytest.mark.parametrize(("name", "is_advised"), [("statefulset-reverted", True), ("deployment-broken", False)])
def test_reverted_statefulset_advises_deleting_the_pod_that_it_does_not_replace(name, is_advised):
    assert ("delete that pod" in reason(history(name)[-1])) is is_advised


def test_statefulset_whose_pods_are_all_ready_gets_no_advice():
    assert "0 of 3 pods are updated" in map(reason, history("statefulset"))


def test_deployment_has_one_replica_by_default():
    assert reason(history("deployment-recreated-broken")[-1] | {"spec": {}}) == "0 of 1 pods are available"


@pytest.mark.parametrize("spec", [{"paused": True}, {"updateStrategy": {"type": "OnDelete"}}])
def test_workload_that_replaces_no_pod_by_itself_is_not_awaited(spec):
    assert not has_rolling_update(
        {"kind": "Deployment" if "paused" in spec else "DaemonSet", "metadata": {}, "spec": spec}
    )


UNSCHEDULABLE = {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "reason": "NoRoom"}]}


@pytest.mark.parametrize(
    ("nodes", "is_due"),
    [
        pytest.param([node("cp1", taints=[CONTROL_PLANE]), node("w1")], True, id="a worker"),
        pytest.param([node("cp1")], True, id="a schedulable control plane"),
        pytest.param([node("cp1", taints=[CONTROL_PLANE])], False, id="no worker"),
        pytest.param([node("cp1", "False"), node("w1", "False")], False, id="no CNI"),
        pytest.param([node("w1", taints=[{"key": UNINITIALIZED, "effect": "NoSchedule"}])], False, id="no CCM"),
        pytest.param([node("w1", unschedulable=True)], False, id="cordoned"),
    ],
)
async def test_unschedulable_pods_are_excused_only_where_no_node_could_run_them(nodes, is_due):
    pods = [pod | {"spec": {}, "status": UNSCHEDULABLE} for pod in RECORDED["dead-statefulset-broken"]["pods"]]
    assert ("is not scheduled: NoRoom" in await read_due("dead-statefulset-broken", nodes, pods)) is is_due


@pytest.mark.parametrize(("unavailable", "is_due"), [(1, True), (2, False)])
async def test_each_unavailable_node_excuses_only_one_stranded_pod(unavailable, is_due, monkeypatch):
    recorded = RECORDED["dead-deployment"]
    size, status = recorded["workload"]["spec"]["replicas"], recorded["statuses"][-1]
    counts = {"replicas": size, "updatedReplicas": size, "availableReplicas": size - 2}
    monkeypatch.setitem(recorded, "statuses", [status | counts])
    pod = recorded["pods"][0] | {"spec": {}, "status": UNSCHEDULABLE}
    pods = [pod | {"metadata": pod["metadata"] | {"name": name}} for name in ("one", "two")]
    nodes = [node("w0"), *(node(f"down-{number}", "Unknown") for number in range(unavailable))]
    assert bool(await read_due("dead-deployment", nodes, pods)) is is_due


async def test_lack_of_workers_excuses_no_pod_that_fails_on_a_control_plane():
    failing = {"spec": {"nodeName": "cp1"}, "status": {"phase": "Running"}}
    pods = [pod | failing for pod in RECORDED["dead-statefulset-broken"]["pods"]]
    due = await read_due("dead-statefulset-broken", [node("cp1", taints=[CONTROL_PLANE])], pods)
    assert "on cp1 is running but not ready" in due


@pytest.mark.parametrize(
    "workload", [{"kind": "Deployment", "spec": {"replicas": 0}}, {"kind": "DaemonSet", "spec": {}}]
)
def test_workload_that_wants_no_pod_has_rolled_out(workload):
    assert reason(workload | {"metadata": {"generation": 1}, "status": {"observedGeneration": 1}}) == ""


async def test_pod_that_the_scheduler_has_not_seen_yet_is_not_stranded(monkeypatch):
    pods = [pod | {"spec": {}, "status": {"phase": "Pending"}} for pod in RECORDED["dead-statefulset-broken"]["pods"]]
    monkeypatch.setitem(RECORDED["dead-statefulset-broken"], "pods", pods)
    assert await read_with_dead_node("dead-statefulset-broken")


@pytest.mark.parametrize("name", ["dead-deployment", "dead-daemonset-of-one", "dead-statefulset"])
async def test_dead_node_excuses_the_pod_that_it_holds_up(name):
    assert await read_with_dead_node(name) == ""


@pytest.mark.parametrize("with_pods", [True, False])
@pytest.mark.parametrize("name", ["dead-deployment-broken", "dead-daemonset-broken", "dead-statefulset-broken"])
async def test_dead_node_excuses_no_pod_that_fails_elsewhere_or_does_not_exist_yet(name, with_pods):
    pending = await read_with_dead_node(name, with_pods=with_pods)
    assert pending and "retire" not in pending


async def test_stranded_pod_does_not_hide_one_that_fails_on_a_ready_node(monkeypatch):
    pods = json.loads(json.dumps(RECORDED["dead-deployment"]["pods"]))
    (running,) = (pod for pod in pods if pod["spec"].get("nodeName") == "w1")
    monkeypatch.setitem(RECORDED["dead-deployment"], "pods", pods)
    running["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    assert await read_with_dead_node("dead-deployment")
    running["status"]["phase"] = "Failed"  # as after an eviction by the kubelet
    assert await read_with_dead_node("dead-deployment") == ""


@pytest.mark.parametrize(("ready", "is_named"), [("Unknown", True), ("False", False)])
async def test_stuck_daemon_set_names_the_dead_node(ready, is_named):
    pending = await read_with_dead_node("dead-daemonset", w2=ready)
    assert pending.startswith("0 of 3 pods are updated")
    assert ("repair w2, or set `retire: true`" in pending) is is_named
