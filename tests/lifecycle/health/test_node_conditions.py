"""Single polls of the conditions of one node."""

import asyncio
import ssl
from datetime import timedelta
from math import inf
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from cryptography import x509

from talos_stacks.clients.talos import Code, CredentialsError, TalosError, address_map
from talos_stacks.clients.talos.errors import EndpointError, ProxiedError
from talos_stacks.clients.talos.gen.resources_pb2 import AddressStatusSpec, KubeletSpecSpec, TimeStatusSpec
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.pool import ClientPool, Ports
from talos_stacks.lifecycle.health import clocks, conditions
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, BOOTED, ETCD, KUBELET, KUBERNETES, READY, TIME
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef
from tests.clients.talos.pki import Authority
from tests.lifecycle.health.queries import PREPARING, check, seen, set_log
from tests.memory_cluster.errors import HttpError, LostConnectionError, RpcError

CRASHED = ("Waiting", False, "going to restart forever")
SLICE = "GET /apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


@pytest.mark.parametrize(
    ("code", "passes"), [(Code.UNIMPLEMENTED, True), (Code.NOT_FOUND, True), (Code.INTERNAL, False)]
)
@pytest.mark.parametrize(("condition", "kind"), [(BOOTED, "MachineStatuses"), (TIME, "TimeStatuses")])
async def test_condition_is_waived_only_if_talos_lacks_its_resource(memory, condition, kind, code, passes):
    memory.fail(kind, RpcError(code))
    assert seen(await check(memory, condition)) == (None if passes else "injected error")


@pytest.mark.parametrize(
    ("stage", "unmet", "problem"),
    [
        (Stage.RUNNING, (), None),
        (Stage.RUNNING, ("time",), "running (time: )"),
        (Stage.SHUTTING_DOWN, (), "shutting down"),
    ],
)
async def test_node_is_ready_only_while_it_runs_without_an_unmet_condition(memory, stage, unmet, problem):
    memory["cp1"].stage, memory["cp1"].unmet = stage, unmet
    assert seen(await check(memory, READY)) == (problem and f"the machine stage is {problem}")


@pytest.mark.parametrize(
    ("error", "hint", "is_endpoint_failure"),
    [
        (RpcError(Code.INTERNAL), "talosctl -n 192.0.2.1 services", False),
        (RpcError(Code.PERMISSION_DENIED), "os:admin", False),
        (EndpointError("cp1", "no route"), "remoteAccess.talosEndpoints", True),
        (RpcError(Code.UNAUTHENTICATED), "fix the node's time", False),
        (ProxiedError("cp1", Code.UNAUTHENTICATED, "cannot verify"), "use the credentials", False),
    ],
)
async def test_clock_is_blamed_only_for_a_certificate_that_this_host_has_rejected(
    memory, monkeypatch, error, hint, is_endpoint_failure
):
    monkeypatch.setattr(clocks, "certificate_validity_problem", AsyncMock(return_value="it has expired"))
    memory.fail("Version", error)
    unmet = await check(memory, API_RESPONDS)
    assert hint in unmet.hint and unmet.is_endpoint_failure is is_endpoint_failure


async def test_failed_call_of_a_machine_in_maintenance_mode_is_not_explained_by_that_mode(memory):
    memory["cp1"].enter_maintenance()
    failing = conditions.Condition("an answer", AsyncMock(side_effect=TalosError("cp1", Code.INTERNAL, "broken")))
    assert seen(await check(memory, failing)) == "broken"


@pytest.mark.parametrize(
    ("limit", "seconds", "problem"),
    [("before", -1, "is valid from"), ("before", 0, None), ("after", 0, None), ("after", 1, "expired at")],
)
async def test_certificate_is_valid_from_its_first_second_to_its_last(memory, monkeypatch, limit, seconds, problem):
    der = ssl.PEM_cert_to_DER_cert(Authority().pem.decode())
    now = getattr(x509.load_der_x509_certificate(der), f"not_valid_{limit}_utc") + timedelta(seconds=seconds)
    monkeypatch.setattr(clocks, "datetime", SimpleNamespace(now=lambda _: now))
    monkeypatch.setattr(clocks.https, "certificate", probe := AsyncMock(return_value=der))
    memory.fail("Version", RpcError(Code.UNAUTHENTICATED))
    unmet = await check(memory, API_RESPONDS)
    assert f"the certificate {problem}" in unmet.seen if problem else unmet.seen == "injected error"
    assert probe.call_args.kwargs == {"within": 1}


