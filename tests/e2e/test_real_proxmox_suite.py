"""The Proxmox VE steps of the suite for real machines (tests/real), run against a simulated host."""

import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager
from functools import partial

import pytest
import yaml

from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.real_suite import passed_steps, start_suite, terminal_with, wait_for_suite, work_folder
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.real.proxmox.steps import CONTROL_PLANE, STEPS
from tests.real.settings import WORKER
from tests.real.workload import NODE_PORT
from tests.versions import DEFAULT, INSTALLED_KUBERNETES, NEXT_TALOS_PATCH, TALOS
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.xdist_group("kubernetes")]

SECRET = "0f6b1c1e-7a52-4d0c-9b1e-3c5d2e8a4f70"
NEIGHBOR = {"name": "neighbor", "role": "controlplane", "address": "10.30.0.111", "cores": 2, "memory": 4096}


def proxmox_lab(folder):
    """Return a lab whose own stack has one VM. The fake plugin is the only program of the suite that knows the lab."""
    lab = Rehearsal(folder)
    lab.topology = small_cluster("proxmox")
    lab.topology |= {"nodes": [NEIGHBOR], "versions": {**DEFAULT, "kubernetes": INSTALLED_KUBERNETES}}
    lab.save()
    variables = [f"{name}={lab.run.environment()[name]}" for name in ("LAB_HOME", "LAB_STACK", control.SOCKET_VARIABLE)]
    plugin = [sys.executable, "-P", "-m", "talos_stacks.simulator.fake_providers", "proxmoxve"]
    write_script(folder / "bin/pulumi-resource-proxmoxve", ["env", *variables, *plugin])
    (folder / "token").write_text(f"suite@pve!real={SECRET}\n")
    (folder / "cluster.yaml").write_text(yaml.safe_dump({"rollout": {"timeout": 180}}))
    return lab


@pytest.fixture(scope="module")
def shared_host(tmp_path_factory):
    """A host on which another cluster runs."""
    with proxmox_lab(tmp_path_factory.mktemp("host")).deployed() as lab:
        yield lab


@pytest.fixture
def host_with_pods(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    monkeypatch.setenv("LAB_SPEED", "60")
    lab = proxmox_lab(tmp_path)
    lab.start()
    yield lab
    lab.down()


def start(lab, stdin=subprocess.DEVNULL, **variables):
    folder, platform = lab.project.parent, lab.topology["platform"]
    defaults = {
        "PATH": os.pathsep.join([str(folder / "bin"), os.environ["PATH"]]),
        "REAL_PROXMOX_URL": platform["endpoint"],
        "REAL_PROXMOX_HOST": platform["host"],
        "REAL_PROXMOX_DATASTORE": platform["datastore"],
        "REAL_PROXMOX_TOKEN_FILE": str(folder / "token"),
        "REAL_PROXMOX_VM_IDS": "9001,9002",
        "REAL_CONTROL_PLANES": "10.30.0.11",
        "REAL_WORKER": "10.30.0.21",
        "REAL_VIP": "10.30.0.10",
        "REAL_SUBNET": lab.topology["network"]["nodes"],
        "REAL_GATEWAY": lab.topology["network"]["gateway"],
        "REAL_TALOS": TALOS,
        "REAL_TALOS_UPGRADE": NEXT_TALOS_PATCH,
        "REAL_KUBERNETES": INSTALLED_KUBERNETES,
        "REAL_CLUSTER": str(folder / "cluster.yaml"),
        "REAL_WORKLOAD": "none",
        "REAL_ERASE": "yes",
    }
    return start_suite(lab, defaults | variables, stdin)


def run_suite(lab, stdin=subprocess.DEVNULL, **variables):
    result = wait_for_suite(start(lab, stdin, **variables))
    assert SECRET not in result.stdout + result.stderr and "Traceback" not in result.stderr, result.stderr
    return result


@contextmanager
def node_ports(lab):
    """Answer at the NodePort of every address in the lab's network, because simulated pods serve nothing."""
    command = (sys.executable, "-m", "http.server", str(NODE_PORT), "--directory", str(lab.project / "patches"))
    with lab.spawn(*command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            yield
        finally:
            server.terminate()


def host_state(lab):
    return Store(lab.run.folder / "proxmox.json").read()


def test_nothing_changes_without_confirmation(shared_host, tmp_path):
    before, variables = host_state(shared_host), {"REAL_ERASE": "", "REAL_FOLDER": str(tmp_path / "work")}
    unattended = run_suite(shared_host, **variables)
    with terminal_with("yes") as terminal:
        declined = run_suite(shared_host, terminal, **variables)
    assert unattended.returncode == 2 and "set REAL_ERASE=yes" in unattended.stderr
    assert declined.returncode == 2 and "Not confirmed" in declined.stderr
    assert f"VM 9001  10.30.0.11  {CONTROL_PLANE}\n  VM 9002  10.30.0.21  {WORKER}" in declined.stdout
    assert host_state(shared_host) == before and not (tmp_path / "work").exists()


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("REAL_PROXMOX_VM_IDS", "9001,111", "pve already has guest 111 (neighbor), disk local-lvm:vm-111-disk-"),
        ("REAL_WORKER", NEIGHBOR["address"], "10.30.0.111 already answers on port 50000"),
        ("REAL_VIP", NEIGHBOR["address"], "10.30.0.111 already answers on port 6443"),
        ("REAL_PROXMOX_HOST", "pve2", '"pve2" is not an online host; name one of these: pve'),
        ("REAL_PROXMOX_URL", "https://pve.example.internal:8007", "cannot query https://pve.example.internal:8007"),
    ],
)
def test_new_run_rejects_what_the_host_lacks_or_another_cluster_has(shared_host, tmp_path, variable, value, message):
    before = host_state(shared_host)
    result = run_suite(shared_host, REAL_FOLDER=str(tmp_path / "work"), **{variable: value})
    assert result.returncode == 2 and f"{variable}: {message}" in result.stderr
    assert host_state(shared_host) == before and not (tmp_path / "work").exists()


