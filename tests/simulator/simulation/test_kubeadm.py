"""The simulated kubeadm cluster starts first, survives a power failure, and gives up its addresses."""

import json
import sys
from typing import Any

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.networking import namespace
from tests.simulator.simulation.support import STACK, Lab
from tests.versions import INSTALLED_KUBERNETES, KUBERNETES

pytestmark = [
    pytest.mark.skipif(namespace.unavailable_reason() is not None, reason=f"{namespace.unavailable_reason()}"),
    pytest.mark.needs("kubernetes"),
    pytest.mark.xdist_group("kubernetes"),
]
KUBEADM_NODES = """\
    kubeadm:
      nodes:
        - {name: old-1, role: controlplane, address: 192.168.7.41}
        - {name: w-1, role: worker, address: 192.168.7.21}
"""
USER = "system:serviceaccount:default:default"


def machines(lab: Lab) -> list[str]:
    return [item["name"] for item in control.list_machines(at=lab.run().socket)]


def probe(lab: Lab, tokens: int) -> Any:
    """Return what the API server has, once it answers with this number of bootstrap tokens."""
    script = (sys.executable, "-m", "tests.simulator.simulation.probe_kubeadm")
    result = lab("run", "trial", "--", *script, str(lab.run().folder / "kubeadm"), str(tokens))
    assert result.returncode == 0, result.stdout + result.stderr
    return json.loads(result.stdout)


def test_kubeadm_cluster_keeps_its_objects_through_faults_and_hands_an_address_to_talos(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(STACK.replace(KUBERNETES, INSTALLED_KUBERNETES) + KUBEADM_NODES)
    started = lab("start", "trial")
    assert started.returncode == 0, started.stdout + started.stderr
    assert machines(lab) == ["old-1", "kubeadm-w-1", "cp-1"], "kubeadm still has w-1's address"
    expected = {"secret": "value", "user": USER, "nodes": ["old-1", "w-1"], "endpoints": ["192.168.7.41"]}
    assert probe(lab, tokens=1) == expected

    assert lab.in_process("fault", "trial", "old-1", "token-expired").returncode == 0
    assert probe(lab, tokens=0) == expected
    assert lab.in_process("fault", "trial", "old-1", "token-expired", "--clear").returncode == 0
    for state in ("off", "on"):
        assert lab.in_process("power", "trial", "old-1", state).returncode == 0
    assert probe(lab, tokens=1) == expected

    assert lab.in_process("power", "trial", "kubeadm-w-1", "off").returncode == 0
    assert machines(lab)[-2:] == ["cp-1", "w-1"]
    power_on = lab.in_process("power", "trial", "kubeadm-w-1", "on")
    assert power_on.stderr == "error: cannot power on kubeadm-w-1: w-1 now has its address 192.168.7.21\n"
    status = lab.in_process("status", "trial")
    assert status.returncode == 0, status.stdout
