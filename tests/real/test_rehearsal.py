"""The suite for real machines (tests/real), run against simulated ones."""

import json

import pytest
import yaml

from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from tests.e2e.support.real_suite import passed_steps, start_suite, wait_for_suite, work_folder
from tests.e2e.support.rehearsal import Rehearsal
from tests.real.settings import NODES
from tests.real.steps import STEPS
from tests.versions import CONTRACT, KUBERNETES, NEXT_TALOS_PATCH, PREVIOUS_KUBERNETES
from tools.programs import find_program

pytestmark = pytest.mark.search


@pytest.fixture
def lab(tmp_path_factory):
    """A lab with four simulated machines in maintenance mode."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("machines"))
    rehearsal.topology["versions"]["kubernetes"] = PREVIOUS_KUBERNETES
    nodes = rehearsal.topology["nodes"]
    nodes[:] = [{**node, "name": name} for node, name in zip(nodes, NODES, strict=False)]
    rehearsal.save()
    rehearsal.start()
    yield rehearsal
    rehearsal.down()


def run_suite(lab, **variables):
    topology, folder = lab.topology, lab.project.parent
    *control_planes, worker = (node["address"] for node in topology["nodes"])
    extra_keys = {key: topology[key] for key in ("imageFactory", "images")} | {
        "rollout": {"timeout": 90, "tryTimeout": 60}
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
    return wait_for_suite(start_suite(lab, defaults | variables))


@pytest.mark.skipif(not find_program("kubectl"), reason="kubectl is not on PATH")
@pytest.mark.timeout(2400)
def test_complete_run_passes_and_records_no_secrets(lab, tmp_path):
    result = run_suite(lab, REAL_ERASE="yes", REAL_RECORD=str(tmp_path))
    assert passed_steps(result) == list(STEPS)
    # The suite violates these two invariants itself, when it wipes two control planes.
    assert {entry["invariant"] for entry in lab.journal("violation")} <= {QUORUM, TWO_DOWN}
    assert "PRIVATE KEY" not in (work_folder(lab) / "commands.log").read_text()
    texts = {file.stem: file.read_text() for file in (tmp_path / CONTRACT).iterdir()}
    assert {"maintenance", "controlplane-healthy", "worker-healthy", "controlplane-quorum-lost"} <= texts.keys()
    assert not [state for state, text in texts.items() if "LS0tLS1CRUdJTi" in text]  # A PEM block in base64.
