"""Interruptions, partial updates, ``--run-program`` and the Automation API, in this order on one small stack."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

import pytest

from tests.e2e.support import automation
from tests.e2e.support.killing import checkpoint, read_progress, up_log
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import UP, Rehearsal
from tests.versions import NEXT_KUBERNETES_PATCH
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

CONTROL_PLANE, WORKER = "lab-controlplane-01", "lab-worker-01"
WORKER_APPLY = f"**:ConfigurationApply::{WORKER}"
EXIT_TIMEOUT = 60
"""Seconds for an interrupted update to exit on a busy host. The provider would retry for at least 600."""


@pytest.fixture(scope="module")
def machines(tmp_path_factory):
    rehearsal = Rehearsal(tmp_path_factory.mktemp("usage"))
    rehearsal.topology["nodes"] = [rehearsal.node(CONTROL_PLANE), rehearsal.node(WORKER)]
    rehearsal.write()
    rehearsal.start()
    yield rehearsal
    rehearsal.down()


@pytest.fixture(scope="module")
def lab(machines):
    machines.up()
    return machines


def change_configs(lab, folder):
    """Write a new patch that needs no reboot, and return the length of the journal."""
    since = len(lab.journal())
    lab.patch(f"{folder}/90-change.yaml", node_label(folder, f"v{since}"))
    return since


def interrupt(lab, command, number, step, waiting_for):
    """Send a signal to an update once the relay reports a wait in a step. Return the exit code and the output."""
    log = up_log(lab)
    with log.open("w") as file:
        streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
        up = lab.spawn("env", "--default-signal=INT", *command, **streams, start_new_session=True)

    def is_waiting():
        assert up.poll() is None, log.read_text()
        return waiting_for in log.read_text() and step in read_progress(lab).pending

    try:
        eventually(is_waiting, within=240, what=f"the wait in {step}")
        os.killpg(up.pid, number)
        up.wait(EXIT_TIMEOUT)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(up.pid, signal.SIGKILL)
    output = log.read_text()
    assert not read_progress(lab).pending and "Traceback" not in output, output
    return up.returncode, output


def test_ctrl_c_ends_a_bootstrap(machines):
    machines.fault(CONTROL_PLANE, "clock-skew", seconds=30)
    command = [sys.executable, "-m", "talos_stacks.cli", "up", "--yes", "--project", str(machines.project)]
    code, output = interrupt(machines, command, signal.SIGINT, "Bootstrap bootstrap", "to report its etcd state")
    machines.clear(CONTROL_PLANE, "clock-skew")
    assert code == 130 and "error" not in output.lower(), output


def test_target_changes_one_node_after_the_first_update(lab):
    since = change_configs(lab, "all")
    preview = lab.pulumi("preview", "--non-interactive", "-x", f"**::{CONTROL_PLANE}")
    assert f"labels.all: v{since}  (takes effect immediately; {WORKER})  patches/all/90-change.yaml" in preview
    lab.up("--target", WORKER_APPLY)
    assert lab.machines_with("configuration", since) == [WORKER]


def test_rejected_replacement_changes_no_node_and_no_resource_of_the_cluster(lab):
    def cluster_outputs():
        resources = (item for item in lab.state(show_secrets=True) if ":Cluster" in item["urn"])
        return sorted((item["urn"], str(item.get("outputs"))) for item in resources)

    before = cluster_outputs()
    membership = f"**:Membership::{WORKER}"
    assert f"--replace '{membership}'" in lab.up("--target-replace", membership, fails=True)
    assert "cannot be replaced" in lab.up("--replace", "**:Secrets::*", "--ignore-protect", fails=True)
    assert "cannot be replaced" in lab.up("--replace", "**:Cluster**", fails=True)
    assert cluster_outputs() == before and not lab.journal("erased")


def test_sigterm_ends_an_apply_of_plain_pulumi(lab):
    change_configs(lab, "worker")
    lab.fault(WORKER, "full-disk")
    code, output = interrupt(
        lab, ["pulumi", *UP], signal.SIGTERM, f"ConfigurationApply {WORKER}", "to accept its config"
    )
    lab.clear(WORKER, "full-disk")
    assert code != 0 and "SIGTERM received" in output, output


def test_local_program_upgrades_kubernetes_and_exclude_then_skips_one_node(lab):
    lab.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
    lab.write()
    assert lab.call(automation.run_local, str(lab.run.project)).keys() == {"same", "update"}
    assert all(f"kubelet:{NEXT_KUBERNETES_PATCH}" in config for config in lab.configurations().values())

    since = change_configs(lab, "worker")
    change_configs(lab, "controlplane")
    lab.up("--exclude", f"**:ConfigurationApply::{CONTROL_PLANE}")
    assert lab.machines_with("configuration", since) == [WORKER]


@pytest.mark.parametrize("operation", ["refresh", "destroy"])
def test_run_program_is_rejected_and_leaves_the_state_alone(lab, operation):
    before = lab.state(show_secrets=True)
    output = lab.pulumi(operation, "--run-program", "--yes", "--skip-preview", "--non-interactive", fails=True)
    assert f"`pulumi {operation} --run-program` does not show the state" in output
    assert lab.state(show_secrets=True) == before


def test_inline_program_needs_its_folder_and_closes_the_relay(lab, tmp_path):
    since = change_configs(lab, "controlplane")
    result = lab.call(automation.run_inline, str(lab.run.project), str(tmp_path), str(lab.project))
    assert f"is {tmp_path}, which has neither patches/" in result["without folder"]
    assert "does not show the state" in result["refresh"]
    assert result["changes"]["update"] == 1 and lab.machines_with("configuration", since) == [CONTROL_PLANE]
    assert result["ports"] == []


def test_destroy_command_ignores_the_run_program_variable(lab):
    command = [sys.executable, "-m", "talos_stacks.cli", "destroy", "--yes", "--project", str(lab.project)]
    lab.command("env", "PULUMI_RUN_PROGRAM=true", *command, "--stack", "lab")
    assert not checkpoint(lab).get("resources")
