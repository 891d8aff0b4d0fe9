"""Health gates pass only on processes that run with the machine's current configuration."""

import json
from datetime import datetime
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.clients.talos.models import MachineStatus, Resource, Stage
from talos_stacks.lifecycle.health import kubelet, vip
from talos_stacks.lifecycle.health.conditions import BOOTED, KUBERNETES
from talos_stacks.lifecycle.health.propagation import is_pending
from talos_stacks.machinery.pki import new_token
from talos_stacks.simulator.machine import settings
from talos_stacks.simulator.machine.mini_apiserver import server as kubeapi
from tests.clients.talos.polls import WAIT_OPTIONS, Node
from tests.documents import document
from tests.simulator.machine.lab import cluster_of, until
from tests.simulator.machine.support import SYSCTL

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]
cluster = cluster_of("cp1", "cp2", "w1")
API_SERVER_FLAG = document("KubeAPIServerConfig", extraArgs={"event-ttl": "2h"})
BAD_API_SERVER_FLAG = document("KubeAPIServerConfig", extraArgs={"event-ttl": "2days"})


@pytest.fixture
def node(cluster):
    return Node(cluster, "cp2")


async def revert(node):
    await node.apply()
    await node.passes_gate()


@pytest.mark.parametrize(
    ("patch", "restarts"),
    [
        (API_SERVER_FLAG, {"kube-apiserver"}),
        (document("KubeAuditPolicyConfig", configuration={"omitStages": ["RequestReceived"]}), {"kube-apiserver"}),
        (document("KubeControllerManagerConfig", extraArgs={"v": "2"}), {"kube-controller-manager"}),
        (document("KubeSchedulerConfig", extraArgs={"v": "2"}), {"kube-scheduler"}),
        (
            document("KubeAPIServerConfig", certExtraSANs=["api.example.com"]),
            {"kube-apiserver", "kube-controller-manager", "kube-scheduler"},
        ),
    ],
)
async def test_gate_waits_for_new_pods_while_the_old_api_server_is_ready(node, patch, restarts):
    await node.passes_gate()
    before = node.containers()
    with node.lab.clock.paused():
        await node.apply(patch)
        assert await node.unmet(KUBERNETES) is None
        assert await node.unmet() is not None
    await node.passes_gate()
    assert {name for name, container in node.containers().items() if container != before[name]} == restarts
    await revert(node)


async def test_gate_passes_at_once_for_a_change_that_restarts_nothing(node):
    await node.passes_gate()
    with node.lab.clock.paused():
        await node.apply(SYSCTL)
        assert await node.unmet() is None
    await revert(node)


@pytest.mark.parametrize(
    ("component", "patch", "error"),
    [
        ("kube-apiserver", BAD_API_SERVER_FLAG, 'unknown unit "days"'),
        (
            "kube-controller-manager",
            document("KubeControllerManagerConfig", extraArgs={"nope": "x"}),
            "unknown flag: --nope",
        ),
        ("kube-scheduler", document("KubeSchedulerConfig", extraArgs={"kube-api-qps": "x"}), 'invalid argument "x"'),
        ("kubelet", document("KubeletConfig", extraArgs={"max-pods": "many"}), 'invalid argument "many"'),
    ],
)
async def test_bad_flag_fails_the_gate_until_reverted(node, component, patch, error):
    await node.apply(patch)
    with pytest.raises(NotReady) as failure:
        await node.passes_gate()
    assert failure.value.seen.startswith(component)
    assert error in failure.value.seen
    assert (await node.unmet()).final
    with node.lab.clock.paused():
        await node.apply()
        assert not (await node.unmet()).final, "the error of the old container must not fail the revert"
    await node.passes_gate()


async def test_gate_leaves_out_a_disabled_component(node):
    await node.apply(document("KubeSchedulerConfig", enabled=False))
    await until(lambda: "kube-scheduler" not in node.containers(), "the scheduler to stop")
    await node.passes_gate()
    assert node.containers().keys() == {"kube-apiserver", "kube-controller-manager"}
    await revert(node)


@pytest.mark.parametrize("mirror_pods", ["missing", "stale"])
async def test_gate_works_with_skip_node_registration(node, monkeypatch, mirror_pods):
    hidden = document("KubeNodeConfig", skipNodeRegistration=True)
    await node.passes_gate()
    if mirror_pods == "stale":
        frozen = {app: kubeapi.static_pods(node.simulated.session, app) for app in node.containers()}
        monkeypatch.setattr(kubeapi, "static_pods", lambda session, app: frozen[app])
    await node.apply(hidden)
    await node.passes_gate()
    before = node.simulated.session.kubeapi.containers["kube-apiserver"]
    before.started -= 1  # start times are in whole seconds
    with node.lab.clock.paused():
        await node.apply(hidden, API_SERVER_FLAG)
        assert "has not restarted" in (await node.unmet()).seen
    await node.passes_gate()
    assert node.containers()["kube-apiserver"] != before.id
    monkeypatch.undo()
    await revert(node)


async def test_gate_rejects_a_ready_mirror_pod_of_another_container(node, monkeypatch):
    """After a reboot the versions can be the same again, and the mirror pod of the last boot still exists."""
    await node.passes_gate()
    container = node.simulated.session.kubeapi.containers["kube-scheduler"]
    stale = container.pod_status | {"containerStatuses": [{"containerID": "containerd://0000"}]}
    real = type(container).pod_status
    monkeypatch.setattr(type(container), "pod_status", property(lambda it: stale if it is container else real.fget(it)))
    assert (await node.unmet()).seen == "kube-scheduler is not ready"


