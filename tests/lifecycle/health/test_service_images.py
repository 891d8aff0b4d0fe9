"""What a node's services, images and log prove about the pulls of etcd and the kubelet."""

import pytest

from talos_stacks.clients.talos import Code, TalosError
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdSpecSpec
from talos_stacks.clients.talos.models import Service, Stage
from talos_stacks.lifecycle.health import pulling
from talos_stacks.lifecycle.health.cluster import query_node
from talos_stacks.lifecycle.health.conditions import BOOTED, KUBELET, SERVICE_IMAGES
from talos_stacks.lifecycle.health.pulling import FailedPull, logged_error
from tests.lifecycle.health.queries import PREPARING, UNKNOWN_CA, ask, check, pull_error, pull_retry_line, seen
from tests.memory_cluster.errors import RpcError

ETCD = "registry.k8s.io/etcd:v3.6.5"
DIGEST = f"sha256:{'a' * 64}"
START = "[talos] service[etcd](Preparing): Running pre state"
REQUEST = f"level=info msg=fetch failed error=failed to do request: i/o timeout host=registry.k8s.io image={ETCD}"
TIMEOUT = "[talos] retrying error: timeout"
DOWNLOAD = f"[talos] pulling image {ETCD}: downloading 1 layer(s)"
GAVE_UP = "Failed to run pre stage: 2 error(s) occurred: timeout"


@pytest.mark.parametrize(
    ("lines", "has_start", "error"),
    [
        ([REQUEST, "[talos] another line"], True, ""),
        ([REQUEST], False, "i/o timeout"),
        ([REQUEST, DOWNLOAD, TIMEOUT], False, ""),
        ([pull_retry_line(ETCD), TIMEOUT], True, pull_error(ETCD)),
        ([pull_retry_line(ETCD), "[talos] another line", REQUEST], False, pull_error(ETCD)),
    ],
)
def test_failed_request_counts_only_with_a_retry_or_once_the_log_has_lost_the_start(lines, has_start, error):
    assert logged_error("\n".join(lines), ETCD, has_start=has_start) == error


@pytest.mark.parametrize(
    ("image", "key"),
    [("ghcr.io/siderolabs/installer:v1", "versions.talos"), ("ghcr.io/siderolabs/kubelet:v1", "versions.kubernetes")],
)
def test_missing_tag_names_the_version_that_chose_it(image, key):
    assert FailedPull.of("192.0.2.1", "user", image, pull_error(image, "not found")).hint.startswith(f"correct {key} ")


def test_cause_without_a_repair_points_to_the_log():
    assert "-n 192.0.2.1 dmesg" in FailedPull.of("192.0.2.1", "etcd", ETCD, pull_error(ETCD, "503")).hint


@pytest.mark.parametrize(
    ("state", "message", "is_stored", "log", "cause"),
    [
        ("Preparing", "", False, [START, pull_retry_line(ETCD)], UNKNOWN_CA),
        ("Preparing", "", True, [START, pull_retry_line(ETCD)], None),
        ("Preparing", "Running pre state", False, [pull_retry_line(ETCD), START], None),
        ("Preparing", "", False, [START, REQUEST], None),
        ("Preparing", "", False, [REQUEST], "i/o timeout"),
        ("Failed", GAVE_UP, True, [], GAVE_UP),
        ("Failed", f"failed to build initial etcd cluster: {GAVE_UP}", False, [pull_retry_line(ETCD)], None),
        ("Failed", "Condition failed", False, [pull_retry_line(ETCD)], None),
        ("Waiting", GAVE_UP, False, [pull_retry_line(ETCD)], None),
    ],
)
async def test_pull_has_failed_only_if_the_service_waits_for_it(memory, state, message, is_stored, log, cause):
    memory["cp1"].resources["EtcdSpecs"] = {"etcd": EtcdSpecSpec(image=ETCD)}
    memory["cp1"].images, memory["cp1"].kernel_log = {ETCD} if is_stored else set(), log
    failures = await ask(memory, pulling.failed_pulls, {"etcd": Service("etcd", state, None, message)})
    assert list(map(seen, failures)) == ([f"cannot pull {ETCD}: {cause}"] if cause else [])


@pytest.mark.parametrize(
    ("service", "has_image"),
    [
        (Service("etcd", "Running", False, ""), True),
        (Service("etcd", "Waiting", False, "", has_crashed=True), True),
        (Service("etcd", "Waiting", False, "going to restart forever"), True),
        (Service("etcd", "Waiting", False, "Waiting for time sync"), False),
    ],
)
async def test_service_whose_image_is_not_known_yet_has_it_only_if_it_has_started(memory, service, has_image):
    memory["cp1"].resources["EtcdSpecs"] = {}
    assert await ask(memory, pulling.has_image, service) is has_image


