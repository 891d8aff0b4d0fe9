"""The cordon, the evictions and the health checks around an outage."""

from dataclasses import replace
from functools import partial

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.annotations import CORDON, TALOSCTL_CORDON
from talos_stacks.lifecycle.node.spec import PriorState
from talos_stacks.lifecycle.workload.spec import SKIP, HealthChecks, WorkloadCheck
from talos_stacks.state.report import ProgramReport, send
from tests.lifecycle.node.outages import every_operation, outage_of, raise_alarm, refusal, run, stall_kubernetes, steps
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import HttpError
from tests.memory_cluster.storage import CEPH_CHECKS, Ceph
from tests.reports import reported, request_report

DRAINED_UPGRADE = ["cordon w1", "evict app-w1", "Install w1", "Reboot w1", "uncordon w1"]
CONTROL_PLANE_TAINT = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}


@pytest.fixture
def ceph(memory, monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)
    return Ceph(memory)


async def test_drain_timeout_of_zero_only_cordons_and_warns_once(memory):
    await run(memory, "upgrade", "w1", drain_timeout=0)
    assert steps(memory) == ["cordon w1", "Install w1", "Reboot w1", "uncordon w1"]
    (warning,) = memory.warnings
    assert "rollout.drain.timeout" in warning


async def test_blocked_drain_is_a_warning_if_the_stack_allows_that(memory):
    memory.kubernetes.protected.add("app-w1")
    await run(memory, "reboot", "w1", go_on_undrained=True)
    assert steps(memory) == ["cordon w1", "Reboot w1"]
    assert "default/app-w1" in memory.warnings[0]


async def test_conflict_of_an_eviction_does_not_count_as_its_success(memory):
    memory.fail("evict", HttpError(409, "Operation cannot be fulfilled on poddisruptionbudgets.policy"), times=1)
    await run(memory, "reboot", "w1", drain_timeout=5)
    assert steps(memory) == ["cordon w1", "evict app-w1", "Reboot w1"]


async def test_node_that_is_uncordoned_during_its_drain_loses_its_new_pods_too(memory):
    memory.after("list volumeattachments", partial(memory.kubernetes.uncordon, "w1"))
    memory.after("list volumeattachments", partial(memory.kubernetes.add_pod, "new", "w1"))
    await run(memory, "reboot", "w1")
    assert steps(memory) == ["cordon w1", "evict app-w1", "cordon w1", "evict new", "Reboot w1"]


async def test_node_that_is_uncordoned_during_every_drain_stays_up(memory):
    memory.after("list pods", partial(memory.kubernetes.uncordon, "w1"), times=ALWAYS)
    await refusal(memory, "reboot", "w1", go_on_undrained=True)
    assert not memory.requests("Reboot")
    assert memory.kubernetes.cordoned == []


async def test_node_that_is_deleted_right_before_its_cordon_stays_up(memory):
    memory.after("get nodes/w1", partial(memory.kubernetes.nodes.pop, "w1"))
    assert "kubectl get nodes" in await refusal(memory, "config", "w1")
    assert memory.changes == []


@pytest.mark.parametrize(("detaches_after", "warnings"), [(3, 0), (60, 1)])
async def test_node_waits_a_limited_time_for_its_volumes_to_detach(memory, detaches_after, warnings):
    spec = {"nodeName": "w1", "source": {"persistentVolumeName": "pvc-1"}}
    memory.kubernetes.add("volumeattachments", {"metadata": {"name": "csi-1"}, "spec": spec})
    memory.clock.later(detaches_after, memory.kubernetes.objects["volumeattachments"].clear)
    memory.fail("list volumeattachments", HttpError(503), times=1)
    await run(memory, "power cut", "w1", drain_timeout=5)
    assert 3 <= memory.clock.now < 10
    assert ["pvc-1" in warning for warning in memory.warnings] == [True] * warnings


@pytest.mark.parametrize(
    ("annotations", "is_cordoned", "stays", "warns"),
    [
        ([], True, True, False),
        ([TALOSCTL_CORDON], True, True, True),
        ([TALOSCTL_CORDON], False, False, False),
        ([TALOSCTL_CORDON, CORDON], True, False, False),
    ],
)
async def test_only_our_own_cordon_is_lifted(memory, tmp_path, monkeypatch, annotations, is_cordoned, stays, warns):
    request_report(tmp_path, monkeypatch)
    send(ProgramReport())
    memory.kubernetes.cordon("w1", *annotations)
    if not is_cordoned:
        memory.kubernetes.uncordon("w1")
    await run(memory, "staged upgrade", "w1")
    assert "evict app-w1" in memory.changes
    assert bool(memory.kubernetes.cordoned) is stays
    assert bool(memory.warnings) is bool(reported().deviating) is warns


