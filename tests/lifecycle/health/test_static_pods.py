"""A static pod counts only if the container that runs has the current configuration."""

import time
from datetime import UTC, datetime

import pytest
from google.protobuf.empty_pb2 import Empty
from google.protobuf.json_format import ParseDict

from talos_stacks.clients.talos.gen.kubernetes_pb2 import NodenameSpec, StaticPodSpec, StaticPodStatusSpec
from talos_stacks.clients.talos.gen.resources_pb2 import APIServerConfigSpec, SchedulerConfigSpec
from talos_stacks.lifecycle.health.conditions import STATIC_PODS, USER_PODS
from talos_stacks.lifecycle.health.pulling import FailedPull
from talos_stacks.lifecycle.health.static_pods import CONFIG_VERSION, SECRETS_VERSION
from tests.lifecycle.health.queries import check, seen, set_log
from tests.memory_cluster.errors import HttpError
from tests.memory_cluster.resources import API_SERVER, CONTAINER_ID

IMAGE = "registry.k8s.io/kube-apiserver:v1.36.2"
POD = f"kube-system/{API_SERVER}-cp1"
READY = [{"type": "Ready", "status": "True"}]
OWN = {"containerID": f"containerd://{CONTAINER_ID}2c"}
OLD, NOT_READY = "has not restarted with the new configuration yet", "is not ready"


def static_pod(metadata, **spec):
    return ParseDict({"pod": {"metadata": metadata, "spec": spec}}, StaticPodSpec())


def api_server(versions=(), **container):
    metadata = {"annotations": {CONFIG_VERSION: "1", **dict(versions)}}
    return {API_SERVER: static_pod(metadata, containers=[{"image": IMAGE, **container}])}


def set_status(memory, name, status):
    memory["cp1"].resources["StaticPodStatuses"] = {name: ParseDict({"pod_status": status}, StaticPodStatusSpec())}


def set_containers(memory, *containers):
    """Each container has its pod, its name, its state and its image."""
    infos = [
        {
            "id": f"{pod}:{name}:{CONTAINER_ID}",
            "pod_id": pod,
            "name": name,
            "status": f"CONTAINER_{state}",
            "image": image,
        }
        for pod, name, state, image in containers
    ]
    memory.handlers["Containers"] = lambda *_: {"containers": infos}


@pytest.mark.parametrize(
    ("resources", "missing"),
    [
        ({"SchedulerConfigs": {}}, None),
        (
            {"SchedulerConfigs": {"kube-scheduler": SchedulerConfigSpec(enabled=True)}},
            "the static pod of kube-scheduler",
        ),
        ({"APIServerConfigs": {}}, "the static pod of kube-apiserver"),
        ({"StaticPods": {}}, "the static pod of kube-apiserver"),
        ({"StaticPods": api_server({CONFIG_VERSION: "0"})}, "the new configuration of kube-apiserver"),
        ({"StaticPods": api_server(image="old:v1")}, "the new configuration of kube-apiserver"),
    ],
)
async def test_talos_must_have_rendered_each_enabled_component(memory, resources, missing):
    memory["cp1"].resources = resources
    assert seen(await check(memory, STATIC_PODS)) == (missing and f"Talos has not rendered {missing}")


@pytest.mark.parametrize(
    ("kind", "has_final_config", "pod_age", "waits"),
    [
        ("AuthorizationConfigs", False, 6, True),
        ("AuthorizationConfigs", False, 5, False),
        ("AuthenticationConfigs", True, 6, True),
        ("AuthenticationConfigs", False, 6, False),
    ],
)
async def test_new_file_of_the_api_server_needs_a_newer_pod(memory, dated, kind, has_final_config, pod_age, waits):
    names = [API_SERVER, f"final-{API_SERVER}"] if has_final_config else [API_SERVER]
    configs = dict.fromkeys(names, APIServerConfigSpec(image=IMAGE))
    memory["cp1"].resources = {kind: {"file": Empty()}, "APIServerConfigs": configs}
    dated(kind, 5)
    dated("StaticPods", pod_age)
    assert bool(await check(memory, STATIC_PODS)) is waits


