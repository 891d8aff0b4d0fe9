"""The machines that a command takes for etcd members, from the stack file and the state."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from talos_stacks.clients.talos.pool import has_talos
from talos_stacks.engine.cluster.context import ClusterContext
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import example_topology

FIRST, SECOND = "takeover-controlplane-01", "takeover-controlplane-02"


@pytest.mark.parametrize(
    ("address", "up_to", "expected"),
    [
        ("10.30.0.12", SECOND, [FIRST, SECOND]),
        ("10.30.0.12", FIRST, [FIRST]),
        ("10.30.0.32", FIRST, [FIRST, SECOND]),
    ],
    ids=["migrated", "kubeadm has its address again", "it may still run at its own address"],
)
def test_node_of_an_undone_migration_step_is_not_asked_at_a_kubeadm_address(address, up_to, expected):
    raw = example_topology("takeover")
    raw["nodes"][1]["address"], raw["kubeadm"]["upTo"] = address, up_to
    addresses = {FIRST: "10.30.0.31", SECOND: address}
    nodes = dict.fromkeys(addresses, Mock(machine_type="controlplane"))
    state = DeployedState(is_bootstrapped=True, nodes=nodes, member_addresses=addresses)
    context = ClusterContext(StackFile("takeover", Path("Pulumi.takeover.yaml"), {}), load(raw), Mock(), state)
    assert [member.name for member in context.members if has_talos(member)] == expected