@pytest.mark.parametrize("operation", ["upgrade", "wipe"])
async def test_cordon_without_a_known_author_stays(memory, operation):
    memory.kubernetes.nodes["w1"]["spec"]["unschedulable"] = True
    await run(memory, operation, "w1")
    assert memory.kubernetes.cordoned == ["w1"]
    assert memory.kubernetes.annotations("w1") == {}


async def test_failed_uncordon_does_not_hide_the_first_error(memory):
    memory.kubernetes.protected.add("app-w1")
    memory.fail("uncordon", HttpError(403))
    assert "default/app-w1" in await refusal(memory, "reboot", "w1")
    assert "w1: may still be cordoned" in memory.warnings[0]


@pytest.mark.parametrize(("name", "cause"), [("w1", "alarm"), ("cp1", "rejection"), ("cp1", "silence")])
async def test_failed_uncordon_of_a_drained_node_is_an_error(memory, name, cause):
    memory.kubernetes.cordon(name, CORDON)
    causes = {
        "alarm": partial(raise_alarm, memory),
        "rejection": partial(memory.fail, "uncordon", HttpError(403)),
        "silence": partial(memory.hang, "readyz"),
    }
    causes[cause]()
    async with outage_of(memory, name) as outage:
        with pytest.raises(OperationError, match=f"{name}: may still be cordoned"):
            await outage.restore(PriorState(was_serving=True))


async def test_alarm_that_the_next_control_plane_may_end_only_warns_of_the_cordon(memory):
    memory.kubernetes.cordon("cp1", CORDON)
    raise_alarm(memory)
    async with outage_of(memory, "cp1") as outage:
        await outage.restore(PriorState(was_serving=True))
    assert "cp1: may still be cordoned" in memory.warnings[0]


@pytest.mark.parametrize("was_serving", [True, False])
async def test_only_the_uncordon_of_a_drained_node_waits_long_for_kubernetes(memory, was_serving):
    memory.kubernetes.cordon("w1", CORDON)
    stall_kubernetes(memory)
    async with outage_of(memory, "w1", timeout=60) as outage:
        await outage.restore(PriorState(was_serving=was_serving))
    assert bool(memory.kubernetes.cordoned) is bool(memory.warnings) is not was_serving


@every_operation
async def test_failing_health_check_stops_the_drain(memory, ceph, operation):
    ceph.degrade()
    memory.kubernetes.add_pod("osd", "cp1")
    assert "HEALTH_WARN" in await refusal(memory, operation, "cp1", health_checks=CEPH_CHECKS)
    assert steps(memory) == []


@pytest.mark.parametrize(("operation", "name"), [("upgrade", "w1"), ("upgrade", "cp1"), ("wipe", "w1")])
async def test_operation_fails_if_the_workload_does_not_recover(memory, ceph, operation, name):
    memory.kubernetes.add_pod("osd", "cp1")
    memory.after("evict", ceph.degrade)
    assert "HEALTH_WARN" in await refusal(memory, operation, name, health_checks=CEPH_CHECKS)
    assert memory[name].boots == 2
    assert memory.kubernetes.cordoned == []


async def test_interrupted_drain_is_lifted_so_that_the_health_checks_can_pass(memory, ceph):
    memory.kubernetes.cordon("w1", CORDON)
    await run(memory, "upgrade", "w1", health_checks=CEPH_CHECKS)
    assert steps(memory) == ["uncordon w1", *DRAINED_UPGRADE]


async def test_interrupted_drain_continues_without_health_checks(memory):
    memory.kubernetes.cordon("w1", CORDON)
    await run(memory, "upgrade", "w1")
    assert steps(memory) == DRAINED_UPGRADE[1:]


async def test_variable_skips_the_health_checks_with_one_warning(memory, ceph, monkeypatch):
    ceph.degrade()
    monkeypatch.setenv(SKIP, "1")
    await run(memory, "upgrade", "w1", health_checks=CEPH_CHECKS)
    assert steps(memory) == DRAINED_UPGRADE
    (warning,) = memory.warnings
    assert SKIP in warning


@pytest.mark.parametrize("checks", [CEPH_CHECKS, HealthChecks()])
async def test_node_that_was_not_serving_skips_the_health_checks_and_says_so(memory, ceph, checks):
    memory.kubernetes.set_ready("w1", False)
    await run(memory, "wipe", "w1", health_checks=checks)
    assert ceph.polls == 0
    assert any("health checks" in warning for warning in memory.warnings) is bool(checks.checks)


