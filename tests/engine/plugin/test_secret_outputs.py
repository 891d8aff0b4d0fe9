"""The outputs that can have a secret are marked, by Pulumi or by the provider."""

from unittest.mock import AsyncMock, Mock

import pytest
from pulumi.runtime import rpc
from pulumi.runtime.proto import provider_pb2

from talos_stacks.core import tokens
from talos_stacks.engine.plugin.process import EngineLog
from talos_stacks.engine.plugin.resources import resource_of
from talos_stacks.engine.plugin.server import Plugin, Servicer


async def test_provider_leaves_it_to_pulumi_to_mark_the_outputs_of_secret_inputs():
    """Pulumi does that at every depth only for a provider that accepts no secrets (annotateSecrets in its plugins)."""
    servicer = Servicer([], "", Plugin(EngineLog("")), "")
    response = await servicer.Configure(provider_pb2.ConfigureRequest(acceptSecrets=True), Mock())
    assert not response.acceptSecrets


@pytest.mark.parametrize("token", [tokens.MANIFESTS, tokens.MANIFEST_SECRETS])
async def test_drift_is_secret_because_an_object_may_be_named_after_a_secret(token, monkeypatch):
    urn, drift = f"urn:pulumi:prod::talos-stacks::{token}::manifests", {"ConfigMap default/hunter2": "differs"}
    monkeypatch.setattr(type(resource_of(urn)), "read", AsyncMock(return_value={"drift": drift}))
    servicer = Servicer([], "", Plugin(EngineLog("")), "")
    response = await servicer.Read(provider_pb2.ReadRequest(urn=urn, id="manifests"), Mock())
    assert rpc.deserialize_properties(response.properties) == {"drift": rpc.wrap_rpc_secret(drift)}
