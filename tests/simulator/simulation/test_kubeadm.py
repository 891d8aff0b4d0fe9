"""The simulated kubeadm cluster starts first, survives a node failure and accepts a Talos node."""

import json
import sys
from typing import Any

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.networking import namespace
from tests.simulator.simulation.support import STACK, Lab
from tests.versions import CONTRACT, CONTRACT_1_13, TALOS
from tests.waiting import eventually

pytestmark = [
    pytest.mark.skipif(namespace.unavailable_reason() is not None, reason=f"{namespace.unavailable_reason()}"),
    pytest.mark.xdist_group("kubernetes"),
]
CONTROL_PLANES = ["192.168.7.41", "192.168.7.42", "192.168.7.43"]
KUBEADM_NODES = """\
    kubeadm:
      nodes:
        - {name: old-1, role: controlplane, address: 192.168.7.41}
        - {name: old-2, role: controlplane, address: 192.168.7.42}
        - {name: old-3, role: controlplane, address: 192.168.7.43}
        - {name: w-1, role: worker, address: 192.168.7.21}
"""
USER = "system:serviceaccount:default:default"


def run_script(lab: Lab, name: str, *arguments: str) -> Any:
    """Run a helper module inside the lab and return its JSON output."""
    folder = str(lab.run().folder / "kubeadm")
    result = lab("run", "trial", "--", sys.executable, "-m", f"tests.simulator.simulation.{name}", folder, *arguments)
    assert result.returncode == 0, result.stdout + result.stderr
    return json.loads(result.stdout or "null")


def machines(lab: Lab) -> list[str]:
    return [item["name"] for item in control.list_machines(at=lab.run().socket)]


def is_etcd_healthy(lab: Lab, name: str) -> bool:
    machine = next(item for item in control.list_machines(at=lab.run().socket) if item["name"] == name)
    return bool(machine["etcd"] and machine["etcd"]["healthy"])


@pytest.mark.exhaustive
def test_kubeadm_cluster_survives_node_loss_and_accepts_talos_node(lab: Lab) -> None:
    # The joining node's config has no encryption key, which Talos 1.14 rejects.
    stack = STACK.replace(TALOS, CONTRACT_1_13["talos"]).replace(CONTRACT, CONTRACT_1_13["contract"])
    (lab.project / "Pulumi.trial.yaml").write_text(stack + KUBEADM_NODES)
    started = lab("start", "trial")
    assert started.returncode == 0, started.stdout + started.stderr
    assert machines(lab) == ["old-1", "old-2", "old-3", "kubeadm-w-1", "cp-1"], "kubeadm still has w-1's address"
    (probe,) = run_script(lab, "probe_kubeadm").values()
    assert probe == {
        "secret": "value",
        "user": USER,
        "nodes": ["old-1", "old-2", "old-3", "w-1"],
        "tokens": 1,
        "endpoints": CONTROL_PLANES,
    }

    assert lab("power", "trial", "old-1", "off").returncode == 0
    for probe in run_script(lab, "probe_kubeadm", *CONTROL_PLANES[1:]).values():
        assert (probe["secret"], probe["user"]) == ("value", USER)
    assert lab("power", "trial", "old-1", "on").returncode == 0
    eventually(lambda: is_etcd_healthy(lab, "old-1"), what="etcd on old-1 to be healthy again")

    def tokens() -> int:
        (probe,) = run_script(lab, "probe_kubeadm").values()
        return int(probe["tokens"])

    assert lab("fault", "trial", "old-1", "token-expired").returncode == 0
    eventually(lambda: tokens() == 0, what="the bootstrap token to be deleted")
    assert lab("fault", "trial", "old-1", "token-expired", "--clear").returncode == 0
    eventually(lambda: tokens() == 1, what="a new bootstrap token")

    run_script(lab, "join_talos_node", "192.168.7.11", "cp-1", "https://192.168.7.5:6443")
    eventually(lambda: is_etcd_healthy(lab, "cp-1"), within=60, what="cp-1 to become an etcd voter")
    eventually(
        lambda: '"cp-1", "event": "apiserver-up"' in lab.run().journal.read_text(), what="the API server on cp-1"
    )
    (new,) = run_script(lab, "probe_kubeadm", "192.168.7.11").values()
    assert (new["secret"], new["user"]) == ("value", USER)

    assert lab("power", "trial", "kubeadm-w-1", "off").returncode == 0
    assert machines(lab)[-2:] == ["cp-1", "w-1"]
    power_on = lab("power", "trial", "kubeadm-w-1", "on")
    assert power_on.stderr == "error: cannot power on kubeadm-w-1: w-1 now has its address 192.168.7.21\n"
    status = lab("status", "trial")
    assert status.returncode == 0, status.stdout
