"""The guide's switch from Flannel to Cilium, with its own YAML blocks, in a stack that has a firewall."""

import json
from dataclasses import replace

import pytest
import yaml
from talos_stacks.components.changes.change import StackChange

from talos_stacks.machineconfig.charts import with_header
from talos_stacks.machineconfig.firewall import DEFAULT_ACTION_KIND, RULE_KIND, RuleSet, network_span
from talos_stacks.machinery import parse_configuration
from talos_stacks.topology import load
from tests.components.changes.support import PLATFORM, deployed_resources, errors, read_state
from tests.components.rollout import memory_stack
from tests.docs.examples import guide_cluster, merge
from tests.docs.pages import blocks
from tests.machineconfig.cilium_stacks import cilium_config, plan_with_files

pytestmark = pytest.mark.slow

FLANNEL, CILIUM = 4789, 8472
NODES = ("cp1", "cp2", "cp3")
CHART = json.dumps(cilium_config()) + "\n"


def excerpt(word):
    (block,) = (block for block in blocks("docs/how-to/homelab.md", "yaml") if word in block.text)
    return yaml.safe_load(block.text)


@pytest.fixture
def steps(tmp_path):
    """The plans before the switch, with Cilium's chart, and with the waiver too."""
    flannel = guide_cluster("homelab") | {"firewall": {"talosApi": "192.168.1.0/24"}}
    cilium = merge(flannel, excerpt("helm.cilium.io"))
    cilium["manifests"]["charts"]["cilium"]["digest"] = f"sha256:{'0' * 64}"
    files = {"manifests/home/cilium.yaml": with_header(load(cilium), "cilium", CHART)}
    waived = merge(cilium, excerpt("cni-change"))
    return [plan_with_files(tmp_path, *stack) for stack in ((flannel, {}), (cilium, files), (waived, files))]


def rules_of(plan):
    documents = yaml.safe_load_all(plan.final_config(plan.topology.nodes[0]).text)
    return [json.dumps(document) for document in documents if document.get("kind") in (RULE_KIND, DEFAULT_ACTION_KIND)]


class PodNetwork:
    """Cuts two nodes apart unless both admit the tunnel that the pods use, which is None while two CNIs compete."""

    def __init__(self, memory):
        self._memory = memory
        self.port = FLANNEL

    def is_open(self, name, port):
        firewall = RuleSet.of(parse_configuration(self._memory[name].active_config))
        return firewall.accepts(network_span("192.168.1.0/24"), port, "udp")

    def __contains__(self, pair):
        return len(pair) == 2 and not (self.port and all(self.is_open(name, self.port) for name in pair))


def test_switch_needs_the_waiver_and_nothing_else(steps):
    flannel, cilium, waived = steps

    def rejections(old, new):
        return errors(StackChange(read_state(deployed_resources(old)), new, PLATFORM))

    assert [error.endswith("[cni-change]") for error in rejections(flannel, cilium)] == [True]
    assert rejections(flannel, waived) == rejections(waived, cilium) == []
    assert waived.warnings == flannel.warnings


@pytest.mark.parametrize("cilium_starts_at_once", [False, True])
async def test_every_node_takes_the_switch_and_then_closes_the_old_port(
    stack, steps, monkeypatch, cilium_starts_at_once
):
    flannel, cilium, waived = steps
    memory = stack.deploy(control_planes=3, workers=0)
    for name, machine in memory.machines.items():
        machine.config = memory_stack.config_of(machine.role, *rules_of(flannel))
        stack.state.nodes[name] = replace(stack.state.nodes[name], text=machine.config)
    network = memory.workloads.cut = PodNetwork(memory)
    if cilium_starts_at_once:  # Talos creates the objects of a config that is only being tried.
        memory.after("ApplyConfiguration cp1", lambda: setattr(network, "port", None))

    async def update(plan):
        waivers = [waiver.model_dump(exclude_none=True) for waiver in plan.topology.waivers]
        monkeypatch.setattr(memory_stack, "load", lambda raw: load(raw | {"waivers": waivers}))
        stack.start_update(*rules_of(plan))
        for name in NODES:
            await stack.apply_config(name)

    await update(waived)
    assert all(network.is_open(name, port) for name in NODES for port in (FLANNEL, CILIUM))
    network.port = CILIUM  # The nodes have rebooted.
    await update(cilium)
    assert memory.requests("create pods/*") and not stack.has_warned("pod network")
    assert all(network.is_open(name, CILIUM) and not network.is_open(name, FLANNEL) for name in NODES)
