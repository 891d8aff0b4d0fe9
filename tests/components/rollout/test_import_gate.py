"""The first update of an imported cluster stops unless each node already runs as the stack describes it."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.import_gate import CHANGE_IMPORTED, ImportGate

from talos_stacks.clients.talos import Code
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.secrets_source import as_import
from talos_stacks.state import StateResource
from talos_stacks.state.deployed import DeployedState
from tests.components.mocked import requests
from tests.components.rollout.memory_stack import NEEDS_REBOOT, config_of
from tests.e2e.support.small import small_cluster
from tests.memory_cluster.errors import RpcError


def gate_of(stack, **state):
    """Start an update, and return the function that runs the gate of a node's resource."""
    stack.start_update()
    credentials = pulumi.Output.from_input(stack.memory.credentials)
    gate = ImportGate(as_import(stack.topology), DeployedState(**state), stack.rollout, credentials)
    (hook,) = gate.hooks.before_create
    return lambda name: hook(SimpleNamespace(name=name))


async def import_node(stack, name):
    await gate_of(stack)(name)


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


@pytest.mark.parametrize(
    ("fault", "error"),
    [
        ("none", ""),
        ("blank", ""),
        ("other config", r"would change imported nodes\nw1 .*machine\.env"),
        ("unreadable", "w1 .*cannot compare it with the stack"),
    ],
)
async def test_node_that_was_silent_at_first_is_compared_in_its_own_gate(stack, fault, error):
    memory = stack.deploy()
    memory["w1"].is_reachable = False
    create = gate_of(stack)
    await create("cp1")
    memory["w1"].is_reachable = True
    if fault == "blank":
        memory["w1"].enter_maintenance()
    elif fault == "other config":
        memory["w1"].config = config_of("worker", NEEDS_REBOOT)
    elif fault == "unreadable":
        memory.fail("ExtensionStatuses w1", RpcError(Code.INTERNAL))
    with pytest.raises(pulumi.RunError, match=error) if error else nullcontext():
        await create("w1")
    assert memory.changes == []


async def test_blank_machine_is_not_compared_again_once_it_has_its_config(stack):
    memory = stack.deploy()
    memory["w1"].enter_maintenance()
    create = gate_of(stack)
    await create("w1")
    memory["w1"].config = config_of("worker", NEEDS_REBOOT)
    memory["w1"].start_boot(at_once=True)
    memory.calls.clear()
    await create("w1")
    assert memory.requests("* w1") == []


@pytest.mark.parametrize("passed", ["release", "config", "deleted config", "variable"])
async def test_node_may_differ_only_if_it_has_passed_before_or_the_user_allows_it(stack, monkeypatch, passed):
    memory = stack.deploy()
    memory["w1"].config = config_of("worker", NEEDS_REBOOT)
    resource = StateResource.of({"pendingReplacement": passed == "deleted config"})
    nodes = {"w1": replace(stack.state.nodes["w1"], resource=resource)} if "config" in passed else {}
    releases = {"w1": stack.state.releases["w1"]} if passed == "release" else {}
    monkeypatch.setenv(CHANGE_IMPORTED, "1" if passed == "variable" else "")
    with pytest.raises(pulumi.RunError, match="w1") if passed == "deleted config" else nullcontext():
        await gate_of(stack, nodes=nodes, releases=releases)("w1")
    assert memory.changes == []


@pytest.mark.parametrize("reason", ["variable", "no etcd"])
async def test_silent_node_is_not_awaited_if_there_is_nothing_to_protect(stack, monkeypatch, reason):
    stack.deploy()["w1"].power_off()
    monkeypatch.setenv(CHANGE_IMPORTED, "1" if reason == "variable" else "")
    create = gate_of(stack)
    stack.rollout.etcd_exists = AsyncMock(return_value=reason != "no etcd")
    assert await create("w1") is None
