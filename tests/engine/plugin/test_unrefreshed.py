"""A refresh keeps what it cannot read, says so, and never passes for proof that nothing has changed."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import OPEN_PORTS
from talos_stacks.engine.plugin import refresh
from talos_stacks.engine.plugin.resources.cluster import (
    KubernetesResource,
    ManifestSecretsResource,
    ManifestsResource,
    TalosAccessResource,
)
from talos_stacks.engine.plugin.resources.nodes import MembershipResource, ReleaseResource
from talos_stacks.engine.plugin.server import Plugin
from talos_stacks.state.report import report_file
from tests.lifecycle.talos_upgrade.samples import inputs
from tests.memory_cluster.errors import HttpError

OF_NODES = [ReleaseResource, MembershipResource, KubernetesResource]
OF_CLUSTER = [ManifestsResource, ManifestSecretsResource, TalosAccessResource]


@pytest.fixture
def memory(empty_memory):
    return empty_memory.populate(control_planes=1, workers=0)


@pytest.fixture(autouse=True)
def flags(monkeypatch):
    """The flags of the Pulumi command."""
    given = []
    monkeypatch.setattr(refresh, "is_enabled", given.__contains__)
    return given


async def read(memory, resource, plugin=None, **node_inputs):
    """Refresh a resource whose state has the inputs of every type."""
    node = {"node": "cp1", "address": memory["cp1"].address, "machineType": "controlplane", **node_inputs}
    nodes = [node | {"images": {"kubelet": "stored"}}]
    state = inputs(**node, controlPlanes=[node], nodes=nodes, outputs={"nodes": nodes}, systemLabelsToWipe=[])
    state |= {"reboot": True, "living": True, "manifests": {}, "secrets": {}, "namespaces": "[]"}
    state |= {"cluster": "lab", "endpoints": [], "groups": {}, "waits": True}
    call = (plugin or Plugin(Mock()))._call("urn:pulumi:prod::project::type::cp1")
    return await resource().read(state, replace(call, identity=lambda: memory.credentials, report=memory.report))


@pytest.mark.parametrize("resource", [*OF_NODES, *OF_CLUSTER])
async def test_refresh_of_a_dead_cluster_continues_and_tells_the_user_and_the_command(memory, monkeypatch, resource):
    memory["cp1"].power_off()
    with report_file() as file:
        for name, value in file.environment.items():
            monkeypatch.setenv(name, value)
        outputs = await read(memory, resource)
        (subject,) = file.read().unrefreshed
    (warning,) = memory.warnings
    assert f"{subject} was not refreshed" in warning and "192.0.2.1" in warning
    assert [node["images"] for node in outputs.pop("nodes", [])] in ([], [{"kubelet": "stored"}])
    assert outputs == {}


@pytest.mark.parametrize("resource", [*OF_NODES, *OF_CLUSTER])
async def test_dead_cluster_does_not_meet_the_expectation_of_no_changes(memory, flags, resource):
    flags.append("--expect-no-changes")
    memory["cp1"].power_off()
    with pytest.raises(OperationError, match="was not refreshed, so --expect-no-changes cannot pass"):
        await read(memory, resource)


@pytest.mark.parametrize("resource", OF_NODES)
async def test_healthy_or_held_node_meets_the_expectation_of_no_changes(memory, flags, resource):
    flags.append("--expect-no-changes")
    assert await read(memory, resource)
    assert memory.warnings == []
    memory["cp1"].power_off()
    await read(memory, resource, hold=True)
    assert len(memory.warnings) == 1


async def test_refresh_says_that_it_cannot_see_interrupted_upgrades_without_kubernetes(memory):
    memory.fail("readyz", HttpError(500))
    assert (await read(memory, ReleaseResource))["version"] == memory["cp1"].version
    (warning,) = memory.warnings
    assert "the list of Nodes was not refreshed" in warning


async def test_dead_node_has_one_warning_for_all_its_resources(memory):
    memory["cp1"].power_off()
    plugin = Plugin(Mock())
    for resource in OF_NODES:
        await read(memory, resource, plugin)
    assert len(memory.warnings) == 1


@pytest.mark.parametrize("resource", OF_NODES)
@pytest.mark.parametrize("opened", ["", "other", "other prod"])
async def test_warning_blames_closed_ports_unless_they_are_open_for_this_stack(memory, monkeypatch, resource, opened):
    monkeypatch.setenv(OPEN_PORTS, opened)
    monkeypatch.setattr(refresh, "address_map", Mock(lookup=lambda *_: ("203.0.113.10", 50121)))
    memory["cp1"].power_off()
    await read(memory, resource)
    (warning,) = memory.warnings
    assert "does not answer through the gateway" in warning
    assert ("has opened no port" in warning) is ("prod" not in opened)
