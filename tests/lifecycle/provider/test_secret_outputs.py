"""The provider marks no output as secret, so Pulumi must do it."""

from unittest.mock import Mock

from pulumi.runtime.proto import provider_pb2

from talos_stacks.lifecycle.provider.log import EngineLog
from talos_stacks.lifecycle.provider.plugin import Plugin
from talos_stacks.lifecycle.provider.server import Servicer


async def test_provider_leaves_it_to_pulumi_to_mark_the_outputs_of_secret_inputs():
    """Pulumi does that at every depth only for a provider that accepts no secrets (annotateSecrets in its plugins)."""
    servicer = Servicer([], "", Plugin(EngineLog("")), "")
    response = await servicer.Configure(provider_pb2.ConfigureRequest(acceptSecrets=True), Mock())
    assert not response.acceptSecrets