@pytest.mark.parametrize(
    ("in_pod", "issued_age", "root_age", "waits"),
    [("2", 5, 6, False), ("1", 5, 6, True), ("1", 500, 600, False), ("2", 5, 4, True)],
    ids=["current", "old certificates", "no new pod follows", "not issued yet"],
)
async def test_new_ca_needs_new_certificates_and_a_pod_with_them(memory, dated, in_pod, issued_age, root_age, waits):
    secrets = {kind: {"k8s": Empty()} for kind in ("KubernetesSecrets", "KubernetesRootSecrets")}
    memory["cp1"].resources = {"StaticPods": api_server({SECRETS_VERSION: in_pod}), **secrets}
    memory.kubernetes.pods[f"{API_SERVER}-cp1"]["metadata"]["annotations"][SECRETS_VERSION] = in_pod
    dated("KubernetesSecrets", issued_age)
    dated("KubernetesRootSecrets", root_age)
    assert bool(await check(memory, STATIC_PODS)) is waits


@pytest.mark.parametrize(
    ("part", "key", "value", "problem"),
    [
        ("metadata", "labels", {}, "has no mirror pod in Kubernetes yet"),
        ("spec", "nodeName", "cp2", "has no mirror pod in Kubernetes yet"),
        ("metadata", "annotations", None, OLD),
        ("status", "conditions", None, NOT_READY),
        (
            "status",
            "conditions",
            [{"type": "Ready", "status": "False"}, {"type": "Initialized", "status": "True"}],
            NOT_READY,
        ),
        ("status", "containerStatuses", None, NOT_READY),
        ("status", "containerStatuses", [{}, {"containerID": "containerd://ffff"}], NOT_READY),
    ],
)
async def test_mirror_pod_must_be_current_and_ready_with_the_running_container(memory, part, key, value, problem):
    memory.kubernetes.pods[f"{API_SERVER}-cp1"][part][key] = value
    unmet = await check(memory, STATIC_PODS)
    assert unmet.seen == f"{API_SERVER} {problem}" and unmet.waiting_for.startswith(API_SERVER)


@pytest.mark.parametrize(
    ("conditions", "age", "problem"), [(READY, 5, None), (READY, 6, OLD), (READY, None, NOT_READY), ([], 5, NOT_READY)]
)
@pytest.mark.parametrize("cause", ["alarm", "no Node"])
async def test_status_of_the_kubelet_replaces_a_mirror_pod_that_it_cannot_write(
    memory, dated, cause, conditions, age, problem
):
    if cause == "alarm":
        memory.etcd.alarms.append((1, "NOSPACE"))
    else:
        memory["cp1"].resources["Nodenames"] = {"nodename": NodenameSpec(skip_node_registration=True)}
    assert await check(memory, STATIC_PODS) is None
    del memory.kubernetes.pods[f"{API_SERVER}-cp1"]
    state = {"running": {"startedAt": datetime.fromtimestamp(time.time() - age, UTC).isoformat()}} if age else {}
    set_status(memory, POD, {"conditions": conditions, "containerStatuses": [OWN | {"state": state}]})
    dated("StaticPods", 4.5)
    assert seen(await check(memory, STATIC_PODS)) == (problem and f"{API_SERVER} {problem}")


async def test_kubelet_that_has_no_name_yet_is_expected_to_write_its_mirror_pods(memory):
    memory["cp1"].resources["Nodenames"] = {}
    del memory.kubernetes.pods[f"{API_SERVER}-cp1"]
    assert "has no mirror pod" in seen(await check(memory, STATIC_PODS))


async def test_api_server_that_rejects_the_query_is_asked_again_with_a_new_kubeconfig(memory):
    memory.fail("list pods", HttpError(401), times=1)
    async with memory.client_pool() as client_pool:
        first, second = [await STATIC_PODS.unmet(client_pool, memory["cp1"].ref) for _ in range(2)]
    assert first.seen.startswith(f"{API_SERVER} does not serve") and second is None
    assert len(memory.requests("Kubeconfig")) == 2


@pytest.mark.parametrize(
    ("pod", "reason", "image", "is_named"),
    [
        (POD, "ErrImagePull", IMAGE, True),
        (POD, "ImagePullBackOff", IMAGE, True),
        (POD, "ErrImagePull", "reverted:v1", False),
        (POD, "CreateContainerError", IMAGE, False),
        ("kube-system/other-cp1", "ErrImagePull", IMAGE, False),
    ],
)
async def test_failed_pull_of_the_current_image_is_named(memory, pod, reason, image, is_named):
    set_containers(memory, ("kube-system/other-cp1", "other", "RUNNING", IMAGE))
    waiting = {"reason": reason, "message": f'failed to pull image "{image}": not found'}
    set_status(memory, pod, {"containerStatuses": [{"state": {"waiting": waiting}}]})
    unmet = await check(memory, STATIC_PODS)
    assert (unmet.user, unmet.image) == (API_SERVER, IMAGE) if is_named else unmet.seen.endswith("is not running")
    assert isinstance(unmet, FailedPull) is is_named