@pytest.mark.parametrize(
    ("name", "is_schedulable", "is_checked"),
    [("w1", False, True), ("cp1", True, True), ("cp1", False, False), ("cp2", False, False)],
)
async def test_node_without_workload_pods_is_checked_if_it_can_get_some(memory, ceph, name, is_schedulable, is_checked):
    del memory.kubernetes.pods["app-w1"]
    del memory.kubernetes.nodes["cp2"]
    memory.kubernetes.nodes["cp1"]["spec"]["taints"] = [CONTROL_PLANE_TAINT]
    memory.kubernetes.add_pod("coredns", name, namespace="kube-system")
    checks = replace(CEPH_CHECKS, has_schedulable_control_planes=is_schedulable)
    async with outage_of(memory, name, health_checks=checks) as outage:
        await outage.restore(PriorState(was_serving=True))
    assert bool(ceph.polls) is is_checked


async def test_failing_health_check_names_the_nodes_that_it_may_miss(memory, ceph):
    async def observation():
        async with outage_of(memory, "w1", health_checks=CEPH_CHECKS) as outage:
            with pytest.raises(NotReady) as raised:
                await outage.node.wait_for_workload()
        return raised.value.seen

    ceph.degrade()
    assert "cordoned" not in await observation()
    memory.kubernetes.cordon("cp3")
    memory["w2"].power_off()
    seen = await observation()
    assert [name for name in memory.machines if name in seen] == ["cp3", "w2"]


async def test_single_poll_finds_a_problem_unless_the_checks_are_skipped(memory, ceph, monkeypatch):
    async with outage_of(memory, "w1") as outage:
        checks = await outage.node.find_checks()
        assert await outage.node.find_workload_problem(checks) is None
        ceph.degrade()
        assert await outage.node.find_workload_problem(checks)
        monkeypatch.setenv(SKIP, "1")
        assert await outage.node.find_checks() == ()


@every_operation
@pytest.mark.parametrize("name", ["cp1", "cp2"])
async def test_system_that_the_stack_file_does_not_list_stops_the_drain(memory, ceph, operation, name):
    ceph.degrade()
    memory.kubernetes.nodes["cp2"]["spec"]["taints"] = [CONTROL_PLANE_TAINT]
    memory.kubernetes.add_pod("osd", "cp2")
    assert "HEALTH_WARN" in await refusal(memory, operation, name, health_checks=HealthChecks(timeout=1))
    assert steps(memory) == []


async def test_disabled_preset_does_not_run(memory, ceph):
    ceph.degrade()
    await run(memory, "upgrade", "w1", health_checks=HealthChecks(detected=("longhorn",)))
    assert ceph.polls == 0


async def test_node_stays_up_while_it_is_unknown_which_systems_the_cluster_runs(memory):
    memory.fail("discover ceph.rook.io", HttpError(503))
    await refusal(memory, "reboot", "w1")
    assert steps(memory) == []


async def test_node_that_alone_degrades_the_storage_goes_down_and_is_awaited(memory, ceph):
    ceph.degrade()
    memory.kubernetes.add_pod("osd", "w1", namespace="rook-ceph", labels={"app": "rook-ceph-osd"})
    assert "HEALTH_WARN" in await refusal(memory, "upgrade", "w2", health_checks=HealthChecks(timeout=1))
    assert memory["w2"].boots == 1
    assert "HEALTH_WARN" in await refusal(memory, "upgrade", "w1", health_checks=HealthChecks(timeout=1))
    assert memory["w1"].boots == 2


@pytest.mark.parametrize("operation", ["config", "reboot", "power cut", "upgrade", "wipe", "removal"])
async def test_pod_without_a_controller_stops_the_outage_before_the_cordon(memory, operation):
    memory.kubernetes.add_pod("debug", "w1", owner="")
    assert "default/debug; delete the pods" in await refusal(memory, operation, "w1")
    assert steps(memory) == []


@pytest.mark.parametrize(
    "way_out", ["finished", "terminating", "static", "probe", "excluded", "disabled", "skipped", "no drain", "repair"]
)
async def test_pod_without_a_controller_may_be_harmless_or_accepted(memory, monkeypatch, way_out):
    metadata = {
        "terminating": {"deletionTimestamp": "2026-01-01T00:00:00Z"},
        "static": {"annotations": {"kubernetes.io/config.mirror": "1"}},
        "probe": {"labels": {"app.kubernetes.io/name": "talos-stacks-probe"}},
    }
    fields = {
        "excluded": {"health_checks": HealthChecks(workloads=WorkloadCheck(excluded_namespaces=("default",)))},
        "disabled": {"health_checks": HealthChecks(workloads=WorkloadCheck(is_enabled=False))},
        "no drain": {"drain_timeout": 0},
    }
    pod = memory.kubernetes.add_pod("debug", "w1", owner="", **metadata.get(way_out, {}))
    pod["status"]["phase"] = "Succeeded" if way_out == "finished" else "Running"
    monkeypatch.setenv(SKIP, "1" if way_out == "skipped" else "")
    memory["w1"].unmet = ("services",) if way_out == "repair" else ()
    await run(memory, "power cut", "w1", **fields.get(way_out, {}))
    assert memory.kubernetes.cordoned == ["w1"]