def test_wrong_token_is_named(shared_host, tmp_path):
    (tmp_path / "token").write_text("suite@pve!real=wrong")
    result = run_suite(shared_host, REAL_PROXMOX_TOKEN_FILE=str(tmp_path / "token"))
    assert result.returncode == 2 and re.match("REAL_PROXMOX_TOKEN_FILE: .* rejects the token", result.stderr)


def test_interrupted_run_resumes_and_cleans_up_beside_another_cluster(shared_host):
    lab, before, since = shared_host, host_state(shared_host), len(shared_host.journal())
    process = start(lab)
    try:
        eventually(lambda: WORKER in lab.machines() or process.poll() is not None, within=300, every=0.2)
    finally:
        os.killpg(process.pid, signal.SIGINT)
        interrupted = wait_for_suite(process)
    assert interrupted.returncode == 1 and "add REAL_FROM=add-worker" in interrupted.stdout

    repeated = run_suite(lab)
    assert repeated.returncode == 2 and "if an earlier run left it, add REAL_FROM=destroy" in repeated.stderr
    other_vm = run_suite(lab, REAL_FROM="add-worker", REAL_PROXMOX_VM_IDS="9001,111")
    assert (
        other_vm.returncode == 2 and "belongs to a run on 10.30.0.11, 10.30.0.21 (VMs 9001 and 9002" in other_vm.stderr
    )
    assert passed_steps(run_suite(lab, REAL_FROM="add-worker", REAL_UNTIL="add-worker")) == ["add-worker"]
    assert passed_steps(run_suite(lab, REAL_FROM="destroy")) == ["destroy"]
    assert host_state(lab) == before
    assert not {"boot", "configuration", "erased"} & {
        entry["event"] for entry in lab.journal()[since:] if entry.get("machine") == NEIGHBOR["name"]
    }


@pytest.mark.timeout(1800)
def test_every_step_runs_with_pods_and_leaves_nothing(host_with_pods):
    lab, steps = host_with_pods, list(STEPS)
    run = partial(run_suite, lab, REAL_WORKLOAD="service")
    with node_ports(lab):
        # A simulated machine keeps the memory that it was created with. So change-memory must fail at first, and can
        # pass only once the worker has been replaced.
        result = run()
        assert re.findall(r"^passed +(\S+)", result.stdout, re.MULTILINE) == steps[:2], result.stdout
        assert result.returncode == 1 and "the VM has 3072 MiB, and Talos sees 2048 MiB" in result.stdout
        assert passed_steps(run(REAL_FROM="grow-disk", REAL_UNTIL="replace-worker")) == steps[3:6]
        assert passed_steps(run(REAL_FROM="change-memory", REAL_UNTIL="change-memory")) == ["change-memory"]
    assert passed_steps(run(REAL_FROM="destroy-first-cluster", REAL_WORKLOAD="pods")) == steps[6:]
    assert not any(host_state(lab).values()) and lab.machines() == {}
    assert lab.journal("violation") == []
    files = [file for file in work_folder(lab).rglob("*") if file.is_file()]
    assert [file for file in files if SECRET.encode() in file.read_bytes()] == []
    assert "PRIVATE KEY" not in (work_folder(lab) / "commands.log").read_text()
