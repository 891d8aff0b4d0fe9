"""One first update is killed after each step, and during each kind of provider operation."""

import pytest

from tests.e2e.support.killing import checkpoint, kill_when, read_progress, recover
from tests.e2e.support.rehearsal import Rehearsal, kind_and_name
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.search, pytest.mark.timeout(3600)]

PROVIDER_RESOURCES = {"Secrets", "Schematic", "ConfigurationApply", "Bootstrap", "Kubeconfig"}


@pytest.fixture
def rehearsal(tmp_path, monkeypatch):
    """Two control plane nodes, each of which could start an etcd of its own."""
    monkeypatch.setenv("LAB_SPEED", "100")
    rehearsal = Rehearsal(tmp_path)
    rehearsal.topology = cluster = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": True}
    cluster["network"] |= {"vip": "10.30.0.5", "interface": "eth0"}
    cluster["nodes"][1] |= {"name": "second", "role": "controlplane"}
    rehearsal.save()
    try:
        rehearsal.start()
        yield rehearsal
    finally:
        rehearsal.down()


def kill_at_next_point(rehearsal, interrupted):
    """Kill the next update after a new step, or during a kind of operation that has not been interrupted yet."""
    before = read_progress(rehearsal).recorded

    def is_reached(progress):
        new = {name.split()[0] for name in progress.pending} & PROVIDER_RESOURCES - interrupted
        interrupted.update(new)
        return bool(new or progress.recorded - before)

    return kill_when(rehearsal, is_reached)


def certificates(rehearsal):
    """Return the CA certificates, which the state holds in plaintext, or None before the secrets exist."""
    for resource in checkpoint(rehearsal).get("resources") or []:
        if kind_and_name(resource["urn"]) == "Secrets machine-secrets":
            certs = resource["outputs"]["machineSecrets"]["certs"]
            return {name: certs[name]["cert"] for name in ("etcd", "k8s", "k8sAggregator", "os")}
    return None


def test_repeatedly_killed_update_converges_with_its_first_secrets_and_one_bootstrap(rehearsal):
    """Each update checks the previous recovery, because it must get at least one step further."""
    interrupted, secrets = set(), None
    while (progress := kill_at_next_point(rehearsal, interrupted)) is not None:
        secrets = secrets or certificates(rehearsal)
        output = recover(rehearsal)
        assert "lock removed" in output and all(name in output for name in progress.pending)
        after = read_progress(rehearsal)
        assert (after.recorded, after.pending, certificates(rehearsal)) == (progress.recorded, set(), secrets)
    assert interrupted == PROVIDER_RESOURCES and certificates(rehearsal) == secrets
    assert rehearsal.machines_with("etcd-bootstrap") == ["small-controlplane"]
    assert rehearsal.journal("violation") == rehearsal.journal("defect") == []
    assert rehearsal.steps() == {}
