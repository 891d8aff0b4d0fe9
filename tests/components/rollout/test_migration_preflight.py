"""No machine of a kubeadm cluster gives way before a clean preflight of the living cluster, and it is asked once."""

import re
from pathlib import Path
from typing import Any

import pulumi
import pytest

from components.rollout import migration_preflight as preflight
from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubeadm import Access
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.spec import KubeadmMachine
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.migration.kubeadm.preflight import Plan
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import of_stack
from tests.migration.kubeadm import golden
from tests.topology.stacks import valid

PLANE = KubeadmMachine("cp-1", "192.0.2.1")
CREDENTIALS = Credentials(b"", b"", b"", kubeadm=Access.of(b"", b"", b"", b"", token="abcdef"))


@pytest.fixture
def namespace(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """kube-system of a realistic cluster, which answers."""
    found: dict[str, Any] = {"metadata": {"name": "kube-system"}}

    async def ready_api(*_: object) -> Client:
        return golden.living(found)

    async def certificates(_: object) -> dict[str, str]:
        return {}

    monkeypatch.setattr(preflight, "ready_api", ready_api)
    monkeypatch.setattr(preflight.https, "certificates", certificates)
    monkeypatch.setattr(preflight, "PROJECT", golden.CORP.parent)
    return found


async def begins(moved: list[str], **kubeadm: Any) -> None:
    """Let a machine move when it may."""
    topology = load(valid("kubeadm", lambda raw: raw["kubeadm"].update(kubeadm)))
    async with preflight.passed(topology, [PLANE], CREDENTIALS, Patience()):
        moved.append("machine")


async def test_everything_that_stands_in_the_way_is_said_at_once_until_it_is_waived(
    namespace: dict[str, Any], capfd: pytest.CaptureFixture[str]
) -> None:
    moved: list[str] = []
    with pytest.raises(pulumi.RunError) as refused:
        await begins(moved)
    first, *faults = str(refused.value).splitlines()
    assert first == f"{len(faults)} faults; nothing was changed" and len(faults) > 5
    assert any("[clock]" in fault and "hand in evidence from there" in fault for fault in faults)
    checks = sorted(set(re.findall(r"\[([\w-]+)\]$", str(refused.value), re.MULTILINE)))
    waivers = [{"check": check, "reason": "right here"} for check in checks]
    assert moved == [] and "annotations" not in namespace["metadata"]
    await begins(moved, waivers=[*waivers, {"check": "cilium-envoy", "reason": "it was cured since"}])
    assert "kubeadm.waivers: cilium-envoy waives nothing; leave it out" in capfd.readouterr().err
    assert moved == ["machine"] and preflight.NOTE in namespace["metadata"]["annotations"]
    await begins(moved)
    assert moved == ["machine"] * 2, "it is not asked for again"


@pytest.mark.parametrize(("stack", "alone"), [(valid("kubeadm"), False), (of_stack("takeover"), True)])
async def test_security_groups_of_a_cloud_open_the_ports_of_one_cni_alone(
    namespace: dict[str, Any], monkeypatch: pytest.MonkeyPatch, stack: Any, alone: bool
) -> None:
    plans: list[Plan] = []
    monkeypatch.setattr(preflight, "preflight", lambda _, plan, *__: plans.append(plan))
    monkeypatch.setattr(preflight, "_judge", lambda _: None)
    async with preflight.passed(load(stack), [PLANE], CREDENTIALS, Patience()):
        assert [plan.opens_cilium_alone for plan in plans] == [alone]


async def test_what_machines_say_of_themselves_is_handed_over_in_a_folder(
    namespace: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "evidence").mkdir()
    (tmp_path / "evidence/all.yaml").write_text((golden.CORP / "evidence.yaml").read_text())
    monkeypatch.setattr(preflight, "PROJECT", tmp_path)
    with pytest.raises(pulumi.RunError) as refused:
        await begins([], evidence="evidence")
    assert "[clock]" not in str(refused.value)


async def test_a_move_that_did_not_begin_is_asked_for_again(
    namespace: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    class Nowhere(list[str]):
        def append(self, _: str) -> None:
            raise SnapshotError("there is no place for a snapshot")

    monkeypatch.setattr(preflight, "_judge", lambda _: None)
    with pytest.raises(SnapshotError):
        await begins(Nowhere())
    assert "annotations" not in namespace["metadata"]