async def test_certificate_that_cannot_be_fetched_says_nothing_about_the_clock(memory):
    memory.fail("Version", RpcError(Code.UNAUTHENTICATED))
    assert seen(await check(memory, API_RESPONDS)) == "injected error"


async def test_unsynchronized_clock_that_cannot_be_read_shows_only_the_local_time(memory):
    memory["cp1"].resources["TimeStatuses"] = {"node": TimeStatusSpec(synced=False)}
    memory["cp1"].files["/proc/uptime"] = b""
    assert seen(await check(memory, TIME)).startswith("the clock is not synchronized: local time is")


@pytest.mark.parametrize(
    ("kind", "endpoints", "error", "expected"),
    [
        (NodeRef, ["192.0.2.9:50000"], None, False),
        (NodeRef, ["192.0.2.9:50000"], ProxiedError("cp1", Code.UNAVAILABLE, "no route"), False),
        (NodeRef, ["192.0.2.9:50000"], EndpointError("cp1", "no route"), True),
        (NodeRef, [], None, True),
        (KubeadmMachine, ["192.0.2.9:50000"], None, True),
    ],
)
async def test_slow_anonymous_call_is_given_up_only_if_an_endpoint_knows_better(
    virtual_clock, kind, endpoints, error, expected
):
    address_map.use({}, address_map.Proxies(talos=endpoints))
    client_pool = SimpleNamespace(
        ports=Ports(),
        anonymous=AsyncMock(return_value=SimpleNamespace(version=lambda: asyncio.sleep(3))),
        client=AsyncMock(return_value=SimpleNamespace(version=AsyncMock(side_effect=error))),
    )
    assert await conditions.in_maintenance(client_pool, kind("cp1", "192.0.2.1")) is expected
    assert (virtual_clock.now < 1) is not expected


async def test_node_that_is_down_during_its_reboot_is_awaited_with_the_hint_for_kexec(memory):
    memory["cp1"].power_off()
    unmet = await check(memory, conditions.rebooted("old"))
    assert "powercycle" in unmet.hint and unmet.final_after == inf


@pytest.mark.parametrize("is_learner", [True, False])
async def test_boot_that_waits_for_etcd_names_a_learner(memory, is_learner):
    memory["cp1"].stage, memory["cp1"].member.is_learner = Stage.BOOTING, is_learner
    memory["cp1"].services["etcd"] = ("Running", False, "")
    assert seen(await check(memory, BOOTED)).endswith("still a learner") is is_learner


async def test_boot_that_waits_for_no_service_asks_none(memory):
    memory["cp1"].stage = Stage.BOOTING
    assert seen(await check(memory, BOOTED)) == "the machine stage is booting"
    assert not memory.requests("EtcdStatus") and len(memory.requests("ServiceList")) == 1


@pytest.mark.parametrize(
    ("service", "has_crashed"),
    [(CRASHED, True), (PREPARING, False), (None, False), (("Running", True, "going to restart forever"), False)],
)
async def test_boot_that_waits_for_the_kubelet_names_only_a_current_crash(memory, service, has_crashed):
    memory["w1"].stage, memory["w1"].unmet, memory["w1"].services["kubelet"] = Stage.BOOTING, ("kubelet",), service
    set_log(memory, "kubelet", "Error: no cgroup")
    assert seen(await check(memory, BOOTED, "w1")).endswith(
        "; its last error: Error: no cgroup" if has_crashed else ")"
    )


@pytest.mark.parametrize(
    ("service", "error", "problem", "command"),
    [
        (None, "", "the node has no {} service", "dmesg"),
        (("Waiting", None, ""), "Error: old", "{} is Waiting", "dmesg"),
        (("Running", False, "timeout"), "Error: old", "{} is running but not healthy: timeout", "logs {}"),
        (CRASHED, "", "{} is Waiting: going to restart forever", "logs {}"),
        (CRASHED, "Error: new", "{} is Waiting: going to restart forever; its last error: Error: new", "logs {}"),
    ],
)
@pytest.mark.parametrize(("condition", "name"), [(ETCD, "etcd"), (KUBELET, "kubelet")])
async def test_log_of_a_service_is_quoted_only_after_a_crash(memory, condition, name, service, error, problem, command):
    memory["cp1"].services[name] = service
    set_log(memory, name, error)
    unmet = await check(memory, condition)
    assert (unmet.seen, unmet.final) == (problem.format(name), False)
    assert unmet.hint.endswith(f"{command.format(name)}`")


