"""A kubeadm cluster is there before the machines of a stack, lives as one does, and takes a Talos machine in."""

import json
import sys
from typing import Any

import pytest

from talos_stacks.simulator import control, namespace
from tests.simulator.simulation.conftest import STACK, Lab
from tests.waiting import eventually

pytestmark = pytest.mark.skipif(namespace.obstacle() is not None, reason=f"{namespace.obstacle()}")
MASTERS = ["192.168.7.41", "192.168.7.42", "192.168.7.43"]
OLD = """\
    kubeadm:
      nodes:
        - {name: old-1, role: controlplane, address: 192.168.7.41}
        - {name: old-2, role: controlplane, address: 192.168.7.42}
        - {name: old-3, role: controlplane, address: 192.168.7.43}
        - {name: w-1, role: worker, address: 192.168.7.21}
"""
USER = "system:serviceaccount:default:default"


def script(lab: Lab, name: str, *arguments: str) -> Any:
    """What a script that runs inside the lab prints."""
    folder = str(lab.run().folder / "kubeadm")
    said = lab("run", "trial", "--", sys.executable, "-m", f"tests.simulator.simulation.{name}", folder, *arguments)
    assert said.returncode == 0, said.stdout + said.stderr
    return json.loads(said.stdout or "null")


def machines(lab: Lab) -> list[str]:
    return [each["name"] for each in control.machines(at=lab.run().socket)]


def etcd(lab: Lab, name: str) -> bool:
    found = next(each for each in control.machines(at=lab.run().socket) if each["name"] == name)
    return bool(found["etcd"] and found["etcd"]["healthy"])


@pytest.mark.exhaustive
def test_a_kubeadm_cluster_outlives_a_master_and_takes_a_talos_machine_in(lab: Lab) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text(STACK + OLD)
    started = lab("start", "trial")
    assert started.returncode == 0, started.stdout + started.stderr
    assert machines(lab) == ["old-1", "old-2", "old-3", "kubeadm-w-1", "cp-1"], "w-1 is still kubeadm's"
    (found,) = script(lab, "owner").values()
    assert found == {
        "secret": "value",
        "user": USER,
        "nodes": ["old-1", "old-2", "old-3", "w-1"],
        "tokens": 1,
        "endpoints": MASTERS,
    }

    assert lab("power", "trial", "old-1", "off").returncode == 0
    for answer in script(lab, "owner", *MASTERS[1:]).values():
        assert (answer["secret"], answer["user"]) == ("value", USER)
    assert lab("power", "trial", "old-1", "on").returncode == 0
    eventually(lambda: etcd(lab, "old-1"), what="its etcd to be back")

    def tokens() -> int:
        (answer,) = script(lab, "owner").values()
        return int(answer["tokens"])

    assert lab("fault", "trial", "old-1", "token-expired").returncode == 0
    eventually(lambda: tokens() == 0, what="the token to be gone")
    assert lab("fault", "trial", "old-1", "token-expired", "--clear").returncode == 0
    eventually(lambda: tokens() == 1, what="a token to be there again")

    script(lab, "newcomer", "192.168.7.11", "cp-1", "https://192.168.7.5:6443")
    eventually(lambda: etcd(lab, "cp-1"), within=60, what="the Talos machine to vote")
    eventually(lambda: '"cp-1", "event": "apiserver-up"' in lab.run().journal.read_text(), what="its API server")
    (new,) = script(lab, "owner", "192.168.7.11").values()
    assert (new["secret"], new["user"]) == ("value", USER)

    assert lab("power", "trial", "kubeadm-w-1", "off").returncode == 0
    assert machines(lab)[-2:] == ["cp-1", "w-1"]
    back = lab("power", "trial", "kubeadm-w-1", "on")
    assert back.stderr == "kubeadm-w-1 stays off: its address 192.168.7.21 is w-1's now\n"
    status = lab("status", "trial")
    assert status.returncode == 0, status.stdout
