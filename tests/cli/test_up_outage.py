"""What `talos-stacks up` does with the program's report about Proxmox VE hosts, with a fake Pulumi."""

import json

import pytest

from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core import tokens
from talos_stacks.state.machine_changes import Disk, MachineChange, ReportedVm
from talos_stacks.state.proxmox import HostOutage
from tests.cli.updates import fake_updates, step
from tests.reports import fake_report
from tests.terminal import on_terminal

pytestmark = pytest.mark.usefixtures("named_stack")

JOIN = {"op": "create", "urn": f"urn:pulumi:lab::talos-stacks::{tokens.CONFIGURATION_APPLY}::lab-worker-01"}
FENCE = "sed -i '/^onboot:/d' /etc/pve/nodes/pve2/qemu-server/121.conf"


@pytest.fixture(autouse=True)
def updates(checkout, fake_pulumi, monkeypatch):
    """An empty stack."""
    (fake_pulumi / "whoami").write_text(json.dumps({"url": "gs://state"}))
    (fake_pulumi / "stack").write_text("{}")
    return fake_updates(monkeypatch)


def report(fake_pulumi, outage, *errors, steps=()):
    fake_report(fake_pulumi, outage=outage)
    diagnostics = [{"severity": "error", "message": error} for error in errors]
    (fake_pulumi / "preview").write_text(json.dumps({"steps": steps, "diagnostics": diagnostics}))


def test_stop_of_a_stale_vm_is_a_step_that_needs_a_confirmation(run, updates, fake_pulumi):
    report(fake_pulumi, HostOutage(stale_vms={"121": "w1"}))
    assert (run("up")[0], updates.options) == (0, [])
    report(fake_pulumi, HostOutage(stale_vms={"121": "w1"}, stopping={"121": "w1"}))
    code, out, err = run("up")
    assert (code, updates.options) == (1, []) and "confirm with --yes" in err
    assert "stop VM 121, the stale VM of w1" in out and "no changes" not in out
    assert (run("up", "--yes")[0], len(updates.options)) == (0, 1)


@pytest.mark.parametrize("command", ["up", "preview"])
@pytest.mark.parametrize(("migrated", "refreshes"), [({}, 0), ({"w1": "pve2"}, 1)])
def test_failed_preview_is_repeated_with_a_refresh_only_if_a_vm_has_migrated(
    run, fake_pulumi, command, migrated, refreshes
):
    report(fake_pulumi, HostOutage(migrated=migrated), "w1 cannot be changed")
    assert run(command)[0] != 0
    assert (fake_pulumi / "arguments").read_text().count("--refresh") == refreshes


@pytest.mark.parametrize("code", [0, 1])
def test_rebuild_ends_with_the_command_that_keeps_the_old_vm_off(run, updates, fake_pulumi, code):
    report(fake_pulumi, HostOutage(given_up={"w1": "pve2"}, fences={"121": FENCE}), steps=[JOIN])
    updates.results.append(UpdateResult(code))
    result, out, _ = run("up", "--yes")
    assert result == code and "ACTION REQUIRED" in out and out.endswith(f"\n  {FENCE}\n")


def test_vm_that_a_failed_rebuild_leaves_in_the_state_is_not_kept_from_starting(run, updates, fake_pulumi, monkeypatch):
    vm_type = "proxmoxve:index/vmLegacy:VmLegacy"
    vm = {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.PROXMOX_NODE}${vm_type}::w1", "type": vm_type, "id": "121"}
    other = FENCE.replace("121", "122")

    def fail(*_, **__):
        (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": [vm]}}))
        return UpdateResult(1)

    monkeypatch.setattr("talos_stacks.cli.commands.up.stack_update.run_update", fail)
    outage = HostOutage(given_up={"w1": "pve2", "w2": "pve2"}, fences={"121": FENCE, "122": other})
    report(fake_pulumi, outage, steps=[JOIN])
    result, out, _ = run("up", "--yes")
    assert result == 1 and other in out and FENCE not in out


def test_plan_does_not_claim_to_wipe_a_vm_that_is_given_up(run, fake_pulumi):
    steps = [step("delete", tokens.PROXMOX_VM, "w1", "121", "w1"), step("delete", tokens.MEMBERSHIP, "w1", "w1", "w1")]
    (fake_pulumi / "preview").write_text(json.dumps({"steps": steps}))
    vm = ReportedVm(121, "pve2", 2, 4096, disks=[Disk("data", "scsi1", 50)])
    fake_report(fake_pulumi, outage=HostOutage(given_up={"w1": "pve2"}), machines={"w1": MachineChange(vm)})
    _, out, _ = run("up")
    assert "data at scsi1: given up with its data (50 GiB); it stays on pve2" in out and "deleted with" not in out
    assert "its disks keep the cluster's secrets" in out and "wipes" not in out


def test_command_that_keeps_a_vm_from_starting_can_be_pasted_from_a_terminal(run, fake_pulumi):
    command = " && ".join([FENCE] * 4)
    report(fake_pulumi, HostOutage(given_up={"w1": "pve2"}, fences={"121": command}), steps=[JOIN])
    with on_terminal() as screen:
        run("up", "--yes")
    assert screen.text.endswith(f"\n  {command}\n")
