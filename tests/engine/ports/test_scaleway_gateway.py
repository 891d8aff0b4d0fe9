"""The permanent port forwards of a Scaleway stack, against the simulator's API."""

import asyncio
import json
from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.talos import Code, TalosError
from talos_stacks.core import tokens
from talos_stacks.core.ports import PortForward
from talos_stacks.engine.ports import port_access
from talos_stacks.platforms import gateway
from talos_stacks.platforms.scaleway.gateway import ScalewayGateway
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.engine.ports.keeper_thread import keep_ports_in_thread
from tests.simulator.scaleway_api import LabApi, answer_with

FIRST, SECOND = PortForward(50111, "10.30.0.111", 50000), PortForward(50121, "10.30.0.121", 50000)
KUBERNETES = PortForward(40111, "10.30.0.111", 6443)
RULES = "/vpc-gw/v2/zones/fr-par-1/pat-rules"


@pytest.fixture
def api(tmp_path, monkeypatch):
    """A gateway with the rules that Pulumi creates for `open: true`."""
    with Store("scaleway", ("things",), tmp_path / "scaleway.json").transaction() as state:
        state["things"]["fr-par-1/ip"] = {"kind": "public address", "name": "203.0.113.10", "uses": []}
        state["things"]["fr-par-1/gateway"] = {"kind": "public gateway", "name": "small", "uses": ["fr-par-1/ip"]}
    api = LabApi(tmp_path)
    for port in (FIRST, SECOND, KUBERNETES):
        rule = {"public_port": port.public, "private_ip": port.address, "private_port": port.private}
        asyncio.run(api.send("POST", RULES, json.dumps(rule | {"gateway_id": "gateway", "protocol": "tcp"}).encode()))
    answer_with(monkeypatch, api)
    keep_ports_in_thread(monkeypatch)
    monkeypatch.setattr(ScalewayGateway, "_is_in_maintenance", AsyncMock(return_value=False))
    return api


def rules(api):
    return asyncio.run(api.send("GET", f"{RULES}?gateway_ids=gateway")).json()["pat_rules"]


def reachable(api):
    return {rule["public_port"] for rule in rules(api) if rule["private_port"] in (50000, 6443)}


def stack(*configured, mode=True):
    raw, token = small_cluster("scaleway"), tokens.CONFIGURATION_APPLY
    raw["platform"]["talosApi"] = {"open": mode}
    resources = [
        {"urn": f"urn:pulumi:small::talos-stacks::{token}::{port.address}", "type": token, "custom": True}
        | {"id": "1", "inputs": {"node": port.address}}
        for port in configured
    ]
    config = {"talos-stacks:cluster": {"objectValue": raw}, "talos-stacks:scalewaySecretKey": {"value": "key"}}
    return Mock(deployment=lambda: {"resources": resources}, config=lambda *_: config)


@pytest.mark.parametrize(
    ("configured", "left_open"),
    [((FIRST, SECOND), {40111, 50111, 50121}), ((FIRST,), {40111, 50111}), ((), {40111})],
)
def test_only_forwards_to_configured_nodes_outlast_an_update(configured, left_open, api):
    ids = {rule["id"] for rule in rules(api)}
    assert port_access.close_leftover_ports(stack(*configured)) == 0  # as after a kill
    assert reachable(api) == left_open
    with port_access.open_ports(stack(*configured)):
        assert reachable(api) == {40111, 50111, 50121}
    assert reachable(api) == left_open
    assert {rule["id"] for rule in rules(api)} == ids, "Pulumi must still know every rule"


def test_forward_to_a_reset_node_is_closed(api, monkeypatch):
    with port_access.open_ports(stack(FIRST, SECOND)) as resetting:
        resetting.add(SECOND.address)
    assert reachable(api) == {40111, 50111}
    monkeypatch.setattr(ScalewayGateway, "_is_in_maintenance", AsyncMock(side_effect=lambda port: port == FIRST))
    with port_access.open_ports(stack(FIRST, SECOND)):
        pass
    assert reachable(api) == {40111, 50121}


def test_other_modes_take_over_a_suspended_forward(api):
    port_access.close_leftover_ports(stack(FIRST))
    with port_access.open_ports(stack(FIRST, mode="during-up")):
        assert reachable(api) == {40111, 50111, 50121}
    assert rules(api) == []


def test_suspended_forward_is_deleted_with_the_others(api):
    port_access.close_leftover_ports(stack(FIRST))
    port_access.close_leftover_ports(stack(FIRST, mode=False))
    assert rules(api) == []


def test_forward_that_stays_open_without_an_answer_gets_a_warning(api, monkeypatch, capsys):
    monkeypatch.setattr(ScalewayGateway, "_is_in_maintenance", gateway.Gateway._is_in_maintenance)
    monkeypatch.setattr(gateway, "Client", Mock(side_effect=TalosError("gateway", Code.UNAVAILABLE, "closed")))
    monkeypatch.setattr(gateway, "demands_certificate", AsyncMock(side_effect=lambda _, port: port == FIRST.public))
    assert port_access.close_leftover_ports(stack(FIRST, SECOND)) == 0
    assert reachable(api) == {40111, 50111, 50121}
    (warning,) = capsys.readouterr().err.splitlines()
    assert warning.startswith("warning: port 50121 of the gateway stays open, but 10.30.0.121 did not answer")


def test_forward_to_a_machine_that_answers_without_a_certificate_is_closed(api, monkeypatch):
    def connect(address, credentials, *, port, timeout):
        assert (address, credentials, timeout) == ("203.0.113.10", None, 5)
        rejection = TalosError("gateway", Code.UNAVAILABLE, "closed") if port == FIRST.public else None
        return nullcontext(Mock(version=AsyncMock(side_effect=rejection)))

    monkeypatch.setattr(ScalewayGateway, "_is_in_maintenance", gateway.Gateway._is_in_maintenance)
    monkeypatch.setattr(gateway, "Client", connect)
    monkeypatch.setattr(gateway, "demands_certificate", AsyncMock(return_value=True))
    port_access.close_leftover_ports(stack(FIRST, SECOND))
    assert reachable(api) == {40111, 50111}


def test_closing_needs_no_state_once_a_destroy_has_deleted_the_forwards(api):
    port_access.close_leftover_ports(stack(mode=False))
    read_state = Mock(side_effect=gateway.PortForwardError("the stack is gone"))
    topology = load(stack().config()["talos-stacks:cluster"]["objectValue"])
    assert asyncio.run(ScalewayGateway(topology, "key", StateIndex(), read_state).close({FIRST, SECOND})) == 0
