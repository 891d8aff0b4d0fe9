"""A copy of a stack that restores the original's snapshot must not take over the original's machines."""

from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.rollout.import_gate import CHANGE_IMPORTED, ImportGate

from talos_stacks.core.machine_identity import ACCEPT_MACHINE
from talos_stacks.migration.secrets_source import as_import
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology.settings import Bootstrap
from tests.components.rollout.memory_stack import NEEDS_REBOOT


async def create_first_node(stack):
    """The configs of the copy differ from those that the machines run."""
    stack.start_update(NEEDS_REBOOT)
    restore = Bootstrap.model_validate({"recoverFrom": "old.db"})
    topology = as_import(stack.topology).model_copy(update={"bootstrap_given": restore})
    gate = ImportGate(topology, DeployedState(), stack.rollout, pulumi.Output.from_input(stack.memory.credentials))
    await gate.hooks.before_create[0](SimpleNamespace(name="cp1"))


@pytest.mark.parametrize("may_change_imported_nodes", ["", "1"])
async def test_running_machines_stop_the_first_update(stack, monkeypatch, may_change_imported_nodes):
    memory = stack.deploy()
    monkeypatch.setenv(CHANGE_IMPORTED, may_change_imported_nodes)
    with pytest.raises(pulumi.RunError, match=r"(?s)already run with its secrets.*cp1.*w1.*blank machines"):
        await create_first_node(stack)
    assert memory.changes == []


async def test_only_the_machines_that_the_user_has_accepted_pass(stack, monkeypatch):
    stack.deploy()
    monkeypatch.setenv(ACCEPT_MACHINE, "cp1")
    with pytest.raises(pulumi.RunError, match=r"with its secrets\nw1"):
        await create_first_node(stack)
    monkeypatch.setenv(ACCEPT_MACHINE, "cp1,w1")
    await create_first_node(stack)
