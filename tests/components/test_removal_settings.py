"""A removal follows the settings of its own update, although Pulumi passes those of the previous one."""

import json
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.resources.node import _membership, removal_config

from talos_stacks.core import tokens
from talos_stacks.engine.plugin.resources import nodes
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.resources.nodes import MembershipResource
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.components.options import cluster

WORKER = "lab-worker-02"
ROLLOUT = {"reset": {"systemLabelsToWipe": ["STATE"], "reboot": False}, "drain": {"timeout": 7}}
NO_DELAY = {"drain": {"loadBalancerDelay": 0}}
BMC = {"url": "https://192.0.2.9", "powerOff": True}


def topology(rollout=None, **worker):
    raw = cluster("lab")
    nodes = [node | worker if node["name"] == WORKER else node for node in raw["nodes"]]
    return load(raw | {"nodes": nodes, "rollout": rollout or {}})


def stored(deployed):
    return _membership(deployed, deployed.node(WORKER)).properties()


def state_of(deployed, **provider):
    resources = [
        (tokens.MEMBERSHIP, WORKER, stored(deployed)),
        ("pulumi:providers:talos-lifecycle", "machines", provider),
    ]
    return StateIndex(
        {"urn": f"urn:pulumi:lab::p::{kind}::{name}", "type": kind, "id": name, "custom": True, "inputs": inputs}
        for kind, name, inputs in resources
    )


@pytest.mark.parametrize("retires", [True, False])
@pytest.mark.parametrize(("old", "new"), [({}, ROLLOUT), (ROLLOUT, {})])
async def test_removal_uses_the_current_settings(monkeypatch, old, new, retires):
    monkeypatch.setattr(nodes, "remove_node", AsyncMock())
    config = removal_config(topology(new, retire=retires), state_of(topology(old)), [] if retires else [WORKER])
    await MembershipResource().delete(stored(topology(old)), Call(lambda: None, print, removal=json.loads(config)))
    assert nodes.remove_node.call_args.args[0].properties() == stored(topology(new))


@pytest.mark.parametrize(("old", "new"), [({}, NO_DELAY), (NO_DELAY, {})])
async def test_removal_uses_a_setting_whose_default_is_not_stored(monkeypatch, old, new):
    monkeypatch.setattr(nodes, "remove_node", AsyncMock())
    config = removal_config(topology(new, retire=True), state_of(topology(old)), [])
    await MembershipResource().delete(stored(topology(old)), Call(lambda: None, print, removal=json.loads(config)))
    assert nodes.remove_node.call_args.args[0].load_balancer_delay == topology(new).rollout.drain.load_balancer_delay


def test_provider_changes_only_for_a_removal_with_other_settings():
    state = state_of(topology())
    assert removal_config(topology(retire=True), state, []) == removal_config(topology(ROLLOUT), state, []) == ""
    config = removal_config(topology(ROLLOUT), state, [WORKER])
    assert config and removal_config(topology(ROLLOUT), state_of(topology(ROLLOUT), removal=config), []) == config


async def test_only_the_server_that_asks_for_it_powers_off(monkeypatch):
    monkeypatch.setattr(nodes, "remove_node", AsyncMock())
    config = removal_config(topology(retire=True, bmc=BMC), state_of(topology()), [])
    for name in (WORKER, "lab-worker-01"):
        state = stored(topology()) | {"node": name}
        await MembershipResource().delete(state, Call(lambda: None, print, removal=json.loads(config)))
        assert nodes.remove_node.call_args.args[0].reboot == (name != WORKER)
