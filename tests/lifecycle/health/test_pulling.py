"""A failed pull is named with Talos's cause and the key that repairs it, and only while it still fails."""

import pytest

from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.lifecycle.health.conditions import SERVICE_IMAGES, WORKER
from talos_stacks.lifecycle.health.polling import wait
from talos_stacks.lifecycle.health.pull_retry import retrying_pulls
from talos_stacks.lifecycle.health.pulling import FailedPull, logged_error
from tests.memory_cluster.errors import RpcError

IMAGE = "registry.k8s.io/etcd:v3.6.5"
REQUEST = 'Head "https://registry.k8s.io/v2/etcd/manifests/v3.6.5"'
UNKNOWN_CA = f"{REQUEST}: tls: failed to verify certificate: x509: certificate signed by unknown authority"
TIMEOUT = f"{REQUEST}: dial tcp 192.0.2.1:443: i/o timeout"
FAILED_REQUEST = f"level=info msg=fetch failed error=failed to do request: {TIMEOUT} host=registry.k8s.io image={IMAGE}"


def error_of(cause, image=IMAGE):
    return f'failed to pull image "{image}": failed to resolve reference "{image}": failed to do request: {cause}'


def retry_of(cause, image=IMAGE):
    return f"[talos] retrying error: {error_of(cause, image)}"


@pytest.mark.parametrize(
    ("cause", "key"),
    [
        (UNKNOWN_CA, "TrustedRootsConfig"),
        (
            f"{REQUEST}: tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
            "timeServers",
        ),
        (
            f"{REQUEST}: proxyconnect tcp: dial tcp: lookup proxy on 127.0.0.53:53: no such host",
            "correct network.proxy",
        ),
        (f"{REQUEST}: dial tcp: lookup registry.k8s.io on 127.0.0.53:53: server misbehaving", "network.nameservers"),
        (f"{REQUEST}: http: server gave HTTP response to HTTPS client", "the URL in network.registryMirrors"),
        (TIMEOUT, "with network.proxy or network.registryMirrors"),
        ("unexpected status from HEAD request: 401 Unauthorized", "RegistryAuthConfig"),
        ("not found", "the etcd image in your patches"),
    ],
)
def test_cause_is_quoted_with_the_key_that_repairs_it(cause, key):
    failure = FailedPull.of("10.0.0.1", "etcd", IMAGE, error_of(cause))
    assert failure.seen == f"cannot pull {IMAGE}: {cause}"
    assert key in failure.hint and failure.needs_repair


@pytest.mark.parametrize("problem", ["connect: connection refused", "i/o timeout"])
def test_mirror_that_does_not_answer_is_named_for_repair(problem):
    request = 'Head "https://me:***@mirror.example:5000/v2/etcd/manifests/v3.6.5?ns=registry.k8s.io"'
    failure = FailedPull.of("10.0.0.1", "etcd", IMAGE, error_of(f"{request}: dial tcp 192.0.2.1:5000: {problem}"))
    assert failure.hint.startswith("repair the mirror mirror.example:5000 ") and failure.needs_repair


def test_error_of_the_registrys_server_needs_no_repair_and_shows_no_signed_url():
    cause = "unexpected status from GET request to https://cdn.example/layer?signature=s3cret 503 Service Unavailable"
    failure = FailedPull.of("10.0.0.1", "etcd", IMAGE, error_of(cause))
    assert "503" in failure.seen and "s3cret" not in failure.seen and not failure.needs_repair


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ([retry_of(UNKNOWN_CA)], error_of(UNKNOWN_CA)),
        ([FAILED_REQUEST, "[talos] retrying error: timeout"], TIMEOUT),
        ([FAILED_REQUEST], ""),
        ([retry_of(UNKNOWN_CA, "ghcr.io/siderolabs/kubelet:v1.34.3")], ""),
        ([retry_of(UNKNOWN_CA), f"[talos] pulling image {IMAGE}: downloading 1 layer(s)"], ""),
        ([f'[talos] retrying error: failed to pull image "{IMAGE}": context canceled'], ""),
    ],
    ids=["own error", "timeout", "only one mirror", "another image", "downloads now", "restarted service"],
)
def test_log_names_only_a_pull_that_has_failed_and_not_gone_on(lines, expected):
    assert logged_error("\n".join(lines), IMAGE) == expected


def fail_pull(machine, service):
    machine.lacks_images = (service,)
    machine.services[service] = ("Preparing", None, "Running pre state")
    machine.kernel_log.append(retry_of(UNKNOWN_CA, machine.image_of(service)))


async def wait_for(memory, name, conditions, **options):
    wait_options = memory.wait_options(timeout=600)
    checks = [(memory[name], retrying_pulls(conditions, wait_options, **options))]
    await wait(checks, memory.credentials, wait_options=wait_options)


@pytest.mark.parametrize("service", ["kubelet", "etcd"])
async def test_pull_that_still_fails_ends_the_wait_within_seconds(memory, service):
    fail_pull(memory["cp1"], service)
    memory.fail("Pull", RpcError(Code.UNKNOWN, error_of(UNKNOWN_CA)))
    with pytest.raises(NotReady, match=rf"waited 1\d s for the image of .*{service}.*unknown authority; add the CA"):
        await wait_for(memory, "cp1", [SERVICE_IMAGES])
    assert memory.changes == []


async def test_old_error_ends_no_wait_and_the_kubelet_starts_at_once(memory):
    fail_pull(memory["w1"], "kubelet")
    memory.after("ServiceRestart", memory["w1"].services.clear)
    await wait_for(memory, "w1", WORKER)
    assert memory.changes == ["ServiceRestart w1"]


async def test_pull_that_cannot_be_repeated_ends_no_wait(memory):
    fail_pull(memory["w1"], "kubelet")
    memory.fail("Pull", RpcError(Code.UNAVAILABLE))
    with pytest.raises(NotReady, match=r"waited (59\d|600) s .*cannot pull"):
        await wait_for(memory, "w1", WORKER)


@pytest.mark.parametrize(("restarts_etcd", "changes"), [(True, ["Reboot cp1"]), (False, [])])
async def test_etcd_that_has_given_up_is_restarted_unless_a_bootstrap_follows(memory, restarts_etcd, changes):
    fail_pull(memory["cp1"], "etcd")
    memory["cp1"].services["etcd"] = ("Failed", None, "Failed to run pre stage: 2 error(s) occurred:\n\ttimeout")
    await wait_for(memory, "cp1", [SERVICE_IMAGES], restarts_etcd=restarts_etcd)
    assert memory.changes == changes
