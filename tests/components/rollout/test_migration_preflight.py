"""A kubeadm migration starts only after a clean preflight, which is not repeated while it is under way."""

import re
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout import migration_checks
from talos_stacks.components.rollout.context import RolloutContext

from talos_stacks.clients.kubernetes import Client, nodes
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.credentials import KubeadmCredentials
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node import kubernetes_node
from talos_stacks.lifecycle.node.spec import KubeadmMachine
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.machineconfig import make_plan
from talos_stacks.migration.kubeadm.preflight import MigrationTarget
from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.e2e.support.rehearsal import example_topology
from tests.migration.kubeadm import golden
from tests.topology.stacks import valid

CONTROL_PLANE = KubeadmMachine("cp-1", "192.0.2.1")
CREDENTIALS = Credentials(b"", b"", b"", kubeadm=KubeadmCredentials.of(b"", b"", b"", b"", token="abcdef"))


@pytest.fixture
def namespace(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """The kube-system namespace of a fake cluster with realistic objects."""
    kube_system: dict[str, Any] = {"metadata": {"name": "kube-system"}}

    async def ready_api(*_: object) -> Client:
        return golden.mock_api_client(kube_system)

    async def certificates(_: object) -> dict[str, str]:
        return {}

    monkeypatch.setattr(kubernetes_node, "ready_api", ready_api)
    monkeypatch.setattr(migration_checks.https, "certificates", certificates)
    monkeypatch.setattr(migration_checks, "project_folder", lambda: golden.CORP.parent)
    return kube_system


def context_of(topology, groups=None):
    return RolloutContext(topology, (), AsyncMock(return_value=CREDENTIALS), WaitOptions(), security_groups=groups)


async def start_migration(migrated: list[str], **kubeadm: Any) -> None:
    """Append to ``migrated`` if the preflight passes."""
    topology = load(valid("kubeadm", lambda raw: raw["kubeadm"].update(kubeadm)))
    async with migration_checks.require_preflight(context_of(topology), [CONTROL_PLANE]):
        migrated.append("node")


async def test_all_findings_block_the_migration_until_waived(
    namespace: dict[str, Any], capfd: pytest.CaptureFixture[str]
) -> None:
    migrated: list[str] = []
    with pytest.raises(pulumi.RunError) as raised:
        await start_migration(migrated)
    first, *errors = str(raised.value).splitlines()
    assert first == f"{len(errors)} errors; nothing was changed" and len(errors) > 5
    assert any("[clock]" in error and "pass evidence from those hosts" in error for error in errors)
    checks = sorted(set(re.findall(r"\[([\w-]+)\]$", str(raised.value), re.MULTILINE)))
    waivers = [{"check": check, "reason": "accepted"} for check in checks]
    assert migrated == [] and "annotations" not in namespace["metadata"]
    await start_migration(migrated, waivers=[*waivers, {"check": "cilium-envoy", "reason": "already fixed"}])
    assert "kubeadm.waivers: cilium-envoy matches no finding; remove it" in capfd.readouterr().err
    assert migrated == ["node"] and migration_checks.PASSED_ANNOTATION in namespace["metadata"]["annotations"]
    await start_migration(migrated)
    assert migrated == ["node"] * 2, "the preflight is not repeated"


@pytest.mark.parametrize(("stack", "is_limited"), [(valid("kubeadm"), False), (example_topology("takeover"), True)])
async def test_only_cloud_security_groups_limit_the_cni(
    namespace: dict[str, Any], monkeypatch: pytest.MonkeyPatch, stack: Any, is_limited: bool
) -> None:
    plans: list[MigrationTarget] = []
    monkeypatch.setattr(migration_checks, "preflight", lambda _, plan, *__: plans.append(plan))
    monkeypatch.setattr(migration_checks, "_enforce", lambda _: None)
    async with migration_checks.require_preflight(context_of(load(stack)), [CONTROL_PLANE]):
        assert [plan.opens_only_cilium_ports for plan in plans] == [is_limited]


async def test_node_evidence_is_read_from_a_folder(
    namespace: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "evidence").mkdir()
    (tmp_path / "evidence/all.yaml").write_text((golden.CORP / "evidence.yaml").read_text())
    monkeypatch.setattr(migration_checks, "project_folder", lambda: tmp_path)
    with pytest.raises(pulumi.RunError) as raised:
        await start_migration([], evidence="evidence")
    assert "[clock]" not in str(raised.value)


async def test_pass_is_not_recorded_if_the_snapshot_fails(
    namespace: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    class FailingSnapshot(list[str]):
        def append(self, _: str) -> None:
            raise SnapshotError("the snapshot cannot be stored")

    monkeypatch.setattr(migration_checks, "_enforce", lambda _: None)
    with pytest.raises(SnapshotError):
        await start_migration(FailingSnapshot())
    assert "annotations" not in namespace["metadata"]


@pytest.mark.parametrize("step", ["join", "cordon", "power off", "removal"])
async def test_preflight_runs_again_once_the_first_step_is_undone(namespace, monkeypatch, step):
    status = {"nodeInfo": {"osImage": "Debian"}, "conditions": [{"type": "Ready", "status": "True"}]}
    machines = valid("kubeadm")["kubeadm"]["nodes"]
    first, *others = (nodes.Node.of({"metadata": {"name": old["name"]}, "status": status}) for old in machines)
    changed = {
        "join": [first, replace(first, name="new", system="Talos (v1.14.9)")],
        "cordon": [replace(first, unschedulable=True)],
        "power off": [replace(first, ready=False)],
        "removal": [],
    }[step]

    async def registered(_):
        return iter([*changed, *others])

    monkeypatch.setattr(nodes, "nodes", registered)
    namespace["metadata"]["annotations"] = {migration_checks.PASSED_ANNOTATION: "2026-12-01T00:00:00Z"}
    migrated = []
    await start_migration(migrated)
    changed = [first]
    with pytest.raises(pulumi.RunError, match="clock"):
        await start_migration(migrated)
    assert migrated == ["node"]


@pytest.mark.parametrize(("protocol", "is_closed"), [("udp", True), ("tcp", False)])
async def test_node_ports_are_compared_with_the_security_groups_in_the_cloud(namespace, protocol, is_closed):
    stack, group = example_topology("takeover"), "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c91"
    stack["platform"]["securityGroups"] = [group]

    async def groups():
        return [
            {"id": group, "security_group_rules": [{"direction": "ingress", "ethertype": "IPv4", "protocol": protocol}]}
        ]

    with pytest.raises(pulumi.RunError) as raised:  # the cluster has other findings too
        async with migration_checks.require_preflight(context_of(load(stack), groups), [CONTROL_PLANE]):
            pass
    assert ("[service-ports]" in str(raised.value)) is is_closed


@pytest.mark.parametrize(("protocol", "is_closed"), [("udp", True), ("tcp", False), (None, True)])
async def test_each_step_reads_the_security_groups_again(namespace, monkeypatch, protocol, is_closed):
    """Without a protocol, the cloud does not return the group."""
    stack, group = example_topology("takeover"), "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c91"
    stack["platform"]["securityGroups"] = [group]
    topology, rule = load(stack), {"direction": "ingress", "ethertype": "IPv4", "protocol": protocol}
    groups = AsyncMock(return_value=[{"id": group, "security_group_rules": [rule]}] if protocol else [])
    with pytest.raises(pulumi.RunError) as raised:  # the cluster has other findings too
        await migration_checks.repeat_preflight(
            context_of(topology, groups), topology.kubeadm.nodes[0], [CONTROL_PLANE]
        )
    assert ("[service-ports]" in str(raised.value)) is is_closed


async def test_preflight_compares_the_machine_configs_with_the_cluster(namespace):
    plan = make_plan(valid("kubeadm"), patches=ROOT / "patches")
    context = context_of(plan.topology)
    context.registry.configs["cp-2"] = pulumi.Output.from_input(plan.final_config(plan.topology.node("cp-2")).text)
    with pytest.raises(pulumi.RunError, match=r"cp-2 and the kubeadm API servers would reject .*\[token-issuer\]"):
        async with migration_checks.require_preflight(context, [CONTROL_PLANE]):
            pytest.fail("a node would join")


async def test_evidence_that_cannot_be_read_stops_the_migration(namespace):
    with pytest.raises(pulumi.RunError, match=r"kubeadm\.evidence: missing cannot be read"):
        await start_migration(migrated := [], evidence="missing")
    assert migrated == [] and "annotations" not in namespace["metadata"]
