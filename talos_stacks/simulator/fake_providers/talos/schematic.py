"""``imagefactory.Schematic``: uploads a schematic to the Image Factory, which returns its id."""

import asyncio
import json
import urllib.error
import urllib.request

import yaml

from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.talos import package
from talos_stacks.simulator.fake_providers.talos.factory import ImageFactory
from talos_stacks.simulator.fake_providers.values import Properties

_TIMEOUT = 60.0  # seconds


class Schematic(Resource):
    """A schematic, with the id that the factory assigns. Without ``schematic``, the image has no customization."""

    schema = package.SCHEMATIC

    def __init__(self, factory: ImageFactory) -> None:
        self._factory = factory

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Return the inputs unchanged, since only the factory can compute the id."""
        return dict(inputs)

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Upload the schematic."""
        resource_id = await asyncio.to_thread(self._post, planned.get("schematic") or "")
        return resource_id, planned

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Upload the new schematic. Pulumi keeps the resource's id, but the ``id`` property changes."""
        return {**planned, "id": await asyncio.to_thread(self._post, planned.get("schematic") or "")}

    def _post(self, text: str) -> str:
        _check_yaml(text)
        url = f"{self._factory.url}/schematics"
        request = urllib.request.Request(url, data=text.encode(), method="POST")  # noqa: S310 - checked at Configure
        try:
            # The default SSL context honors SSL_CERT_FILE, like the real plugin.
            with urllib.request.urlopen(request, timeout=_TIMEOUT) as response:  # noqa: S310
                resource_id = json.load(response)["id"]
        except urllib.error.HTTPError as error:
            body = error.read(500).decode("utf-8", "replace").strip()
            raise ProviderError(f"failed to create schematic: HTTP {error.code}: {body}") from error
        except (urllib.error.URLError, OSError) as error:
            reason = getattr(error, "reason", error)
            raise ProviderError(f"failed to create schematic: {url}: {reason}") from error
        except (ValueError, KeyError, TypeError) as error:
            raise ProviderError(f"failed to create schematic: {url} did not answer an id") from error
        return str(resource_id)


def _check_yaml(text: str) -> None:
    try:
        document = yaml.load(text, Loader=yaml.CSafeLoader)
    except yaml.YAMLError as error:
        raise ProviderError("failed to unmarshal schematic: it is not YAML") from error
    if document is not None and not isinstance(document, dict):
        raise ProviderError("failed to unmarshal schematic: it must be a map")
