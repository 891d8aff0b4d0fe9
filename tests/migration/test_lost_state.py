"""What a stack file needs before its running cluster can be imported."""

import pytest

from talos_stacks.findings import format_path
from talos_stacks.migration.secrets_source import as_import, check_rebuildable
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.state.entries import migrating


@pytest.mark.parametrize(
    ("kind", "keys"),
    [
        ("bare-metal", ""),
        ("proxmox", ""),
        ("openstack", "platform.network nodes[0].adopt nodes[0].port nodes[1].adopt nodes[1].port"),
        ("scaleway", "platform.privateNetwork nodes[0].adopt nodes[1].adopt"),
    ],
)
def test_every_id_that_only_the_state_had_is_named(kind, keys):
    findings = check_rebuildable(load(small_cluster(kind)))
    assert [format_path(finding.location.path) for finding in findings] == keys.split()


def test_adopted_node_keeps_its_place_behind_a_retired_one():
    cluster = small_cluster("proxmox")
    cluster["nodes"].insert(0, cluster["nodes"][1] | {"name": "old", "address": "10.30.0.122", "retire": True})
    topology = as_import(load(cluster))
    assert [(node.adopt, topology.place_of(node)) for node in topology.nodes] == [(True, ("nodes", n)) for n in (1, 2)]


def test_migration_must_be_removed_first():
    findings = check_rebuildable(load(migrating()))
    assert [format_path(finding.location.path) for finding in findings] == ["kubeadm"]
