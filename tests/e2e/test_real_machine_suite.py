"""The suite for real machines (tests/real), run against simulated ones."""

import json
import re
import subprocess
from functools import partial

import pytest
import yaml

from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from tests.e2e.support.real_suite import passed_steps, start_suite, terminal_with, wait_for_suite, work_folder
from tests.e2e.support.rehearsal import Rehearsal
from tests.real.settings import NODES
from tests.real.steps import STEPS
from tests.versions import (
    CONTRACT,
    INSTALLED_KUBERNETES,
    KUBERNETES,
    NEXT_TALOS_PATCH,
    OLDER_INSTALLED_KUBERNETES,
    PREVIOUS_KUBERNETES,
)
from tools.programs import find_program

pytestmark = [pytest.mark.stack, pytest.mark.search]


def machines(folder, kubernetes):
    """Yield a lab with four simulated machines in maintenance mode."""
    rehearsal = Rehearsal(folder)
    rehearsal.topology["versions"]["kubernetes"] = kubernetes
    nodes = rehearsal.topology["nodes"]
    nodes[:] = [{**node, "name": name} for node, name in zip(nodes, NODES, strict=False)]
    rehearsal.save()
    rehearsal.start()
    yield rehearsal
    rehearsal.down()


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    yield from machines(tmp_path_factory.mktemp("machines"), PREVIOUS_KUBERNETES)


@pytest.fixture
def new_lab(tmp_path_factory):
    yield from machines(tmp_path_factory.mktemp("machines"), PREVIOUS_KUBERNETES)


@pytest.fixture
def lab_with_pods(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    monkeypatch.setenv("LAB_SPEED", "60")
    yield from machines(tmp_path, OLDER_INSTALLED_KUBERNETES)


def run_suite(lab, stdin=subprocess.DEVNULL, timeout=90, **variables):
    topology, folder = lab.topology, lab.project.parent
    *control_planes, worker = (node["address"] for node in topology["nodes"])
    extra_keys = {key: topology[key] for key in ("imageFactory", "images")} | {
        "rollout": {"timeout": timeout, "tryTimeout": 60}
    }
    (folder / "cluster.yaml").write_text(yaml.safe_dump(extra_keys))
    defaults = {
        "REAL_CONTROL_PLANES": ",".join(control_planes),
        "REAL_WORKER": worker,
        "REAL_SUBNET": topology["network"]["nodes"],
        "REAL_VIP": topology["network"]["vip"],
        "REAL_INTERFACE": topology["network"]["interface"],
        "REAL_INSTALL_DISK": json.dumps(topology["nodes"][0]["installDisk"]),
        "REAL_TALOS": topology["versions"]["talos"],
        "REAL_TALOS_UPGRADE": NEXT_TALOS_PATCH,
        "REAL_KUBERNETES": topology["versions"]["kubernetes"],
        "REAL_KUBERNETES_UPGRADE": KUBERNETES,
        "REAL_CLUSTER": str(folder / "cluster.yaml"),
        "REAL_UNUSED_ADDRESS": "127.0.10.99",
        "REAL_WORKLOAD": "none",
    }
    return wait_for_suite(start_suite(lab, defaults | variables, stdin))


def run_on_terminal(lab, answer, **variables):
    with terminal_with(answer) as terminal:
        return run_suite(lab, terminal, **variables)


def test_nothing_changes_without_confirmation(lab):
    unattended, declined = run_suite(lab), run_on_terminal(lab, "yes")
    assert unattended.returncode == 2 and "set REAL_ERASE=yes" in unattended.stderr
    assert declined.returncode == 2 and "Not confirmed" in declined.stderr
    assert all(node["address"] in declined.stdout for node in lab.topology["nodes"])
    assert lab.journal("configuration") == [] and not work_folder(lab).exists()


def test_confirmed_run_stops_after_the_named_step(lab):
    result = run_on_terminal(lab, "erase", REAL_UNTIL="first-up")
    assert passed_steps(result) == ["wrong-install-disk", "first-up"]
    assert "Talos provider plugin: the lab's fake" in result.stdout and "REAL_FROM=second-up" in result.stdout


def test_new_run_rejects_configured_machines(lab):
    result = run_suite(lab, REAL_ERASE="yes")
    assert result.returncode == 2
    assert all(f"{node['address']} is not in maintenance mode" in result.stderr for node in lab.topology["nodes"])


def test_run_stops_at_the_first_failed_step(lab):
    result = run_suite(lab, REAL_ERASE="yes", REAL_FROM="restore")  # There is no snapshot yet.
    assert result.returncode == 1
    assert re.findall(r"^(passed|FAILED) +(\S+)", result.stdout, re.MULTILINE) == [("FAILED", "restore")]
    assert "REAL_FROM=restore" in result.stdout


def assert_safe(lab):
    # The suite violates these two invariants itself, when it wipes two control planes.
    assert {entry["invariant"] for entry in lab.journal("violation")} <= {QUORUM, TWO_DOWN}
    assert "PRIVATE KEY" not in (work_folder(lab) / "commands.log").read_text()


def test_resumed_run_passes_the_bad_flag_step(lab):
    assert passed_steps(run_suite(lab, REAL_ERASE="yes", REAL_FROM="bad-flag", REAL_UNTIL="bad-flag")) == ["bad-flag"]
    assert_safe(lab)


def test_resumed_run_passes_the_reboot_and_the_bad_route(lab):
    result = run_suite(lab, REAL_ERASE="yes", REAL_FROM="config-reboot", REAL_UNTIL="bad-route")
    assert passed_steps(result) == ["config-reboot", "bad-route"]
    assert_safe(lab)


def test_run_skips_recording_steps_by_default(lab):
    result = run_suite(lab, REAL_ERASE="yes", REAL_FROM="record-healthy", REAL_UNTIL="record-healthy")
    assert passed_steps(result) == [] and "REAL_RECORD is not set" in result.stdout


@pytest.mark.skipif(not find_program("kubectl"), reason="kubectl is not on PATH")
@pytest.mark.timeout(2400)
def test_complete_run_passes_and_records_no_secrets(new_lab, tmp_path):
    result = run_suite(new_lab, REAL_ERASE="yes", REAL_RECORD=str(tmp_path))
    assert passed_steps(result) == list(STEPS)
    assert_safe(new_lab)
    texts = {file.stem: file.read_text() for file in (tmp_path / CONTRACT).iterdir()}
    assert {"maintenance", "controlplane-healthy", "worker-healthy", "controlplane-quorum-lost"} <= texts.keys()
    assert not [state for state, text in texts.items() if "LS0tLS1CRUdJTi" in text]  # A PEM block in base64.


def test_reboot_and_upgrade_pass_a_budget_that_the_cordon_releases(lab_with_pods):
    variables = {"REAL_ERASE": "yes", "REAL_WORKLOAD": "pods", "REAL_KUBERNETES_UPGRADE": INSTALLED_KUBERNETES}
    run = partial(run_suite, lab_with_pods, timeout=300, **variables)
    assert "first-up" in passed_steps(run(REAL_UNTIL="first-up"))
    for step in ("config-reboot", "upgrade-talos"):
        assert passed_steps(run(REAL_FROM=step, REAL_UNTIL=step)) == [step]
    assert lab_with_pods.journal("violation") == []
