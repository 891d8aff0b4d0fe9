"""Validation of ``clientConfiguration``, shared by ConfigurationApply and Bootstrap."""

from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties


def check_clients(inputs: Properties) -> None:
    """Raise ProviderError unless exactly one of ``clientConfiguration`` and its write-only variant is set."""
    both = "client_configuration or client_configuration_wo"
    present = [name for name in ("clientConfiguration", "clientConfigurationWo") if name in inputs]
    if not present:
        raise ProviderError(f"Missing client configuration: Exactly one of {both} must be set")
    if len(present) > 1:
        raise ProviderError(f"Conflicting client configuration: Only one of {both} can be set, not both")
