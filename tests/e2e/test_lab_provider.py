"""The lab's own provider, which nothing holds back here: the nodes have fixed addresses and no ``machine``."""

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.machine.invariants import QUORUM
from tests.e2e.support.own_machines import OwnMachines

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

NODES = ("cp-1", "cp-2", "cp-3", "worker-1")


@pytest.fixture
def lab(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_STORAGE", "rook-ceph")
    lab = OwnMachines(tmp_path)
    for number, name in enumerate(NODES, start=11):
        lab.change(name, linked=False, address=f"10.40.0.{number}")
    with lab.deployed():
        yield lab


def test_machines_lose_power_without_a_drain(lab):
    assert lab.members() == {name: f"{name}.1" for name in NODES}
    assert lab.journal("violation") == []

    lab.change("worker-1", size="large")
    assert lab.steps() == {"Machine worker-1": "update"}
    lab.up("--target", "**Machine::worker-1")
    assert lab.machines_with("pods-killed") == ["worker-1.1"]

    lab.fault("cp-1.1", "reboot-late", seconds=3600)
    lab.fault("cp-2.1", "reboot-late", seconds=3600)
    lab.change("cp-1", "cp-2", size="large")
    lab.up("--target", "**Machine::cp-1", "--target", "**Machine::cp-2")
    assert QUORUM in {entry["invariant"] for entry in lab.journal("violation")}

    control.delete_machine("worker-1.1", at=lab.run.socket)
    lab.pulumi("refresh", "--yes", "--skip-preview", "--target", "**Machine::worker-1")
    assert {it["id"] for it in lab.state() if it["type"] == "lab:index:Machine"} == {"cp-1.1", "cp-2.1", "cp-3.1"}


def test_destroy_deletes_the_machines(lab):
    lab.pulumi("destroy", "--yes", "--skip-preview", "--ignore-protect")
    assert lab.machines() == {}
