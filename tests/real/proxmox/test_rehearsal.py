"""Every step of the suite for Proxmox VE, on a simulated host on which another cluster runs."""

import os
import re
import sys

import pytest
import yaml

from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.real_suite import passed_steps, start_suite, wait_for_suite, work_folder
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.real.proxmox.steps import STEPS
from tests.versions import KUBERNETES, NEXT_TALOS_PATCH, TALOS

pytestmark = [pytest.mark.search, pytest.mark.timeout(1800)]

SECRET = "0f6b1c1e-7a52-4d0c-9b1e-3c5d2e8a4f70"
NEIGHBOR = {"name": "neighbor", "role": "controlplane", "address": "10.30.0.111", "cores": 2, "memory": 4096}


@pytest.fixture
def shared_host(tmp_path, monkeypatch):
    """A lab whose own stack has one VM. The fake plugin is the only program of the suite that knows the lab."""
    monkeypatch.setenv("LAB_SPEED", "100")
    lab = Rehearsal(tmp_path)
    lab.topology = small_cluster("proxmox") | {"nodes": [NEIGHBOR]}
    lab.save()
    variables = [f"{name}={lab.run.environment()[name]}" for name in ("LAB_HOME", "LAB_STACK", control.SOCKET_VARIABLE)]
    plugin = [sys.executable, "-P", "-m", "talos_stacks.simulator.fake_providers", "proxmoxve"]
    write_script(tmp_path / "bin/pulumi-resource-proxmoxve", ["env", *variables, *plugin])
    (tmp_path / "token").write_text(f"suite@pve!real={SECRET}\n")
    (tmp_path / "cluster.yaml").write_text(yaml.safe_dump({"rollout": {"timeout": 180}}))
    with lab.deployed():
        yield lab


def start(lab, **variables):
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
        "REAL_KUBERNETES": KUBERNETES,
        "REAL_CLUSTER": str(folder / "cluster.yaml"),
        "REAL_WORKLOAD": "none",
        "REAL_ERASE": "yes",
    }
    return start_suite(lab, defaults | variables)


def run_suite(lab, **variables):
    result = wait_for_suite(start(lab, **variables))
    assert SECRET not in result.stdout + result.stderr and "Traceback" not in result.stderr, result.stderr
    return result


def test_every_step_passes_and_the_host_is_left_as_it_was(shared_host):
    lab, steps, store = shared_host, list(STEPS), Store(shared_host.run.folder / "proxmox.json")
    before, since = store.read(), len(lab.journal())
    # A simulated machine keeps the memory that it was created with. So change-memory must fail at first, and can pass
    # only once the worker has been replaced.
    result = run_suite(lab)
    assert re.findall(r"^passed +(\S+)", result.stdout, re.MULTILINE) == steps[:2], result.stdout
    assert result.returncode == 1 and "the VM has 3072 MiB, and Talos sees 2048 MiB" in result.stdout
    assert "add REAL_FROM=change-memory" in result.stdout
    assert passed_steps(run_suite(lab, REAL_FROM="grow-disk", REAL_UNTIL="replace-worker")) == steps[3:6]
    assert passed_steps(run_suite(lab, REAL_FROM="change-memory", REAL_UNTIL="change-memory")) == ["change-memory"]
    assert passed_steps(run_suite(lab, REAL_FROM="destroy-first-cluster")) == steps[6:]

    assert store.read() == before and lab.journal("violation") == []
    events = {entry["event"] for entry in lab.journal()[since:] if entry.get("machine") == NEIGHBOR["name"]}
    assert events.isdisjoint({"boot", "configuration", "erased"})
    files = [file for file in work_folder(lab).rglob("*") if file.is_file()]
    assert [file for file in files if SECRET.encode() in file.read_bytes()] == []
    assert "PRIVATE KEY" not in (work_folder(lab) / "commands.log").read_text()