@pytest.mark.parametrize(
    ("service", "problem"),
    [
        (("Running", False, "going to restart"), "etcd is running but not healthy: going to restart"),
        (("Running", False, "rpc not supported for learner"), "so the etcd member is still a learner"),
    ],
)
async def test_running_etcd_is_judged_by_its_health_check(memory, service, problem):
    memory["cp1"].services["etcd"] = service
    set_log(memory, "etcd", "Error: old")
    assert seen(await check(memory, ETCD)).endswith(problem)


@pytest.mark.parametrize(
    ("flag", "is_readable", "final"), [("nope", True, True), ("old", True, False), ("nope", False, False)]
)
async def test_crash_of_the_kubelet_is_final_only_for_a_flag_that_it_still_has(memory, flag, is_readable, final):
    memory["cp1"].services["kubelet"] = CRASHED
    memory["cp1"].resources["KubeletSpecs"] = {"kubelet": KubeletSpecSpec(args=["--nope=1"])}
    set_log(memory, "kubelet", f"Error: unknown flag: --{flag}")
    if not is_readable:
        memory.fail("KubeletSpecs", RpcError(Code.INTERNAL), skip=1)
    unmet = await check(memory, KUBELET)
    assert unmet.seen.endswith(flag) and unmet.final is final


async def test_member_without_a_leader_is_no_voter(memory):
    memory["cp1"].is_partitioned = True
    assert seen(await check(memory, conditions.etcd_voter([]))) == "etcd on cp1 has no leader"


async def test_each_peer_is_asked_for_its_own_member_list(memory):
    assert await check(memory, conditions.etcd_voter(memory.control_planes[1:])) is None
    assert [request.query_local for request in memory.requests("EtcdMemberList")] == [True] * 3


@pytest.mark.parametrize(
    ("error", "kubeconfigs", "is_failing"),
    [(HttpError(500), 1, True), (HttpError(401), 2, True), (LostConnectionError(), 2, None)],
)
async def test_kubeconfig_is_fetched_again_if_the_ca_may_have_changed(memory, error, kubeconfigs, is_failing):
    memory.fail("readyz", error)
    async with memory.client_pool() as client_pool:
        assert await KUBERNETES.unmet(client_pool, memory["cp1"].ref)
        answer = await conditions.is_api_server_failing(client_pool, memory["cp1"].ref)
        assert len(memory.requests("Kubeconfig")) == kubeconfigs
        assert answer is True if is_failing else isinstance(answer, Unknown)
        memory.clear_hooks()
        assert await conditions.is_api_server_failing(client_pool, memory["cp1"].ref) is False


async def test_unusable_kubeconfig_is_waited_out(memory, monkeypatch):
    monkeypatch.setattr(ClientPool, "kubernetes_context", AsyncMock(side_effect=CredentialsError("no key")))
    assert seen(await check(memory, KUBERNETES)) == "no key"


@pytest.mark.parametrize(
    ("listed", "has_alarm", "problem"),
    [
        (["192.0.2.1"], False, None),
        (["198.51.100.1"], False, None),
        (["192.0.2.2"], False, "is not an endpoint of the Service kubernetes"),
        ([], False, "is not an endpoint of the Service kubernetes"),
        (["192.0.2.2"], True, None),
        (HttpError(404), False, None),
        (HttpError(403), False, "injected error"),
    ],
    ids=["listed", "other address", "missing", "empty", "alarm", "no reconciler", "error"],
)
async def test_api_server_behind_another_one_must_be_in_the_service(memory, listed, has_alarm, problem):
    address_map.use({}, address_map.Proxies(kubernetes="192.0.2.2:6443"))
    memory["cp1"].resources["AddressStatuses"] = {"eth1/198.51.100.1/24": AddressStatusSpec()}
    memory.handlers[SLICE] = lambda *_: {"endpoints": [{"addresses": listed}] if listed else None}
    if isinstance(listed, HttpError):
        memory.fail(SLICE, listed)
    if has_alarm:
        memory.etcd.alarms.append((1, "NOSPACE"))
    unmet = await check(memory, KUBERNETES)
    assert problem in unmet.seen if problem else unmet is None


async def test_shared_api_server_that_is_not_ready_is_not_asked_about_the_service(memory):
    address_map.use({}, address_map.Proxies(kubernetes="192.0.2.2:6443"))
    memory["cp2"].is_api_ready = False
    assert seen(await check(memory, KUBERNETES)) == "/readyz returned status 500"


async def test_error_that_quotes_a_line_of_a_container_keeps_the_quote(memory):
    memory["cp1"].services["kubelet"] = CRASHED
    set_log(memory, "kubelet", "2026-01-01T00:00:00Z stderr F Error: got stdout F instead")
    assert seen(await check(memory, KUBELET)).endswith("its last error: Error: got stdout F instead")