@pytest.mark.parametrize(
    ("image", "stored", "pulls"),
    [
        (ETCD, ETCD, 0),
        (ETCD, f"{ETCD}0", 1),
        (f"{ETCD}@{DIGEST}", f"registry.k8s.io/etcd@{DIGEST}", 0),
        ("bitnami/etcd:3", "docker.io/bitnami/etcd:3", 0),
    ],
)
async def test_image_of_etcd_is_pulled_only_if_containerd_lacks_it(memory, image, stored, pulls):
    memory["cp1"].images.add(stored)
    assert await ask(memory, pulling.pull_etcd, image) is None
    assert [request.image_ref for request in memory.requests("Pull")] == [image] * pulls


@pytest.mark.parametrize("error", [RpcError(Code.NOT_FOUND), RpcError(Code.UNKNOWN, pull_error(ETCD))])
async def test_only_an_attempt_of_the_node_is_a_failed_pull(memory, error):
    memory.fail("Pull", error, times=1)
    assert (await ask(memory, pulling.pull_etcd, ETCD)).image == ETCD
    memory.fail("Pull", RpcError(Code.PERMISSION_DENIED))
    with pytest.raises(TalosError):
        await ask(memory, pulling.pull_etcd, ETCD)


@pytest.mark.parametrize(
    ("code", "stage", "log", "explanation"),
    [
        (Code.UNKNOWN, None, [], "the call's error; check that the node can reach registry.k8s.io"),
        (Code.DEADLINE_EXCEEDED, Stage.BOOTING, [], "the pull timed out"),
        (Code.UNAVAILABLE, Stage.RUNNING, [], "the pull was cut off"),
        (Code.UNAVAILABLE, Stage.RUNNING, [pull_retry_line(ETCD)], f"{UNKNOWN_CA}; add the CA"),
        (Code.UNAVAILABLE, Stage.RUNNING, [pull_retry_line(ETCD, "abcdef.0123456789abcdef")], "[redacted]"),
        (Code.DEADLINE_EXCEEDED, Stage.REBOOTING, [], ""),
        (Code.UNAVAILABLE, Stage.BOOTING, [], ""),
        (Code.UNAVAILABLE, None, [], ""),
    ],
)
async def test_registry_is_not_blamed_for_a_node_that_is_down_or_reboots(memory, code, stage, log, explanation):
    machine = memory["w1"]
    machine.is_on, machine.stage, machine.kernel_log = stage is not None, stage, log
    async with memory.client_pool() as client_pool:
        error = TalosError("w1", code, "the call's error")
        text = await pulling.explain_failed_pull(client_pool, machine.ref, ETCD, error)
    assert text.startswith(f"cannot pull {ETCD}: {explanation}") if explanation else text == ""


async def test_failed_pull_is_the_reason_of_the_gates_and_of_the_status(memory):
    machine = memory["w1"]
    machine.stage, machine.lacks_images, machine.services["kubelet"] = Stage.BOOTING, ("kubelet",), PREPARING
    machine.kernel_log.append(pull_retry_line(machine.image_of("kubelet")))
    async with memory.client_pool() as client_pool:
        (failure,) = (await query_node(client_pool, machine.ref)).failed_pulls
    assert failure.waiting_for == "the image of the kubelet"
    assert [await check(memory, condition, "w1") for condition in (BOOTED, KUBELET)] == [failure, failure]


@pytest.mark.parametrize(
    ("version", "services", "problem"),
    [
        ("v1.14.9", {"kubelet": PREPARING, "etcd": ("Failed", False, "")}, None),
        ("v1.14.9", {"kubelet": ("Failed", False, "")}, "kubelet is Failed"),
        ("v1.14.9", {"etcd": None}, "the node has no etcd service"),
        ("v1.15.0", {"kubelet": None}, "the node has no kubelet service"),
        ("v1.15.0", {"etcd": None}, "Talos is waiting for etcd's volume and certificates"),
    ],
)
async def test_bootstrap_waits_for_both_services_and_their_images(memory, version, services, problem):
    memory["cp1"].version, memory["cp1"].services = version, services
    assert seen(await check(memory, SERVICE_IMAGES)) == problem
    assert not memory.requests("Pull")


@pytest.mark.parametrize(
    ("stage", "problem"), [(Stage.RUNNING, "etcd is Preparing"), (Stage.BOOTING, "the machine stage")]
)
async def test_etcd_service_that_is_pulling_is_left_to_it(memory, stage, problem):
    machine = memory["cp1"]
    machine.version, machine.stage, machine.lacks_images, machine.services = (
        "v1.15.0",
        stage,
        ("etcd",),
        {"etcd": PREPARING},
    )
    assert seen(await check(memory, SERVICE_IMAGES)).startswith(problem)
    assert not memory.requests("Pull")
