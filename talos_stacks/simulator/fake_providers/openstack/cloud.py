"""The fake OpenStack cloud: its credentials and region."""

from collections.abc import Callable, Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.openstack import existing
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import Properties

LIMITS = "LAB_OPENSTACK_LIMITS"
_USER = ("userName", "password", "tenantName")
_CREDENTIAL = ("applicationCredentialId", "applicationCredentialSecret")


class Cloud(cloud.Cloud):
    """An OpenStack cloud with one region."""

    name = "openstack"
    limits = LIMITS

    def __init__(
        self,
        machines: SimulatorClient,
        store: Store | None = None,
        preexisting: Callable[[], Mapping[str, Mapping[str, Any]]] = existing.preexisting,
    ) -> None:
        super().__init__(machines, store, preexisting)
        self.region = ""
        self._credential: list[object] = []

    def check_configuration(self, config: Properties) -> list[Failure]:
        """Reject what the real provider rejects, and ``cloud``, which could override the stack's settings."""
        if config.get("cloud"):
            return [Failure("cloud", "cloud: there is no clouds.yaml in the lab")]
        if not config.get("authUrl"):
            return [Failure("authUrl", "one of 'auth_url' or 'cloud' must be specified")]
        complete = [names for names in (_USER, _CREDENTIAL) if all(config.get(name) for name in names)]
        if len(complete) != 1:
            reason = "set either an application credential with its secret, or a user with password and project"
            return [Failure("applicationCredentialId", reason)]
        return []

    def configure(self, config: Properties) -> None:
        """Select the region. Like the real provider, this leaves the login to the first request."""
        self._credential = [config.get(name) for name in ("userName", "password", *_CREDENTIAL)]
        self.region = str(config.get("region") or "")

    def default_location(self, schema: ResourceSchema) -> Properties:
        """Return the region."""
        return {"region": self.region}

    def authorize(self, location: Properties) -> None:
        """Reject a revoked credential, and any region other than the configured one."""
        if not self.region:
            raise ProviderError("the provider is not configured: its region or credentials are unknown")
        if self._store.is_revoked(*self._credential):
            raise ProviderError("Expected HTTP response code [201 202] when logging in, but got 401 instead")
        if location["region"] != self.region:
            raise ProviderError(
                f"no suitable endpoint could be found in the service catalog for region {location['region']}"
            )
