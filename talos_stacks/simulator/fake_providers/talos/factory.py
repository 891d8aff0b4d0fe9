"""The provider's Image Factory setting."""

from dataclasses import dataclass
from urllib.parse import urlsplit

from talos_stacks.simulator.fake_providers.resource import ProviderError

DEFAULT = "https://factory.talos.dev"


@dataclass
class ImageFactory:
    """The Image Factory's URL, which is set when the provider is configured."""

    url: str = DEFAULT

    def configure(self, url: str | None) -> None:
        """Apply ``imageFactoryUrl``. Raises ProviderError unless it is an HTTP or HTTPS URL."""
        parts = urlsplit(url or DEFAULT)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ProviderError("failed to create Image Factory client: imageFactoryUrl must be an https address")
        self.url = (url or DEFAULT).rstrip("/")