@pytest.mark.parametrize(
    ("image", "error", "final"),
    [
        (IMAGE, "Error: unknown flag: --nope", True),
        (IMAGE, 'Error: invalid argument "2days" for "--event-ttl" flag', True),
        (IMAGE, 'Error: invalid argument "3days" for "--event-ttl" flag', False),
        (IMAGE, "Error: unknown flag: --reverted", False),
        (IMAGE, "Error: etcd is down", False),
        (IMAGE, "", False),
        ("old:v1", "Error: unknown flag: --nope", False),
    ],
)
async def test_exit_is_final_only_if_the_current_image_rejects_a_current_flag(memory, image, error, final):
    memory["cp1"].resources["StaticPods"] = api_server(command=["--nope=1"], args=["--event-ttl=2days"])
    set_containers(memory, (POD, API_SERVER, "EXITED", image))
    set_log(memory, f"{POD}:{API_SERVER}:{CONTAINER_ID}", error)
    unmet = await check(memory, STATIC_PODS)
    assert unmet.seen.endswith(f"its last error: {error}" if error else "is not running") and unmet.final is final
    assert [request.namespace for request in memory.requests("Logs")][-1] == "k8s.io"


@pytest.fixture
def edge(memory, dated):
    """The last apply has changed a user's static pod on cp1, ten seconds ago."""
    memory["cp1"].resources["StaticPods"] = {"edge": static_pod({"name": "edge"}, containers=[{"name": "proxy"}])}
    dated("MachineConfigs", 10)
    dated("StaticPods", 10)


@pytest.mark.parametrize(
    ("started", "changed", "is_old"), [(11, 10, False), (12, 10, True), (None, 10, True), (None, 500, False)]
)
@pytest.mark.usefixtures("edge")
async def test_container_of_a_user_must_have_started_after_the_change(memory, dated, started, changed, is_old):
    set_containers(memory, ("default/edge-cp1", "proxy", "RUNNING", ""))
    links = {"other-ffff.log": 100} | ({f"edge-cp1_default_proxy-{CONTAINER_ID}2c.log": started} if started else {})
    entries = [{"relative_name": name, "modified": int(time.time()) - age} for name, age in links.items()]
    memory.handlers["List"] = lambda *_: entries
    dated("MachineConfigs", changed)
    dated("StaticPods", changed)
    assert seen(await check(memory, USER_PODS)) == (
        f"container proxy of the static pod default/edge {OLD}" if is_old else None
    )


@pytest.mark.usefixtures("edge")
async def test_exited_container_of_a_user_is_named_with_its_error(memory):
    set_containers(memory, ("default/other-cp1", "proxy", "RUNNING", ""), ("default/edge-cp1", "proxy", "EXITED", ""))
    set_log(memory, f"default/edge-cp1:proxy:{CONTAINER_ID}", "Error: no port")
    assert seen(await check(memory, USER_PODS)).endswith("has exited; its last error: Error: no port")
    assert [request.namespace for request in memory.requests("Logs")] == ["k8s.io"]


@pytest.mark.parametrize(
    ("spec", "config", "is_required"),
    [
        ({}, (10, "2"), True),
        ({"restartPolicy": "OnFailure"}, (10, "2"), False),
        ({"containers": None}, (10, "2"), False),
        ({}, (9, "2"), False),
        ({}, (10, "1"), False),
        ({}, None, False),
    ],
    ids=["changed", "job", "no containers", "changed earlier", "no apply since the boot", "no config"],
)
@pytest.mark.usefixtures("edge")
async def test_pod_of_a_user_must_run_only_if_it_is_meant_to_and_has_just_changed(
    memory, dated, spec, config, is_required
):
    pod = static_pod({"name": "edge", "namespace": "web"}, **{"containers": [{"name": "proxy"}]} | spec)
    memory["cp1"].resources["StaticPods"] = {"edge": pod}
    if config:
        dated("MachineConfigs", *config)
    else:
        memory["cp1"].resources["MachineConfigs"] = {}
    problem = "container proxy of the static pod web/edge is not running"
    assert seen(await check(memory, USER_PODS)) == (problem if is_required else None)


async def test_node_without_pods_of_a_user_costs_one_query(memory):
    assert await check(memory, USER_PODS) is None
    assert list(map(str, memory.calls)) == ["StaticPods cp1"]
