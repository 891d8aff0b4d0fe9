"""Whole stacks whose nodes get other addresses."""

from pathlib import Path

import pytest

from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.patches import token_issuer
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

NODE = "small-controlplane"


def single_node(folder: Path, platform: str) -> Rehearsal:
    stack = Rehearsal(folder)
    stack.topology = small_cluster(platform) | {"rollout": {"timeout": 90}}
    stack.topology["network"]["interface"] = "eth0"
    del stack.topology["nodes"][1:]
    stack.save()
    return stack


def move_to_another_subnet(stack: Rehearsal) -> None:
    stack.topology["network"] |= {"nodes": "10.31.0.0/24", "gateway": "10.31.0.2"}
    stack.node(NODE)["address"] = "10.31.0.150"
    stack.patch("controlplane/90-issuer.yaml", token_issuer("https://10.30.0.111:6443"))
    stack.save()


def assert_moved_with_one_boot(stack: Rehearsal, since: int) -> None:
    assert stack.machines_with("boot", since) == stack.machines_with("moved", since) == [NODE]
    assert stack.journal("wiped") == stack.journal("deleted") == stack.journal("violation") == []
    outputs = stack.outputs(secrets=True)
    for name in ("endpoint", "nodes", "talosconfig", "kubeconfig"):
        assert ("10.31.0.150" in str(outputs[name]), "10.30.0.111" in str(outputs[name])) == (True, False), name


def test_only_vm_moves_to_another_subnet_and_keeps_its_id(tmp_path: Path) -> None:
    with single_node(tmp_path, "proxmox").deployed() as stack:
        since = len(stack.journal())
        move_to_another_subnet(stack)
        shown = stack.cli("up", "--yes")
        assert f"Drained and rebooted: {NODE}" in shown and f"{NODE}: 10.30.0.111 -> 10.31.0.150" in shown
        for false_alarm in ("Unreachable", "also still has", "lock you out", "could not be queried"):
            assert false_alarm not in shown
        assert [it["id"] for it in stack.state() if it["type"].endswith(":VmLegacy")] == ["111"]
        assert stack.steps() == {}
        assert_moved_with_one_boot(stack, since)


@pytest.mark.parametrize(("platform", "event"), [("bare-metal", "reboot"), ("proxmox", "power-off")])
def test_killed_move_resumes(tmp_path: Path, platform: str, event: str) -> None:
    with single_node(tmp_path, platform).deployed() as stack:
        since = len(stack.journal())
        move_to_another_subnet(stack)
        kill_and_recover(stack, event)
        stack.cli("up", "--yes")
        assert_moved_with_one_boot(stack, since)


def test_vm_gets_a_volume_in_the_outage_of_its_move(tmp_path: Path) -> None:
    stack = Rehearsal(tmp_path)
    stack.topology = small_cluster("proxmox") | {"rollout": {"timeout": 90}}
    stack.save()
    with stack.deployed():
        since = len(stack.journal())
        stack.node("small-worker").update(address="10.30.0.150", volumes={"data": {"slot": 1, "size": 10}})
        stack.save()
        stack.up()
        assert stack.machines_with("boot", since) == stack.machines_with("moved", since) == ["small-worker"]
