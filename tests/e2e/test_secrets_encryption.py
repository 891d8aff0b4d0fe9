"""Turn on encryption at rest in a running cluster, while every API server can read every Secret."""

import pytest

from tests.e2e.support.encryption_monitor import monitor_secret_access
from tests.e2e.support.etcd_api import inventory, talos_identity
from tests.e2e.support.kubeadm import kubeadm_finish
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import INSTALLED_KUBERNETES

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.xdist_group("kubernetes")]


def unencrypted_secrets(rehearsal: Rehearsal) -> list[str]:
    address = rehearsal.topology["nodes"][0]["address"]
    return rehearsal.call(inventory, talos_identity(rehearsal.run.folder), address, [])["unencrypted"]


def test_secrets_stay_readable_while_encryption_is_turned_on(
    rehearsal: Rehearsal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    monkeypatch.setenv("LAB_SPEED", "60")
    topology = rehearsal.topology
    topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    topology["apiServer"] = {"encryption": "none"}
    topology["nodes"] = [node for node in topology["nodes"] if node["role"] == "controlplane"]
    rehearsal.save()
    with rehearsal.deployed():
        urls = [f"https://{node['address']}:6443" for node in topology["nodes"]]
        with rehearsal.monitor(monitor_secret_access, rehearsal.kubeconfig(), urls) as access:
            for phase in ("reads", "writes"):
                topology["apiServer"]["encryption"] = phase
                rehearsal.save()
                rehearsal.up()
        assert access["unreadable"] == [] and access["succeeded"] > 500, access
        assert unencrypted_secrets(rehearsal), "existing Secrets must stay in plaintext until they are rewritten"
        kubeadm_finish(rehearsal, "--yes")
        assert unencrypted_secrets(rehearsal) == []
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
