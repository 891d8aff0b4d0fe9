"""The endpoint migration reports whether it changed the state, which `plan` and `replace` depend on."""

import pulumi
import pytest

from components.state.endpoint_migration import EndpointMigration
from talos_stacks.clients.talos import address_map
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster


@pytest.mark.parametrize("is_open", [True, False])
def test_opening_the_gateway_migrates_the_state_once(is_open, monkeypatch):
    monkeypatch.setattr(address_map, "_ENDPOINTS", {})
    cluster = small_cluster("scaleway")
    cluster["platform"]["talosApi"] = {"open": is_open}
    topology = load(cluster)
    address = str(topology.nodes[0].address)
    applied = {"type": "talos:machine/configurationApply:ConfigurationApply", "inputs": {"node": address}}
    state = [{**applied, "outputs": {"endpoint": address}}]
    migration = EndpointMigration(topology)
    result = migration.migrate(pulumi.StateMigrationArgs("urn", state))
    assert migration.has_migrated is is_open and bool(result) is is_open
    assert migration.migrate(pulumi.StateMigrationArgs("urn", result.new_state if result else state)) is None
    assert not migration.has_migrated
