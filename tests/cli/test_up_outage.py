"""What `talos-stacks up` does with the program's report about Proxmox VE hosts, with a fake Pulumi."""

import json

import pytest

from talos_stacks.cli.deployed.update import UpdateResult
from talos_stacks.pulumi_state import tokens
from talos_stacks.pulumi_state.host_outage import HostOutage
from tests.cli.updates import fake_updates
from tests.reports import fake_report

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
