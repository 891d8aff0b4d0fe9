"""The first update of an imported cluster stops unless each node already runs as the stack describes it."""

from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.rollout.import_gate import ImportGate

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.secrets_source import as_import
from talos_stacks.state.deployed import DeployedState
from tests.components.mocked import requests
from tests.components.rollout.memory_stack import NEEDS_REBOOT, config_of
from tests.e2e.support.small import small_cluster


async def import_node(stack, name):
    stack.start_update()
    credentials = pulumi.Output.from_input(stack.memory.credentials)
    (hook,) = ImportGate(as_import(stack.topology), DeployedState(), stack.rollout, credentials).hooks.before_create
    await hook(SimpleNamespace(name=name))


async def test_nodes_that_match_the_stack_pass_unchanged(stack):
    memory = stack.deploy()
    await import_node(stack, "cp1")
    assert memory.changes == []


async def test_other_config_on_any_node_stops_the_import(stack):
    memory = stack.deploy()
    memory["w1"].config = config_of("worker", NEEDS_REBOOT)
    with pytest.raises(pulumi.RunError, match=r"w1 .*machine\.env"):
        await import_node(stack, "cp1")
    assert memory.changes == []


async def test_other_talos_version_on_any_node_stops_the_import(stack):
    memory = stack.deploy()
    memory["w1"].version = "v1.13.0"
    with pytest.raises(pulumi.RunError, match=r"w1 .*v1\.13\.0"):
        await import_node(stack, "cp1")
    assert memory.changes == []


def test_comparison_comes_first_for_each_resource_that_can_change_a_node():
    topology = small_cluster("bare-metal") | {"secrets": {"importFrom": "machineSecrets"}}
    secrets = {"machineSecrets": write_secrets_yaml(generate_secrets("v1.6"))}
    registered = requests(topology, secrets=secrets, preview=True)
    for kind in ("Membership", "Release", "ConfigurationApply"):
        assert registered[kind, "small-worker"].hooks.before_create[0] == "compare with the imported node"