@pytest.mark.parametrize(
    "patch",
    [document("KubeletConfig", extraArgs={"v": "2"}), f"cluster: {{token: {new_token()}}}"],
    ids=["flag", "token"],
)
async def test_gate_waits_for_a_kubelet_that_is_about_to_restart(cluster, monkeypatch, patch):
    worker = Node(cluster, "w1")
    await worker.passes_gate()
    service = worker.simulated.session.kubelet_service
    with monkeypatch.context() as slow_controller:
        slow_controller.setattr(service, "restart", lambda: None)
        await worker.apply(patch)
        assert worker.simulated.session.kubelet.running
        assert "has not restarted" in (await worker.unmet()).seen
    service.restart()
    await worker.passes_gate()
    await revert(worker)


async def test_gate_waits_for_restarted_user_static_pod(cluster):
    def pods(image):
        spec = {"containers": [{"name": "proxy", "image": image}]}
        return document(
            "KubeStaticPodConfig", name="edge", pod={"kind": "Pod", "metadata": {"name": "edge"}, "spec": spec}
        )

    worker = Node(cluster, "w1")
    await worker.passes_gate()
    for image, problem in (("proxy:1", "is not running"), ("proxy:2", "has not restarted")):
        with cluster.clock.paused():
            await worker.apply(pods(image))
            assert f"container proxy of the static pod default/edge {problem}" in (await worker.unmet()).seen
        await worker.passes_gate()
        (pod,) = worker.simulated.session.user_pods.started.values()
        assert pod.manifest["spec"]["containers"][0]["image"] == image
        pod.started -= 2  # start times are known to a second
    pod.started -= 600
    assert "has not restarted" in (await worker.unmet()).seen, "a pod that the kubelet rejects never passes"
    pod.running = False
    assert "is not running" in (await worker.unmet()).seen
    await worker.apply(pods("proxy:2"), SYSCTL)
    assert await worker.unmet() is None, "a pod that the last apply did not change must not block"
    await revert(worker)


@pytest.mark.parametrize(("age", "pending"), [(1, True), (3600, False), (-3600, False)])
async def test_a_stepped_clock_does_not_make_an_old_change_pending(node, age, pending):
    changed = datetime.now().timestamp() - age
    async with Client(node.machine.address, node.lab.credentials()) as client:
        assert await is_pending(client, Resource("kubelet", "2", changed, b""), acted=changed - 10) is pending


async def test_vip_stays_with_a_failed_api_server_unless_it_is_handed_off(cluster):
    def holder():
        return next((name for name in ("cp1", "cp2") if cluster.named(name).session.vips[0].held), None)

    node = Node(cluster, await until(holder, "a holder of the VIP"))
    await node.apply(BAD_API_SERVER_FLAG)
    with pytest.raises(NotReady):
        await node.passes_gate()
    assert holder() == node.machine.name
    async with WAIT_OPTIONS.client_pool(cluster.credentials()) as client_pool:
        peers = [Node(cluster, name).machine for name in ("cp1", "cp2") if name != node.machine.name]
        await vip.hand_off(client_pool, node.machine, WAIT_OPTIONS, peers)
        assert holder() in {peer.name for peer in peers}
    await revert(node)


async def test_simulated_kubelet_polls_no_sooner_than_the_recorded_one():
    recorded = json.loads(
        (Path(__file__).parents[2] / "contract/recorded/v1.13/timeline-apiserver-bad-flag.json").read_text()
    )
    applied = ["03:22:28", "03:22:29", "03:22:30"]
    assert all(time in recorded["what"] for time in applied)
    stopped = [next(row[0] for row in recorded["timeline"] if row[column] != "200") for column in (1, 2, 3)]
    delays = [
        (datetime.strptime(end, "%X") - datetime.strptime(start, "%X")).seconds
        for start, end in zip(applied, stopped, strict=True)
    ]
    assert max(delays) <= settings.STATIC_POD_POLL


class Log:
    def __init__(self, *lines):
        self.text = "\n".join(lines)

    async def logs(self, name, *, container, tail):
        return self.text


@pytest.mark.parametrize(
    ("log", "error"),
    [
        (
            Log(
                "2026-01-01T00:00:00.1Z stderr F Usage:",
                "2026-01-01T00:00:00.2Z stderr F ",
                "2026-01-01T00:00:00.3Z stderr F Error: unknown flag: --nope",
            ),
            "Error: unknown flag: --nope",
        ),
        (
            Log(
                'E0101 00:00:00.1 1 run.go:72] "command failed" err="no \\"x\\""', "I0101 00:00:00.2 1 a.go:1] stopped"
            ),
            '"command failed" err="no "x""',
        ),
        (Log("Error: bad token abcdef.0123456789abcdef"), "Error: bad token [redacted]"),
        (Log("killed"), "killed"),
        (Log(), ""),
    ],
)
async def test_last_error_is_taken_from_the_log_without_secrets(log, error):
    assert await kubelet.last_error(log, "kubelet") == error


async def test_node_that_does_not_finish_booting_names_the_last_error_of_its_kubelet(node, monkeypatch):
    await node.apply(document("KubeletConfig", extraArgs={"max-pods": "many"}))
    with pytest.raises(NotReady):
        await node.passes_gate()
    booting = MachineStatus(Stage.BOOTING, False, (("services", "kubelet not running"),))
    with monkeypatch.context() as patch:
        patch.setattr(Client, "machine_status", AsyncMock(return_value=booting))
        unmet = await node.unmet(BOOTED)
    await revert(node)
    assert unmet.seen.startswith("the machine stage is booting") and 'invalid argument "many"' in unmet.seen
    assert "logs kubelet" in unmet.hint and not unmet.final
