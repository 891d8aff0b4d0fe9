"""A secret goes only to a BMC that an update has accepted, or that the environment confirms."""

from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.rollout.server_gate import ServerGate
from talos_stacks.components.state.previous import PreviousState

from talos_stacks.cli.deployed import bmcs
from talos_stacks.cli.errors import CliError
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology import load
from talos_stacks.topology.bmc_trust import bmc_outputs, unconfirmed_bmcs
from talos_stacks.topology.platform_trust import TRUST_PLATFORM
from tests.components.mocked import requests
from tests.components.options import cluster

WORKER = "lab-worker-02"
OLD, NEW = "https://192.0.2.9", "https://192.0.2.10"


def with_bmc(**bmc):
    raw = cluster("lab")
    nodes = [node | {"bmc": {"url": OLD, **bmc}} if node["name"] == WORKER else node for node in raw["nodes"]]
    return raw | {"nodes": nodes}


def resource(token, **fields):
    return {"urn": f"urn:pulumi:lab::talos-stacks::{token}::lab", "type": token, **fields}


def state_with(outputs):
    return [resource(tokens.MEMBERSHIP), resource(tokens.BARE_METAL_PLATFORM, outputs=outputs)]


ACCEPTED = bmc_outputs(load(with_bmc()), StateIndex(), {})
STATE = StateIndex(state_with(ACCEPTED))


@pytest.mark.parametrize(
    "change", [{"url": NEW}, {"fingerprint": "ab" * 32}, {"passwordSecret": "other"}, {"usernameSecret": "other"}]
)
def test_changed_bmc_is_accepted_only_by_an_update_that_confirms_it(change):
    changed, confirmed = load(with_bmc(**change)), {TRUST_PLATFORM: change.get("url", OLD)}
    assert list(unconfirmed_bmcs(changed, STATE, {})) == [WORKER]
    assert bmc_outputs(changed, STATE, {}) == ACCEPTED
    assert not unconfirmed_bmcs(changed, STATE, confirmed)
    assert not unconfirmed_bmcs(changed, StateIndex(state_with(bmc_outputs(changed, STATE, confirmed))), {})


def test_only_a_new_stack_and_the_state_of_an_earlier_release_accept_any_bmc():
    topology = load(with_bmc(url=NEW))
    assert not unconfirmed_bmcs(topology, StateIndex(), {})
    assert not unconfirmed_bmcs(topology, StateIndex(state_with({})), {})
    assert unconfirmed_bmcs(topology, StateIndex(state_with({"bmcs": {}})), {})
    assert unconfirmed_bmcs(topology, StateIndex([resource(tokens.MEMBERSHIP)]), {})  # another platform


def test_update_that_would_boot_through_an_unconfirmed_bmc_changes_nothing(monkeypatch):
    monkeypatch.setattr(PreviousState, "resources", state_with(ACCEPTED))
    monkeypatch.setattr("talos_stacks.components.cluster.create_shared", Mock(side_effect=AssertionError))
    secrets = {"bmcUsername": "admin", "bmcPassword": "password"}
    with pytest.raises(pulumi.RunError, match=f"{NEW} would receive the secret bmcPassword"):
        requests(with_bmc(url=NEW), secrets=secrets, preview=True)


async def test_update_never_contacts_an_unconfirmed_bmc():
    topology = load(with_bmc(url=NEW))
    context = Mock(topology=topology, state=Mock(configured=()))
    gate = ServerGate(context, Mock(), Mock(), Mock(), Mock(), unconfirmed=unconfirmed_bmcs(topology, STATE, {}))
    with pytest.raises(OperationError, match=f"{TRUST_PLATFORM}={NEW}"):
        await gate._power_off(topology.node(WORKER))


def test_doctor_and_discover_get_no_secret_for_an_unconfirmed_bmc(monkeypatch):
    monkeypatch.setattr(bmcs.backend, "resources", lambda _: state_with(ACCEPTED))
    monkeypatch.setattr(bmcs.backend, "secret_config", lambda _: {"bmcUsername": "admin", "bmcPassword": "password"})
    stack = Mock(config={}, is_missing=lambda _: False, format_findings=lambda findings: str(*findings))
    assert bmcs.read_secrets(stack, load(with_bmc())) == {"bmcUsername": "admin", "bmcPassword": "password"}
    with pytest.raises(CliError, match=f"{TRUST_PLATFORM}={NEW}"):
        bmcs.read_secrets(stack, load(with_bmc(url=NEW)))
