"""The provider never calls the endpoint in the state, which stays only while it causes no call."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.relay.endpoints import RelayEndpoints

from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.state import StateResource
from talos_stacks.state.deployed import AppliedConfig, DeployedState

NODE, RELAY, STALE = SimpleNamespace(name="a", hold=False), "127.0.0.1:2", "127.0.0.1:1"
INPUTS = {"node": "fd00::1", "machineConfigurationInput": "old"}


@pytest.fixture
def endpoints(monkeypatch):
    monkeypatch.setattr(pulumi, "ResourceHook", lambda _name, function, *_: function)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)

    def build(endpoint=STALE, **fields):
        resource = StateResource.of({"urn": "urn::a", "inputs": {**INPUTS, "endpoint": endpoint}, **fields})
        state = DeployedState(
            nodes={"a": AppliedConfig("urn::a", "", "", resource=resource)}, kubeconfig_resource=resource
        )
        return RelayEndpoints(Mock(address=AsyncMock(return_value=RELAY)), Mock(), state)

    return build


@pytest.mark.parametrize("stored", [None, STALE])
async def test_endpoint_changes_only_with_another_input(endpoints, stored):
    assert await endpoints(stored).for_apply(NODE, INPUTS, []).future() == stored
    changed = endpoints(stored).for_apply(NODE, INPUTS | {"machineConfigurationInput": pulumi.Output.secret("new")}, [])
    assert await changed.future() == RELAY and not await changed.is_secret()


@pytest.mark.parametrize("mark", ["pendingReplacement", "taint", "initErrors"])
async def test_apply_that_pulumi_repeats_uses_the_relay(endpoints, mark):
    assert (
        await endpoints(**{mark: ["failed"] if mark == "initErrors" else True}).for_apply(NODE, INPUTS, []).future()
        == RELAY
    )


@pytest.mark.parametrize("stored", [None, STALE])
async def test_unforeseen_call_to_a_stored_endpoint_is_stopped(endpoints, stored, monkeypatch):
    hooks = endpoints().apply_hooks
    for hook in (*hooks.before_create, *hooks.before_update):
        with pytest.raises(pulumi.RunError, match="without verifying it; run `talos-stacks up --replace urn::a`"):
            await hook(SimpleNamespace(name="a", urn="urn::a", new_inputs={"endpoint": stored}))
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", "urn::a")
    assert await endpoints(stored).for_apply(NODE, INPUTS, []).future() == RELAY


@pytest.mark.parametrize(("age", "expected"), [(0, STALE), (340, RELAY)])
async def test_kubeconfig_is_renewed_through_the_relay(endpoints, age, expected):
    pair = client_certificate(generate_secrets("v1.6").k8s, now=datetime.now(UTC) - timedelta(days=age))
    outputs = {"kubernetesClientConfiguration": {"clientCertificate": encode_pem(pair.crt)}}
    endpoint = endpoints(outputs=outputs).for_kubeconfig(NODE, "fd00::1")
    assert await pulumi.Output.from_input(endpoint).future() == expected


@pytest.mark.parametrize(("names", "expected"), [("b,a", RELAY), ("ab", STALE)])
async def test_unchanged_config_is_applied_again_to_revert_manual_edits(endpoints, monkeypatch, names, expected):
    monkeypatch.setenv("TALOS_STACKS_REVERT_EDITS", names)
    assert await endpoints().for_apply(NODE, INPUTS, []).future() == expected


@pytest.mark.parametrize("stored_input", ["u\u0308", "\u00fc"])  # before and after a refresh
async def test_config_is_compared_with_the_text_that_the_provider_has_sent(endpoints, stored_input):
    inputs = INPUTS | {"machineConfigurationInput": stored_input, "endpoint": STALE}
    outputs = {"machineConfigurationInput": "\u00fc", "machineConfiguration": "u\u0308"}
    chooser = endpoints(inputs=inputs, outputs=outputs)
    assert await chooser.for_apply(NODE, INPUTS | {"machineConfigurationInput": "u\u0308"}, []).future() == STALE
    assert await chooser.for_apply(NODE, INPUTS | {"machineConfigurationInput": "\u00fc"}, []).future() == RELAY
    assert AppliedConfig.of(StateResource.of({"urn": "urn::a", "inputs": inputs, "outputs": outputs})).text == "u\u0308"
