"""The health checks of the workload, against objects in memory."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, cast, get_args

import pytest

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.volumes import volumes_to_detach
from talos_stacks.core import progress
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.presets import PRESETS, find_checks
from talos_stacks.lifecycle.workload.probe import NO_MATCH_SECONDS, UNPROVEN_SECONDS, Scope, WorkloadProbe
from talos_stacks.lifecycle.workload.spec import PRESET_NAMES, Check, HealthChecks
from talos_stacks.simulator.machine.mini_apiserver.objects import merge_patch
from talos_stacks.simulator.settings import STORAGE_SYSTEMS
from talos_stacks.topology.rollout import Preset
from tests.docs.outputs import assert_documented

Json = dict[str, Any]
CEPH, LONGHORN, POSTGRES = "/apis/ceph.rook.io/v1", "/apis/longhorn.io/v1beta2", "/apis/postgresql.cnpg.io/v1"
EARLIER, LATER = "2026-01-01T10:00:00Z", "2026-01-01T11:00:00Z"
CUSTOM = Check(api_version="apps/v1", kind="StatefulSet", expr="status.readyReplicas == spec.replicas")


class Api:
    """Answers each GET from a mapping of paths."""

    def __init__(self) -> None:
        self.paths: Json = {"/api/v1/pods": {"items": []}, "/api/v1/namespaces/data/pods": {"items": []}}
        self.client = cast(Client, self)

    def put(self, root: str, kind: str, *items: Json) -> None:
        plural = f"{kind.lower()}s"
        self.paths.setdefault(root, {"resources": []})["resources"].append(
            {"name": plural, "kind": kind, "namespaced": True}
        )
        self.paths[f"{root}/{plural}"] = {"items": list(items)}

    async def get(self, path: str, **_: str) -> Json:
        if path not in self.paths:
            raise KubernetesError("test", 404, "not found")
        return cast(Json, self.paths[path])

    async def waits_for(self, probe: WorkloadProbe) -> str:
        unmet = await probe.poll(self.client)
        return unmet.waiting_for if unmet else ""


def named(name: str, **content: Any) -> Json:
    return {"metadata": {"name": name, "namespace": "data"}, **content}


def ready_pod(name: str) -> Json:
    containers = [{"state": {"running": {"startedAt": EARLIER}}}]
    conditions = [{"type": "Ready", "status": "True"}]
    pod = named(name, status={"conditions": conditions, "containerStatuses": containers, "podIP": "10.244.0.1"})
    return dict(merge_patch(pod, {"metadata": {"labels": {"cnpg.io/cluster": "db"}}}))


def test_stack_file_and_lab_have_every_preset() -> None:
    assert tuple(PRESETS) == get_args(Preset) == STORAGE_SYSTEMS == PRESET_NAMES


def test_checks_reach_the_provider_unchanged() -> None:
    checks = HealthChecks((Check("longhorn"), replace(CUSTOM, labels={"app": "kafka"})), 60, True)
    assert HealthChecks.parse(checks.text) == checks
    assert HealthChecks.parse(checks.passed().text).detected == ()
    assert HealthChecks.parse("") == HealthChecks()


async def test_ceph_passes_only_with_a_healthy_report_from_after_the_start() -> None:
    api, probe, results = Api(), WorkloadProbe([Check("rook-ceph")]), []
    for health, minute in (("OK", 1), ("OK", 1), ("WARN", 2), ("OK", 3)):
        details = {"OSD_DOWN": {}} if health == "WARN" else {}
        ceph = {"health": f"HEALTH_{health}", "lastChecked": f"2026-01-01T10:0{minute}:00Z", "details": details}
        api.put(CEPH, "CephCluster", named("ceph", status={"ceph": ceph}))
        results.append(await api.waits_for(probe))
    assert results == [
        *["a new status of CephCluster data/ceph"] * 2,
        "CephCluster data/ceph to be healthy (status.ceph.health is HEALTH_WARN (OSD_DOWN), not HEALTH_OK)",
        "",
    ]
    assert_documented("health-check-wait", progress.wait(NodeRef("worker-01", "10.0.0.21"), results[2]))


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"volume": {"status": {"robustness": "degraded"}}}, "status.robustness is degraded"),
        ({"volume": {"status": {"state": "detached", "robustness": "unknown"}}, "pod": {"status": None}}, ""),
        ({"volume": {"status": {"state": "detached", "robustness": "faulted"}}}, "status.robustness is faulted"),
        ({"volume": {"status": {"state": "attaching"}}}, "status.state is attaching"),
        ({"pod": {"status": {"containerStatuses": [{"state": {"running": {"startedAt": LATER}}}]}}}, "only 0 of 1"),
        ({"pod": {"status": None}}, "only 0 of 1"),
        ({"replica": {"spec": {"failedAt": LATER}}}, "only 0 of 1"),
        ({"replica": {"spec": {"healthyAt": ""}}}, "only 0 of 1"),
    ],
)
async def test_longhorn_needs_replicas_that_are_newer_than_their_pods(
    changes: Mapping[str, Json], problem: str
) -> None:
    volume = named("pvc", spec={"numberOfReplicas": 1}, status={"state": "attached", "robustness": "healthy"})
    spec = {"volumeName": "pvc", "healthyAt": EARLIER, "lastHealthyAt": EARLIER}
    replica = named("pvc-r", spec=spec, status={"currentState": "running", "instanceManagerName": "manager"})
    api = Api()
    api.put(LONGHORN, "Volume", merge_patch(volume, changes.get("volume", {})))
    api.put(LONGHORN, "Replica", merge_patch(replica, changes.get("replica", {})))
    api.put("/api/v1", "Pod", merge_patch(ready_pod("manager"), changes.get("pod", {})))
    result = await api.waits_for(WorkloadProbe([Check("longhorn")]))
    assert problem in result and bool(result) == bool(problem)


@pytest.mark.parametrize(
    ("status", "pod", "problem"),
    [
        ({}, {}, ""),
        ({"readyInstances": None}, {}, "status.readyInstances is 0, not 1"),
        ({"phase": "Failing over"}, {}, 'status.phase is "Failing over"'),
        ({"targetPrimary": "db-2"}, {}, "the primary is changing to db-2"),
        ({}, {"metadata": {"deletionTimestamp": LATER}}, "pod db-1 is not ready"),
        ({}, {"status": {"podIP": "10.244.0.2"}}, "its status is older than pod db-1"),
        ({"readyInstances": None, "conditions": [{"type": "cnpg.io/hibernation", "status": "True"}]}, {}, ""),
        ({"readyInstances": None, "conditions": [{"type": "cnpg.io/hibernation", "reason": "DeletingPods"}]}, {}, ""),
    ],
)
async def test_postgres_needs_a_status_that_matches_its_pods(status: Json, pod: Json, problem: str) -> None:
    healthy = {"readyInstances": 1, "phase": "Cluster in healthy state", "currentPrimary": "db-1"}
    healthy |= {"targetPrimary": "db-1", "instancesReportedState": {"db-1": {"ip": "10.244.0.1"}}}  # type: ignore[dict-item]
    api = Api()
    api.put(POSTGRES, "Cluster", named("db", spec={"instances": 1}, status=merge_patch(healthy, status)))
    api.put("/api/v1", "Pod", merge_patch(ready_pod("db-1"), pod))
    result = await api.waits_for(WorkloadProbe([Check("cloudnative-pg")]))
    assert problem in result and bool(result) == bool(problem)


@pytest.mark.parametrize(("ready_since", "needs_hold"), [(LATER, False), ("2026-01-01T09:00:00Z", True)])
async def test_postgres_without_addresses_needs_a_newer_ready_condition_or_a_hold(
    ready_since: str, needs_hold: bool
) -> None:
    status = {"readyInstances": 1, "phase": "Cluster in healthy state", "instancesReportedState": {"db-1": {}}}
    conditions = [{"type": "Ready", "status": "True", "lastTransitionTime": ready_since}]
    api, now = Api(), [0.0]
    api.put(POSTGRES, "Cluster", named("db", spec={"instances": 1}, status={**status, "conditions": conditions}))
    api.put("/api/v1", "Pod", ready_pod("db-1"))
    probe = WorkloadProbe([Check("cloudnative-pg")], clock=lambda: now[0])
    assert ("to pass for 60 s" in await api.waits_for(probe)) is needs_hold
    now[0] = UNPROVEN_SECONDS
    assert not await api.waits_for(probe)


@pytest.mark.parametrize(
    ("nodes", "selector", "passes"), [(1, {}, True), (0, {}, False), (1, {"labels": {"app": "db"}}, False)]
)
async def test_longhorn_without_volumes_passes_only_if_installed_and_without_a_selector(
    nodes: int, selector: Json, passes: bool
) -> None:
    api = Api()
    api.put(LONGHORN, "Volume")
    api.put(LONGHORN, "Replica")
    api.put(LONGHORN, "Node", *[named("w1")] * nodes)
    assert (not await api.waits_for(WorkloadProbe([Check("longhorn", **selector)]))) is passes


@pytest.mark.parametrize("check", [*map(Check, PRESETS), CUSTOM], ids=[*PRESETS, "custom"])
async def test_missing_kind_and_empty_selection_are_errors(check: Check) -> None:
    api, target = Api(), PRESETS.get(check.preset, check)
    missing = await WorkloadProbe([check]).poll(api.client)
    assert missing and missing.final and f"the cluster has no kind {target.kind}" in missing.seen
    api.put(f"/apis/{target.api_version}", target.kind, named("other"))
    empty = await WorkloadProbe([replace(check, name="mine")]).poll(api.client)
    assert empty and empty.final_after == NO_MATCH_SECONDS and empty.seen == f"there is no {target.kind} named mine"


async def test_custom_check_must_hold_without_a_break() -> None:
    api, now, results = Api(), [0.0], []
    probe = WorkloadProbe([replace(CUSTOM, hold_for=60)], clock=lambda: now[0])
    for now[0], ready in ((0, 3), (50, 2), (70, 3), (129, 3), (130, 3)):
        api.put("/apis/apps/v1", "StatefulSet", named("kafka", spec={"replicas": 3}, status={"readyReplicas": ready}))
        results.append(await api.waits_for(probe))
    assert [bool(result) for result in results] == [True, True, True, True, False]
    assert "StatefulSet data/kafka to be healthy (status.readyReplicas is 2, spec.replicas is 3;" in results[1]


async def test_custom_check_needs_a_new_heartbeat_and_the_current_generation() -> None:
    api, probe, results = Api(), WorkloadProbe([replace(CUSTOM, expr="true", heartbeat="status.at")]), []
    for status in ({"at": 1}, {}, {"at": 2, "observedGeneration": 1}, {"at": 2, "observedGeneration": 2}):
        api.put(
            "/apis/apps/v1", "StatefulSet", merge_patch(named("kafka", status=status), {"metadata": {"generation": 2}})
        )
        results.append(await api.waits_for(probe))
    assert "a new status" in results[0] and "cannot be evaluated" in results[1]
    assert "status.observedGeneration is 1, not 2" in results[2] and not results[3]


async def test_expression_that_is_not_boolean_is_an_error() -> None:
    api = Api()
    api.put("/apis/apps/v1", "StatefulSet", named("kafka", status={"readyReplicas": 3}))
    unmet = await WorkloadProbe([replace(CUSTOM, expr="status.readyReplicas")]).poll(api.client)
    assert unmet and unmet.final and "neither true nor false" in unmet.seen


async def test_each_system_with_objects_gets_its_preset_unless_a_check_selects_its_kind() -> None:
    api = Api()
    api.put(CEPH, "CephCluster", named("ceph"))
    api.put(LONGHORN, "Volume")
    assert await find_checks(api.client, HealthChecks((CUSTOM,))) == (CUSTOM, Check("rook-ceph"))
    assert await find_checks(api.client, HealthChecks(detected=("longhorn",))) == ()
    own = Check(api_version="ceph.rook.io/v1", kind="CephCluster", expr="true")
    for check in (Check("rook-ceph", namespace="data"), own):
        assert await find_checks(api.client, HealthChecks((check,))) == (check,)


@pytest.mark.parametrize(
    ("osds", "excused"),
    [({"w1": False, "w2": True, "w3": True}, ["w1"]), ({"w1": False, "w2": False, "w3": True}, [])],
)
async def test_only_the_node_with_all_unhealthy_osds_may_go_down(osds, excused) -> None:
    api = Api()
    pods = [(ready_pod(node) if osds[node] else named(node)) | {"spec": {"nodeName": node}} for node in osds]
    api.paths["/api/v1/namespaces/data/pods"] = {"items": pods}
    api.put(CEPH, "CephCluster", named("ceph", status={"ceph": {"health": "HEALTH_WARN"}}))
    scopes = [Scope(node, is_going_down=True) for node in (*osds, "w4")] + [Scope("w1"), Scope()]
    probes = {scope: WorkloadProbe([Check("rook-ceph")], scope, needs_proof=False) for scope in scopes}
    assert [scope.node for scope, probe in probes.items() if not await api.waits_for(probe)] == excused


async def test_volumes_of_remaining_pods_and_other_nodes_need_not_detach() -> None:
    api, attached = Api(), {"evicted": "w1", "daemon": "w1", "elsewhere": "w2"}
    specs = ({"nodeName": node, "source": {"persistentVolumeName": name}} for name, node in attached.items())
    api.put("/apis/storage.k8s.io/v1", "VolumeAttachment", *({"spec": spec} for spec in specs))
    claims = [{"persistentVolumeClaim": {"claimName": "logs"}}]
    api.put("/api/v1", "Pod", named("agent", spec={"nodeName": "w1", "volumes": claims}))
    api.paths["/api/v1/namespaces/data/persistentvolumeclaims/logs"] = {"spec": {"volumeName": "daemon"}}
    assert await volumes_to_detach(api.client, "w1") == ["evicted"]
