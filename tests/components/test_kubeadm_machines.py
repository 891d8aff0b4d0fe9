"""An update returns to service only the kubeadm machines that it keeps."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.nodes import PLATFORMS
from talos_stacks.components.update import machines
from talos_stacks.components.update.machines import finish_update

from talos_stacks.core import tokens
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import example_topology
from tests.lifecycle.kubeadm_removal.fake_openstack import (
    CREDENTIAL,
    URL,
    cloud,
    empty_pool,
    pool_addresses,
    provider_entry,
)
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.state.entries import resource
from tests.topology.stacks import valid

SECRETS = resource(tokens.SECRETS, "secrets")


@pytest.fixture
def migration(empty_memory):
    return Migration(empty_memory)


@pytest.fixture
def memory(migration):
    return migration.memory


@pytest.fixture
def update(memory, monkeypatch):
    """Finish an update, and return its reports. ``nodes`` runs where the update waits for its nodes."""

    async def run(settings, state=(SECRETS,), nodes=None):
        reports = []
        monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
        monkeypatch.setattr(machines, "log_progress", memory.report)
        monkeypatch.setattr(machines, "send", reports.append)
        topology = load(settings)
        config = Mock(require_secret=lambda _: pulumi.Output.secret(CREDENTIAL["secret"]))
        change = Mock(
            plan=SimpleNamespace(topology=topology, config=config),
            deployed=DeployedState(resources=StateIndex(state)),
            module=PLATFORMS[topology.platform.kind](),
        )
        shared = AsyncMock(credentials=pulumi.Output.from_input(memory.credentials), owed_hooks=None)
        shared.obstacles.rejections = Mock()
        shared.update.finish.return_value = None
        kubeconfig = Mock(future=AsyncMock(side_effect=nodes))
        await finish_update(change, shared, AsyncMock(), kubeconfig).future()
        return reports

    return run


@pytest.mark.parametrize(("up_to", "changes"), [("cp1", ["uncordon old-worker"]), ("w1", [])])
async def test_machine_after_up_to_is_uncordoned_and_a_missing_one_is_reported(
    update, migration, memory, up_to, changes
):
    settings = migration.settings()
    settings["kubeadm"]["upTo"] = up_to
    memory.kubernetes.cordon("old-worker", CORDON)
    del memory.kubernetes.nodes["old3"]
    (report,) = await update(settings, nodes=lambda: memory.changes.append("nodes"))
    (problem,) = report.unverified
    assert memory.changes == [*changes, "nodes"] and "old3" in problem


async def test_first_update_has_nothing_to_undo(update, migration, memory):
    assert await update(migration.settings(), state=()) == []
    assert memory.calls == []


@pytest.mark.parametrize("stack", ["kubeadm", "openstack"])
async def test_update_that_keeps_no_kubeadm_machine_needs_no_cluster(update, stack):
    assert await update(valid(stack)) == []


@pytest.mark.parametrize(("deployed", "is_added"), [(URL, True), ("https://other.invalid", False)])
async def test_pool_member_returns_only_through_the_server_in_the_state(update, migration, memory, deployed, is_added):
    migration.mark("old2")
    things = empty_pool()
    async with cloud({}, None, things) as (_, requests):
        reports = await update(migration.openstack_settings(), state=[SECRETS, provider_entry(deployed)])
    assert pool_addresses(things) == [memory["old2"].address] * is_added
    assert bool(requests) == is_added and bool(reports) != is_added
    assert any(CREDENTIAL["secret"].encode() in sent.body for sent in requests) == is_added


async def test_security_groups_that_can_be_read_are_returned(monkeypatch):
    known, missing = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c9{end}" for end in (1, 2))
    settings, warnings = example_topology("takeover"), []
    settings["platform"] |= {"authUrl": f"{URL}/v3", "insecure": True, "securityGroups": [missing, known]}
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    config = Mock(get_secret=lambda _: pulumi.Output.secret(CREDENTIAL["secret"]))
    state = StateIndex([provider_entry(URL)])
    async with cloud({}, AsyncMock(), {known: {"kind": "security group"}}):
        groups = await PLATFORMS["openstack"]().read_security_groups(load(settings), config, state)
    assert [group["id"] for group in groups] == [known]
    assert [missing in warning for warning in warnings] == [True]
