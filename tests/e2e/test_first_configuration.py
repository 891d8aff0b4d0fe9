"""The first configuration of a new cluster."""

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import CONTRACT_1_12, TALOS

pytestmark = pytest.mark.stack

UNREACHABLE = "lab-controlplane-02"


@pytest.mark.exhaustive
def test_second_update_corrects_a_bad_first_configuration(rehearsal: Rehearsal) -> None:
    control_planes = [node["name"] for node in rehearsal.topology["nodes"] if node["role"] == "controlplane"]
    rehearsal.topology["rollout"] = {"timeout": 10}
    rehearsal.save()
    rehearsal.start()
    for name in control_planes:
        rehearsal.fault(name, "never-back")
    rehearsal.up(fails=True)
    assert rehearsal.journal("etcd-bootstrap") == []
    for name in control_planes:
        rehearsal.clear(name, "never-back")
        rehearsal.power(name, "cycle")
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.save()
    rehearsal.patch("all/90-change.yaml", "machine:\n  sysctls:\n    vm.swappiness: '1'\n")
    rehearsal.up()
    assert len(rehearsal.journal("etcd-bootstrap")) == 1
    assert rehearsal.journal("violation") == []


@pytest.mark.exhaustive
def test_first_update_stops_at_each_broken_machine_and_resumes(rehearsal: Rehearsal) -> None:
    first, worker = "lab-controlplane-01", rehearsal.node("lab-worker-01")
    rehearsal.topology["nodes"].remove(rehearsal.node("lab-worker-02"))
    rehearsal.topology["rollout"] = {"timeout": 15}
    rehearsal.topology["platform"]["volumes"] = {"local": {"disk": "data", "minSize": "1GiB"}}
    worker["disks"] = {"data": {"serial": "DATA"}}
    rehearsal.save()
    rehearsal.start()

    install_disk, worker["installDisk"] = worker["installDisk"], "/dev/disk/by-id/nope"
    rehearsal.save()
    rehearsal.fault(UNREACHABLE, "refuse")
    for output in (rehearsal.cli("doctor", fails=True), rehearsal.up(fails=True)):
        assert 'installDisk: "/dev/disk/by-id/nope" in disk.symlinks matches no writable disk' in output
        assert "serial: DATA" in output and UNREACHABLE in output
    assert rehearsal.journal("configuration") == []
    rehearsal.clear(UNREACHABLE, "refuse")
    status = rehearsal.cli_result("status")
    assert status.returncode == 2 and f"Talos {TALOS}" in status.stdout and "quorum" not in status.stdout

    # A silent control plane might have etcd data, and then a bootstrap would create a second cluster.
    worker["installDisk"] = install_disk
    rehearsal.topology["rollout"] = {"timeout": 30}
    rehearsal.save()
    rehearsal.fault(UNREACHABLE, "never-back")
    rehearsal.fault(worker["name"], "volume-fails")
    assert "for the node to report its etcd state, since a second bootstrap" in rehearsal.up(fails=True)
    assert rehearsal.journal("etcd-bootstrap") == []

    rehearsal.clear(UNREACHABLE, "never-back")
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.save()
    for output in (rehearsal.up(fails=True), rehearsal.cli("status", fails=True)):
        assert "volume u-local: is in phase failed: " in output

    rehearsal.clear(worker["name"], "volume-fails")
    assert "u-local" not in rehearsal.up()
    assert rehearsal.machines_with("etcd-bootstrap") == [first]
    assert rehearsal.journal("violation") == []


@pytest.mark.exhaustive
def test_staged_mode_on_talos_1_12_applies_first_config_and_stages_next(rehearsal: Rehearsal) -> None:
    rehearsal.topology["nodes"] = rehearsal.topology["nodes"][:1]
    rehearsal.topology["versions"] = dict(CONTRACT_1_12)
    rehearsal.topology["rollout"] = {"applyMode": "staged"}
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    assert rehearsal.steps() == {}
    rehearsal.patch("all/90-change.yaml", "machine:\n  sysctls:\n    vm.swappiness: '1'\n")
    rehearsal.up()
    assert [entry["mode"] for entry in rehearsal.journal("configuration")] == ["NO_REBOOT", "STAGED"]
