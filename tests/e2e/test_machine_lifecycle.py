"""VMs on every platform: a creation that fails, a change that powers them off, and an early retirement."""

import re
from dataclasses import dataclass
from itertools import groupby
from typing import Any

import pytest

from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.limits import room_for
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.state_entries import machines_by_node

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@dataclass(frozen=True)
class Platform:
    reason: str
    """The platform's reason why it cannot run a VM that it has created."""
    resize: dict[str, Any]
    shuts_down: bool = False
    """Whether Talos is shut down over its API before the resize."""


PLATFORMS = {
    "openstack": Platform("Quota exceeded for instances", {"flavor": "m1.xlarge"}),
    "proxmox": Platform("cannot allocate the memory", {"memory": 8192}, shuts_down=True),
    "scaleway": Platform("out of stock", {"type": "PRO2-XS"}),
}
CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"


def start(rehearsal: Rehearsal, kind: str, *, more_control_planes: int = 0, worker: bool = True) -> list[str]:
    """Start a lab without deploying anything, and return the names of the control planes."""
    rehearsal.topology = topology = small_cluster(kind)
    first, *workers = topology["nodes"]
    more = [{**first, "name": f"small-cp{n}", "address": f"10.30.0.11{n}"} for n in range(2, 2 + more_control_planes)]
    topology["nodes"] = [first, *more, *(workers if worker else ())]
    if more and kind == "scaleway":
        topology |= {"endpoint": "https://10.30.0.100:6443", "apiServer": {"loadBalancers": ["10.30.0.100"]}}
        topology["platform"]["loadBalancer"] = "LB-S"
    elif more:
        topology["network"]["vip"] = "10.30.0.100"
    rehearsal.save()
    rehearsal.start()
    return [node["name"] for node in (first, *more)]


def resize(rehearsal: Rehearsal, kind: str, *names: str) -> None:
    for name in names:
        rehearsal.node(name).update(PLATFORMS[kind].resize)
    rehearsal.save()


def assert_settled(rehearsal: Rehearsal, *names: str) -> None:
    """Assert that exactly these machines exist, and that `status` finds nothing broken, cordoned or left to do."""
    assert set(machines_by_node(rehearsal.state())) == set(rehearsal.machines()) == set(names)
    rehearsal.cli("status")
    assert rehearsal.journal("violation") == []


@pytest.mark.parametrize("kind", PLATFORMS)
def test_failed_vm_is_replaced_then_vms_are_resized_and_retired(rehearsal: Rehearsal, kind: str) -> None:
    *staying, retiring = start(rehearsal, kind, more_control_planes=2)
    with room_for(3, rehearsal.project.parent):
        assert PLATFORMS[kind].reason in rehearsal.up(fails=True)
    assert "is replaced, because its creation failed" in rehearsal.up()

    since = len(rehearsal.journal())
    rehearsal.node(retiring)["retire"] = True
    resize(rehearsal, kind, *staying, WORKER)
    output = rehearsal.up()
    drained = re.findall(r"(\S+) \(\S+\): its machine is powered off for this change; draining it first", output)
    assert set(drained) == {*staying, WORKER}
    assert "protect" not in output
    entries = [entry for entry in rehearsal.journal()[since:] if entry["machine"] != retiring]
    events = ((entry["machine"], entry["event"]) for entry in entries if entry["event"] in ("power-off", "boot"))
    steps = [step for step, _ in groupby(events)]  # the platform also stops a machine that has shut down
    order = [name for name, _ in steps[::2]]
    assert steps == [(name, event) for name in order for event in ("power-off", "boot")]
    assert (sorted(order[:2]), order[2:]) == (sorted(staying), [WORKER])
    shut_down = {entry["machine"] for entry in entries if entry.get("method") == "Shutdown"}
    assert shut_down == (set(order) if PLATFORMS[kind].shuts_down else set())
    assert_settled(rehearsal, *staying, WORKER)


@pytest.mark.parametrize("kind", PLATFORMS)
def test_failed_vm_recovers_after_refresh_and_killed_resize_resumes(rehearsal: Rehearsal, kind: str) -> None:
    start(rehearsal, kind, worker=False)
    with room_for(0, rehearsal.project.parent):
        rehearsal.up(fails=True)
        assert "the creation of its VM failed" in rehearsal.cli("status", fails=True)
        assert PLATFORMS[kind].reason in rehearsal.cli("replace", CONTROL_PLANE, "--yes", fails=True)
    assert rehearsal.steps("--refresh")
    rehearsal.up("--refresh")

    resize(rehearsal, kind, CONTROL_PLANE)
    kill_and_recover(rehearsal, "power-off")
    rehearsal.up()
    assert rehearsal.steps() == {}
    assert_settled(rehearsal, CONTROL_PLANE)


@pytest.mark.parametrize("kind", PLATFORMS)
def test_control_plane_that_an_earlier_release_protected_can_retire(rehearsal: Rehearsal, kind: str) -> None:
    *staying, retiring = start(rehearsal, kind, more_control_planes=1, worker=False)
    rehearsal.up()
    rehearsal.pulumi("state", "protect", "--yes", machines_by_node(rehearsal.state())[retiring]["urn"])
    rehearsal.node(retiring)["retire"] = True
    resize(rehearsal, kind, retiring)  # which must not reach the VM, as it has no gates
    assert "run `up` once more to delete the VM" in rehearsal.up()
    assert rehearsal.machines_with("etcd-left") and not rehearsal.journal("power-off")
    assert f"{retiring}: delete its VM" in rehearsal.cli("status", fails=True)
    rehearsal.up()
    assert_settled(rehearsal, *staying)
