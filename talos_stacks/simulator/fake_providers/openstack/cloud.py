"""The pretended OpenStack: who may ask, and where."""

from collections.abc import Callable, Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud
from talos_stacks.simulator.fake_providers.machines import Machines
from talos_stacks.simulator.fake_providers.openstack import existing
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import Properties

LIMITS = "LAB_OPENSTACK_LIMITS"
_USER = ("userName", "password", "tenantName")
_CREDENTIAL = ("applicationCredentialId", "applicationCredentialSecret")


def check_configuration(given: Properties) -> list[Failure]:
    """Return what the real provider refuses, and what would send it elsewhere than the stack says."""
    if given.get("cloud"):
        return [Failure("cloud", "cloud: there is no clouds.yaml in the lab")]
    if not given.get("authUrl"):
        return [Failure("authUrl", "one of 'auth_url' or 'cloud' must be specified")]
    whole = [names for names in (_USER, _CREDENTIAL) if all(given.get(name) for name in names)]
    if len(whole) != 1:
        reason = "give either an application credential with its secret, or a user with password and project"
        return [Failure("applicationCredentialId", reason)]
    return []


class Cloud(cloud.Cloud):
    """One region."""

    name = "openstack"
    limits = LIMITS

    def __init__(
        self,
        machines: Machines,
        store: Store | None = None,
        named: Callable[[], Mapping[str, Mapping[str, Any]]] = existing.named,
    ) -> None:
        """Begin with what the stack file names."""
        super().__init__(machines, store, named)
        self.region = ""

    def configure(self, given: Properties) -> None:
        """Take the configuration; raises ``ProviderError`` for one that nothing can be done with."""
        if failures := check_configuration(given):
            raise ProviderError("; ".join(failure.reason for failure in failures))
        self.region = str(given.get("region") or "")

    def places(self, schema: ResourceSchema) -> Properties:
        """Return the region."""
        return {"region": self.region}

    def authorize(self, place: Properties) -> None:
        """Refuse another region."""
        if not self.region:
            raise ProviderError("the provider is not configured: its region or credentials are unknown")
        if place["region"] != self.region:
            raise ProviderError(
                f"no suitable endpoint could be found in the service catalog for region {place['region']}"
            )
