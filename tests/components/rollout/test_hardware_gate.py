"""Which machines the hardware check waits for, and which of them get the dry run of a config."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.context import NodeRegistry, RolloutContext
from talos_stacks.components.rollout.hardware_gate import HardwareGate

from talos_stacks.clients.talos import Code
from talos_stacks.lifecycle.node.config_trial import mark_as_tried
from talos_stacks.state.deployed import DeployedState, InstalledTalos
from talos_stacks.topology import load
from tests.components.rollout.site import SMALL
from tests.documents import document
from tests.memory_cluster.errors import RpcError
from tests.topology.stacks import valid

PROVISIONING = {"diskSelector": {"match": 'disk.serial == "DATA"'}, "minSize": "100GiB"}
TOO_LARGE = document("UserVolumeConfig", name="local", provisioning=PROVISIONING)


def gate_of(memory, topology, state, configs):
    registry = NodeRegistry(configs={name: pulumi.Output.from_input(text) for name, text in configs.items()})
    access = AsyncMock(return_value=memory.credentials), memory.wait_options()
    return HardwareGate(RolloutContext(topology, topology.controlplanes, *access, state, registry))


def update(site, *, new=(), reset=()):
    """Return the gate of an update whose config fits no worker, and the node w1."""
    site.worker_patches = [TOO_LARGE]
    topology, configs = site.render()
    nodes = {name: applied for name, applied in site.state.nodes.items() if name not in new}
    state = replace(site.state, nodes=nodes, memberships=frozenset(nodes), reset_nodes=frozenset(reset))
    return gate_of(site.memory, topology, state, configs), topology.node("w1")


def rejection(pattern):
    return pytest.raises(pulumi.RunError, match=pattern) if pattern else nullcontext()


@pytest.mark.parametrize(("kind", "error"), [("new", r"hardware check failed.*\nw2 "), ("reset", "")])
async def test_silent_machine_stops_the_other_new_nodes_unless_it_was_a_member(site, kind, error):
    site.deploy(SMALL)["w2"].power_off()
    gate, node = update(site, **{kind: ["w2"]})
    with rejection(error):
        await gate.check_all(node, is_new=True)
    assert site.memory.calls == [] and (site.memory.clock.now > 1) is bool(error)


async def test_member_that_was_reset_is_checked_with_the_new_nodes(site):
    site.deploy(SMALL)["w2"].enter_maintenance()
    gate, node = update(site, reset=["w2"])
    with rejection(r"w2 .*volume u-local"):
        await gate.check_all(node, is_new=True)


async def test_migration_waits_for_no_later_machine_and_leaves_those_of_kubeadm_alone(empty_memory):
    topology = load(valid("kubeadm"))
    node = topology.node("worker-1")
    empty_memory.add(node.name, "worker", node.address).enter_maintenance()
    configs = dict.fromkeys((other.name for other in topology.nodes), "version: v1alpha1")
    await gate_of(empty_memory, topology, DeployedState(), configs).check_all(node, is_new=True)
    assert empty_memory.calls == [] and empty_memory.clock.now < 1


async def test_silent_running_node_stops_only_its_own_change(site):
    site.deploy({"cp1": 11, "w1": 21})["w1"].power_off()
    gate, node = update(site)
    await gate.check_all(node, is_new=False)
    assert not await gate.fits(node)
    with rejection(r"hardware check failed.*\nw1 "):
        await gate.check(node, is_new=False)


async def test_node_that_gets_another_image_is_checked_only_before_its_own_config(site):
    site.deploy({"cp1": 11, "w1": 21})
    site.state.releases["w1"] = InstalledTalos(site.state.releases["w1"].version, "an older schematic")
    gate, node = update(site)
    await gate.check_all(node, is_new=False)
    assert not await gate.fits(node)
    with rejection("volume u-local"):
        await gate.check(node, is_new=False)


@pytest.mark.parametrize("is_new", [True, False], ids=["already configured", "reset"])
async def test_machine_in_an_unexpected_mode_gets_no_dry_run(site, is_new):
    worker = site.deploy(SMALL)["w1"]
    if not is_new:
        worker.enter_maintenance()
    gate, node = update(site, new=["w1"] * is_new)
    await gate.check(node, is_new=is_new)
    assert site.memory.requests("ApplyConfiguration") == []


async def test_dry_run_waits_until_talos_has_reverted_a_trial(site):
    worker = site.deploy(SMALL)["w1"]
    before = worker.config
    worker.try_config(mark_as_tried(before, 2), 2)
    gate, node = update(site)
    with rejection("volume u-local"):
        await gate.check(node, is_new=False)
    assert worker.config == before


@pytest.mark.parametrize(
    ("code", "is_trusted", "error"),
    [
        (Code.UNIMPLEMENTED, False, ""),
        (Code.UNKNOWN, False, ""),
        (Code.INTERNAL, False, "to list its disks and links"),
        (Code.UNIMPLEMENTED, True, "to list its disks and links"),
    ],
)
async def test_machine_without_disks_is_left_to_the_relay_only_if_that_refuses_it(site, code, is_trusted, error):
    site.deploy(SMALL)["w1"].enter_maintenance()
    site.memory.fail("DiscoveredVolumes w1", RpcError(code))
    gate, node = update(site, new=["w1"] * is_trusted)
    with rejection(error):
        await gate.check(node, is_new=True)
    assert bool(site.memory.requests("ApplyConfiguration")) is is_trusted


async def test_fault_of_one_running_node_stops_the_change_of_another(site):
    site.deploy(SMALL)
    gate, _ = update(site)
    with rejection(r"(?s)w1 .*volume u-local.*w2 .*volume u-local"):
        await gate.check_all(site.render()[0].node("cp1"), is_new=False)
