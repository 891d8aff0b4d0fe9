"""The Image Factory that the provider is configured for."""

from dataclasses import dataclass
from urllib.parse import urlsplit

from talos_stacks.simulator.fake_providers.resource import ProviderError

DEFAULT = "https://factory.talos.dev"


@dataclass
class ImageFactory:
    """Where the Image Factory is; set when the provider is configured."""

    url: str = DEFAULT

    def configure(self, url: str | None) -> None:
        """Take ``imageFactoryUrl``; raises ``ProviderError`` for what is no http or https address."""
        parts = urlsplit(url or DEFAULT)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ProviderError("failed to create Image Factory client: imageFactoryUrl must be an https address")
        self.url = (url or DEFAULT).rstrip("/")
