"""Rotate the CA of real etcd members in a cluster with P-384 keys, and restore a snapshot from before that."""

import json

import pytest

from talos_stacks.core import tokens
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.pem import read_key
from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.rehearsal import Rehearsal, first_json
from tests.versions import CONTRACT_1_15

pytestmark = pytest.mark.stack


def ca_of(cluster: Rehearsal, *path: str):
    (ca,) = {parse_configuration(text).key_pair(*path, "ca") for text in cluster.configurations().values()}
    return ca


def store_as_release_0_12(cluster: Rehearsal) -> None:
    """Remove the properties that the rotation of the etcd CA has added to the state."""
    export = first_json(cluster.pulumi("stack", "export"))
    for entry in export["deployment"]["resources"]:
        if entry["type"] in (tokens.ROTATED_SECRETS, tokens.ROTATION):
            for name in ("etcd", "etcdFirst", "etcdPairs", "contract", "acceptQuorumLoss"):
                for section in ("inputs", "outputs", "propertyDependencies"):
                    entry.get(section, {}).pop(name, None)
    assert cluster.execute("pulumi", "stack", "import", stdin=json.dumps(export)).returncode == 0


def test_killed_rotation_resumes_and_an_older_snapshot_is_still_restored(rehearsal: Rehearsal) -> None:
    cluster, counters = rehearsal, {"talos": 1, "kubernetes": 1}
    del cluster.topology["nodes"][3:]  # Keep the control planes.
    cluster.topology |= {"versions": dict(CONTRACT_1_15), "secrets": {"rotations": counters}}
    cluster.save()
    with cluster.deployed():
        old = ca_of(cluster, "cluster", "etcd")
        assert {read_key(ca_of(cluster, section).key).key_size for section in ("machine", "cluster")} == {384}
        store_as_release_0_12(cluster)
        assert cluster.steps() == {}
        snapshot = json.loads(cluster.cli("etcd", "snapshot", "--output", "json"))["where"]

        counters["etcd"] = 1
        cluster.save()
        reboots = len(cluster.journal("reboot"))
        kill_and_recover(cluster, "configuration", 5)  # The members now have certificates from both CAs.
        cluster.cli("etcd", "snapshot")
        cluster.up()
        new = ca_of(cluster, "cluster", "etcd")
        assert new != old and read_key(new.key).key_size == 384
        assert len(cluster.journal("reboot")) == reboots and cluster.journal("violation") == []
        assert cluster.cli("diff") == "no difference (3 nodes)\n"
        assert cluster.steps() == {}

        cluster.cli("etcd", "restore", snapshot, "--discard-current", "--yes")
        assert cluster.journal("etcd-restored")
        assert json.loads(cluster.cli("status", "--output", "json"))["findings"] == []
