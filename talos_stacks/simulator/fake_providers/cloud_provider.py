"""The provider for a fake cloud."""

from collections.abc import Callable, Iterable
from typing import TypeVar

from talos_stacks.simulator.fake_providers.cloud import Cloud
from talos_stacks.simulator.fake_providers.resource import Provider, ProviderError, Resource, by_token
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

CloudT = TypeVar("CloudT", bound=Cloud)


class CloudProvider(Provider):
    """A provider whose resource types all share one cloud, which also takes its configuration."""

    def __init__(self, cloud: CloudT, kinds: Iterable[Callable[[CloudT], Resource]]) -> None:
        self._cloud: Cloud = cloud
        self.resources = by_token(*(kind(cloud) for kind in kinds))

    def check_configuration(self, config: Properties) -> list[Failure]:
        """Return the cloud's validation errors."""
        return self._cloud.check_configuration(config)

    async def configure(self, config: Properties) -> None:
        """Validate the configuration and pass it to the cloud."""
        if failures := self.check_configuration(config):
            raise ProviderError("; ".join(failure.reason for failure in failures))
        self._cloud.configure(config)
