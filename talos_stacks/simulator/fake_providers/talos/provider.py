"""The fake ``talos`` provider, and its resources that call no node: ``Secrets`` and ``imagefactory.Schematic``."""

import asyncio
import json
import re
import ssl
import urllib.error
import urllib.request
from datetime import timedelta
from pathlib import Path
from typing import override
from urllib.parse import urlsplit

from talos_stacks.machinery import Bundle, ConfigError, contract_of, generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from talos_stacks.simulator.fake_providers.resource import Provider, ProviderError, Resource, by_token, get
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.talos import client
from talos_stacks.simulator.fake_providers.talos.nodes import Bootstrap, ConfigurationApply, Kubeconfig
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value, normalized

_RESOURCE_ID = "machine_secrets"
_DEFAULT_VERSION = "v1.13"
_RENEWAL_WINDOW = timedelta(days=30)  # a client certificate is renewed this long before it expires
_COMPUTED = ("clientConfiguration", "machineSecrets")

_DEFAULT_FACTORY = "https://factory.talos.dev"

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


class MachineSecrets(Resource):
    """A secrets bundle. Lowering ``talosVersion`` replaces it, and raising it keeps the secrets."""

    schema = client.MACHINE_SECRETS

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        version = inputs.get("talosVersion")
        if version in (None, UNKNOWN):
            return []
        try:
            contract_of(version)
        except ConfigError as error:
            shown = "v" + version.removeprefix("v")
            raise ProviderError(f'Invalid version: error parsing version "{shown}"') from error
        return []

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Like the real provider, plan the computed values as unknown after any change, although they stay the same."""
        version = inputs.get("talosVersion")
        if state is None:
            return {"talosVersion": version or _DEFAULT_VERSION, **dict.fromkeys(_COMPUTED, UNKNOWN)}
        if version is not None and version != state.get("talosVersion"):
            return {"talosVersion": version, **dict.fromkeys(_COMPUTED, UNKNOWN)}
        computed = {name: state.get(name) for name in ("talosVersion", *_COMPUTED)}
        return {**computed, "clientConfiguration": UNKNOWN} if _expires_soon(state) else computed

    @override
    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Replace the secrets only if the version is lowered."""
        before, after = state.get("talosVersion"), planned["talosVersion"]
        if before is None or after is UNKNOWN or _version_key(after) >= _version_key(before):
            return []
        return ["talosVersion"]

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Generate new secrets in a thread, because a 4096-bit RSA key is slow.

        The real provider accepts every contract, but its library knows no newer key types than those of Talos 1.13.
        """
        contract = min(contract_of(planned["talosVersion"]), contract_of(_DEFAULT_VERSION))
        secrets = await asyncio.to_thread(generate_secrets, str(contract))
        return _RESOURCE_ID, _state(secrets, planned["talosVersion"])

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import the secrets.yaml whose path is the id. Its version is v1.3, or v1.2 if it has an AES-CBC secret."""
        try:
            secrets = read_secrets_yaml(await asyncio.to_thread(Path(resource_id).read_text))
        except (OSError, UnicodeDecodeError) as error:
            reason = error.strerror if isinstance(error, OSError) else "it is not text"
            raise ProviderError(f"failed to import state: {resource_id}: {reason}") from error
        except ConfigError as error:
            raise ProviderError(f"failed to unmarshal machine secrets: {resource_id}: {error}") from error
        return _RESOURCE_ID, _state(secrets, "v1.2" if secrets.aescbc_encryption_secret else "v1.3")

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Keep the secrets, and renew the client certificate if it expires soon."""
        computed = {**state, "talosVersion": planned["talosVersion"]}
        if _expires_soon(state):
            computed["clientConfiguration"] = client.client_configuration(
                client.from_properties(state["machineSecrets"])
            )
        return computed


def _state(secrets: Bundle, version: str) -> Properties:
    return {
        "clientConfiguration": client.client_configuration(secrets),
        "machineSecrets": to_properties(secrets),
        "talosVersion": version,
    }


def _expires_soon(state: Properties) -> bool:
    certificate = get(state, "clientConfiguration", "clientCertificate")
    return certificate is not None and client.expires_within(certificate, "client certificate", _RENEWAL_WINDOW)


def _version_key(version: Value) -> tuple[int, ...]:
    numbers = [int(part) for part in re.findall(r"\d+", version)[:3]]
    return tuple(numbers + [0] * (3 - len(numbers)))


class Schematic(Resource):
    """A schematic, with the id that the factory assigns. Without ``schematic``, the image has no customization."""

    schema = client.SCHEMATIC
    schema_version = 0
    _factory_url = _DEFAULT_FACTORY

    def use_factory(self, url: str) -> None:
        """Apply ``imageFactoryUrl``. Raises ProviderError unless it is an HTTP or HTTPS URL."""
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ProviderError("failed to create Image Factory client: imageFactoryUrl must be an https address")
        self._factory_url = url.rstrip("/")

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Return the inputs. Only the factory can compute the id."""
        return {name: normalized(value) for name, value in inputs.items()}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Upload the schematic. Unlike an update, this takes the text from the inputs, which are not normalized."""
        resource_id = await asyncio.to_thread(self._post, inputs.get("schematic") or "")
        return resource_id, inputs

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Upload the new schematic. Pulumi keeps the resource's id, but the ``id`` property changes."""
        return {**planned, "id": await asyncio.to_thread(self._post, planned.get("schematic") or "")}

    def _post(self, text: str) -> str:
        copy = dump([_with_known_keys(_parse(text), _KNOWN_KEYS)])
        url = f"{self._factory_url}/schematics"
        request = urllib.request.Request(url, data=copy.encode(), method="POST")  # noqa: S310 - checked at Configure
        try:
            context = ssl.create_default_context()  # It honors SSL_CERT_FILE, like the real plugin.
            with urllib.request.urlopen(request, timeout=_TIMEOUT, context=context) as response:  # noqa: S310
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


class Talos(Provider):
    """The simulated part of the ``talos`` package."""

    name = "talos"
    version = client.VERSION
    configuration = client.CONFIGURATION
    logs_errors = True

    def __init__(self) -> None:
        self._schematic = Schematic()
        self.resources = by_token(MachineSecrets(), ConfigurationApply(), Bootstrap(), Kubeconfig(), self._schematic)

    @override
    async def configure(self, config: Properties) -> None:
        self._schematic.use_factory(config.get("imageFactoryUrl") or _DEFAULT_FACTORY)
