"""Only a node that was never configured, or that the user replaces or confirms, gets a config without verification."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.relay.trust import NodeTrust, apply_config, may_find_running_nodes

from talos_stacks.clients.talos import ApplyMode, Code, TalosError
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.state import StateResource
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.topology import load
from tests.components.options import cluster
from tests.e2e.support.small import small_cluster
from tests.memory_cluster.errors import RpcError

NODE = load(small_cluster("bare-metal")).nodes[-1]
IMPORT = {"secrets": {"importFrom": "machineSecrets"}}
QUERY = "talos_stacks.components.relay.trust.nodes_by_address"
MOVED = {NODE.name: AppliedConfig("urn", "10.30.0.99", "", resource=StateResource.of({}))}
FROM_SNAPSHOT = IMPORT | {"bootstrap": {"recoverFrom": "a.db"}}


def applied(name=NODE.name, **resource):
    return {name: AppliedConfig(f"urn::{name}", str(NODE.address), "", resource=StateResource.of(resource))}


async def is_allowed(state, kind="bare-metal", **keys):
    topology = load(small_cluster(kind) | keys)
    return await NodeTrust(topology, state).allows_unverified(topology.nodes[-1], None)


@pytest.mark.parametrize(
    ("state", "keys", "expected"),
    [
        pytest.param(DeployedState(), {}, True, id="new"),
        pytest.param(DeployedState(nodes=applied()), {}, False, id="configured"),
        pytest.param(DeployedState(nodes=applied("old-name")), {}, False, id="renamed"),
        pytest.param(DeployedState(nodes=applied(), replaced_nodes={NODE.name}), {}, True, id="replaced"),
        pytest.param(DeployedState(nodes=applied(pendingReplacement=True)), {}, True, id="interrupted replacement"),
        pytest.param(DeployedState(), IMPORT, False, id="imported"),
        pytest.param(DeployedState(kubeconfig=("urn", "url")), IMPORT, True, id="added after an import"),
        pytest.param(DeployedState(), IMPORT | {"kind": "proxmox"}, True, id="new VM with imported secrets"),
        pytest.param(DeployedState(), FROM_SNAPSHOT, True, id="from a snapshot"),
        pytest.param(DeployedState(nodes=MOVED, is_bootstrapped=True), {}, False, id="moved"),
        pytest.param(DeployedState(nodes=MOVED), {}, True, id="address corrected before the bootstrap"),
    ],
)
async def test_state_decides_whether_a_node_is_verified(state, keys, expected):
    assert await is_allowed(state, **keys) is expected


@pytest.mark.parametrize(("value", "expected"), [(f"a,{NODE.name}", True), (f"{NODE.name}0", False), ("yes", False)])
async def test_confirmation_covers_only_the_named_nodes(value, expected, monkeypatch):
    monkeypatch.setenv(RECONFIGURE, value)
    assert await is_allowed(DeployedState(nodes=applied())) is expected


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [({}, True), ({str(NODE.address): SimpleNamespace(is_foreign=False)}, False), (Unknown("", ""), None)],
)
async def test_cluster_tells_whether_an_interrupted_update_configured_the_node(nodes, expected, monkeypatch):
    monkeypatch.setattr(QUERY, AsyncMock(return_value=nodes))
    assert await is_allowed(DeployedState(memberships={NODE.name}, is_bootstrapped=True)) is expected


async def test_node_that_has_rejoined_unrecorded_is_verified(monkeypatch):
    nodes = {str(NODE.address): SimpleNamespace(is_foreign=False)}
    monkeypatch.setattr(QUERY, AsyncMock(return_value=nodes))
    names = dict.fromkeys(("memberships", "replaced_nodes", "rejoining_nodes"), frozenset({NODE.name}))
    assert not await is_allowed(DeployedState(nodes=applied(pendingReplacement=True), is_bootstrapped=True, **names))


@pytest.mark.parametrize(
    ("state", "keys", "is_foreign", "expected"),
    [
        pytest.param({}, {}, True, True, id="Node of kubeadm"),
        pytest.param({"nodes": applied(pendingReplacement=True)}, {}, True, True, id="interrupted replacement"),
        pytest.param({"memberships": set()}, {}, False, True, id="new"),
        pytest.param({"is_bootstrapped": False}, {}, False, True, id="before the bootstrap"),
        pytest.param({"replaced_nodes": {NODE.name}}, {}, False, True, id="replaced"),
        pytest.param({}, FROM_SNAPSHOT, False, True, id="Node from a snapshot"),
        pytest.param({"kubeconfig": ("urn", "url")}, FROM_SNAPSHOT, False, False, id="after a recovery"),
    ],
)
async def test_node_object_counts_only_if_this_stack_may_have_created_it(
    state, keys, is_foreign, expected, monkeypatch
):
    monkeypatch.setattr(QUERY, AsyncMock(return_value={str(NODE.address): SimpleNamespace(is_foreign=is_foreign)}))
    deployed = DeployedState(**{"memberships": {NODE.name}, "is_bootstrapped": True} | state)
    assert await is_allowed(deployed, **keys) is expected
    monkeypatch.setenv(RECONFIGURE, NODE.name)
    assert await is_allowed(deployed, **keys)


@pytest.mark.parametrize(("replaced", "confirmed"), [(set(), ""), ({NODE.name}, ""), (set(), NODE.name)])
def test_configured_node_counts_as_blank_only_if_it_is_replaced_or_confirmed(replaced, confirmed, monkeypatch):
    monkeypatch.setenv(RECONFIGURE, confirmed)
    trust = NodeTrust(load(small_cluster("bare-metal")), DeployedState(nodes=applied(), replaced_nodes=replaced))
    assert trust.is_unconfigured(NODE) is bool(replaced or confirmed)


def test_secrets_of_kubeadm_are_no_sign_of_running_talos_nodes():
    assert not may_find_running_nodes(load(cluster("takeover")), DeployedState())


@pytest.mark.parametrize(("is_allowed", "code"), [(False, Code.INVALID_ARGUMENT), (None, Code.UNAVAILABLE)])
async def test_refusal_of_a_blank_machine_is_final_only_if_the_cluster_has_answered(empty_memory, is_allowed, code):
    empty_memory.add(NODE.name, "worker", NODE.address).enter_maintenance()
    trust = AsyncMock(**{"allows_unverified.return_value": is_allowed})
    with pytest.raises(TalosError, match="so it got no config") as raised:
        await apply_config(NODE, "config", ApplyMode.AUTO, empty_memory.credentials, trust)
    assert raised.value.code is code and empty_memory.requests("ApplyConfiguration") == []


async def test_configured_machine_that_rejects_the_credentials_is_not_taken_for_a_blank_one(empty_memory):
    empty_memory.add(NODE.name, "worker", NODE.address)
    empty_memory.fail("ApplyConfiguration", RpcError(Code.UNAUTHENTICATED, "unknown authority"))
    with pytest.raises(TalosError, match="unknown authority"):
        await apply_config(NODE, "config", ApplyMode.AUTO, empty_memory.credentials, trust := AsyncMock())
    assert trust.mock_calls == []


async def test_other_error_than_a_failed_verification_leads_to_no_unverified_apply(empty_memory):
    empty_memory.before("ApplyConfiguration", empty_memory.add(NODE.name, "worker", NODE.address).enter_maintenance)
    empty_memory.fail("ApplyConfiguration", RpcError(Code.INTERNAL), times=1)
    with pytest.raises(TalosError, match="injected error"):
        await apply_config(NODE, "config", ApplyMode.AUTO, empty_memory.credentials, AsyncMock())
    assert empty_memory.changes == []
