"""Only a node that was never configured, or that the user replaces or confirms, gets a config without verification."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.relay.trust import NodeTrust

from talos_stacks.deployed.state import AppliedConfig, DeployedState
from talos_stacks.health.reconfigure import RECONFIGURE
from talos_stacks.pulumi_state import StateResource
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

NODE = load(small_cluster("bare-metal")).nodes[-1]
IMPORT = {"secrets": {"importFrom": "machineSecrets"}}


def applied(name=NODE.name, **resource):
    return {name: AppliedConfig(f"urn::{name}", str(NODE.address), "", resource=StateResource.of(resource))}


async def is_allowed(state, kind="bare-metal", **keys):
    topology = load(small_cluster(kind) | keys)
    return await NodeTrust(topology, state).allows_unverified(topology.nodes[-1], None)


@pytest.mark.parametrize(
    ("state", "keys", "expected"),
    [
        pytest.param(DeployedState(), {}, True, id="new"),
        pytest.param(DeployedState(applied()), {}, False, id="configured"),
        pytest.param(DeployedState(applied("old-name")), {}, False, id="renamed"),
        pytest.param(DeployedState(applied(), replaced_nodes={NODE.name}), {}, True, id="replaced"),
        pytest.param(DeployedState(applied(pendingReplacement=True)), {}, True, id="interrupted replacement"),
        pytest.param(DeployedState(), IMPORT, False, id="imported"),
        pytest.param(DeployedState(kubeconfig=("urn", "url")), IMPORT, True, id="added after an import"),
        pytest.param(DeployedState(), IMPORT | {"kind": "proxmox"}, True, id="new VM with imported secrets"),
        pytest.param(DeployedState(), IMPORT | {"bootstrap": {"recoverFrom": "a.db"}}, True, id="from a snapshot"),
    ],
)
async def test_state_decides_whether_a_node_is_verified(state, keys, expected):
    assert await is_allowed(state, **keys) is expected


@pytest.mark.parametrize(("value", "expected"), [(f"a,{NODE.name}", True), (f"{NODE.name}0", False), ("yes", False)])
async def test_confirmation_covers_only_the_named_nodes(value, expected, monkeypatch):
    monkeypatch.setenv(RECONFIGURE, value)
    assert await is_allowed(DeployedState(applied())) is expected


@pytest.mark.parametrize(
    ("nodes", "expected"), [({}, True), ({str(NODE.address): SimpleNamespace(is_foreign=False)}, False), (None, None)]
)
async def test_cluster_tells_whether_an_interrupted_update_configured_the_node(nodes, expected, monkeypatch):
    query = "talos_stacks.lifecycle.talos_upgrade.interrupted.nodes_by_address"
    monkeypatch.setattr(query, AsyncMock(return_value=nodes))
    assert await is_allowed(DeployedState(memberships={NODE.name}, is_bootstrapped=True)) is expected


async def test_node_that_has_rejoined_unrecorded_is_verified(monkeypatch):
    nodes = {str(NODE.address): SimpleNamespace(is_foreign=False)}
    query = "talos_stacks.lifecycle.talos_upgrade.interrupted.nodes_by_address"
    monkeypatch.setattr(query, AsyncMock(return_value=nodes))
    names = dict.fromkeys(("memberships", "replaced_nodes", "rejoining_nodes"), frozenset({NODE.name}))
    assert not await is_allowed(DeployedState(applied(pendingReplacement=True), is_bootstrapped=True, **names))
