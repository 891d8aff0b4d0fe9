"""A changed DaemonSet and a dead, retiring worker in one update, with the real DaemonSet controller."""

from pathlib import Path

import pytest
import yaml

from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.patches import inline_manifest
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import INSTALLED_KUBERNETES

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.xdist_group("kubernetes")]


def set_daemon_set(lab: Rehearsal, version: int) -> None:
    labels = {"app": "agent"}
    pod = {"containers": [{"name": "agent", "image": f"registry.example.internal/agent:{version}"}]}
    template = {"metadata": {"labels": labels}, "spec": pod | {"tolerations": [{"operator": "Exists"}]}}
    daemon_set = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "agent", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": dict(labels)}, "template": template},
    }
    lab.patch("controlplane/80-agent.yaml", inline_manifest("agent", yaml.safe_dump(daemon_set)))
    lab.save()


def test_dead_retiring_worker_does_not_block_a_daemon_set(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    lab = Rehearsal(tmp_path)
    del lab.topology["nodes"][1:3]
    lab.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    set_daemon_set(lab, 1)
    with lab.deployed():
        lab.power("lab-worker-02", "off")
        lab.node("lab-worker-02")["retire"] = True
        set_daemon_set(lab, 2)
        output = lab.up()
        assert "so its Node is deleted first" in output and "DaemonSet kube-system/agent" in output
        assert lab.call(node_leftovers, lab.kubeconfig()) == {"lab-controlplane-01": [], "lab-worker-01": []}
        lab.up("--expect-no-changes")
