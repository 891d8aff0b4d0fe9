"""``imagefactory.Schematic``: uploads a schematic to the Image Factory, which returns its id."""

import asyncio
import json
import urllib.error
import urllib.request

from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.talos import package
from talos_stacks.simulator.fake_providers.talos.factory import ImageFactory
from talos_stacks.simulator.fake_providers.values import Properties, Value, normalized

_TIMEOUT = 60.0  # seconds
_KNOWN_KEYS: Properties = {
    "overlay": {"image": None, "name": None, "options": None},
    "customization": {
        "extraKernelArgs": None,
        "meta": {"key": None, "value": None},
        "systemExtensions": {"officialExtensions": None},
        "bootloader": None,
        "secureboot": {"includeWellKnownCertificates": None},
    },
}
"""The keys of ``Schematic`` in image-factory 1.1.0, pkg/schematic. The real plugin drops all others without a word."""


class Schematic(Resource):
    """A schematic, with the id that the factory assigns. Without ``schematic``, the image has no customization."""

    schema = package.SCHEMATIC
    schema_version = 0

    def __init__(self, factory: ImageFactory) -> None:
        self._factory = factory

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Return the inputs. Only the factory can compute the id."""
        return {name: normalized(value) for name, value in inputs.items()}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Upload the schematic. Unlike an update, this takes the text from the inputs, which are not normalized."""
        resource_id = await asyncio.to_thread(self._post, inputs.get("schematic") or "")
        return resource_id, inputs

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Upload the new schematic. Pulumi keeps the resource's id, but the ``id`` property changes."""
        return {**planned, "id": await asyncio.to_thread(self._post, planned.get("schematic") or "")}

    def _post(self, text: str) -> str:
        copy = dump([_with_known_keys(_parse(text), _KNOWN_KEYS)])
        url = f"{self._factory.url}/schematics"
        request = urllib.request.Request(url, data=copy.encode(), method="POST")  # noqa: S310 - checked at Configure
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


def _parse(text: str) -> Properties:
    try:
        document = next(iter(load(text)), None) or {}
    except ConfigError as error:
        raise ProviderError("failed to unmarshal schematic: it is not YAML") from error
    if not isinstance(document, dict):
        raise ProviderError("failed to unmarshal schematic: it must be a map")
    return document


def _with_known_keys(value: Value, known: Properties | None) -> Value:
    if known and isinstance(value, list):
        return [_with_known_keys(item, known) for item in value]
    if known and isinstance(value, dict):
        return {key: _with_known_keys(item, known[key]) for key, item in value.items() if key in known}
    return value
