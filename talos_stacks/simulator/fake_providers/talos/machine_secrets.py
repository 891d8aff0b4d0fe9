"""``Secrets``: a cluster's machine secrets, which exist only in the Pulumi state."""

import asyncio
import re
from datetime import timedelta
from pathlib import Path

from talos_stacks.machinery import ConfigError, contract_of, generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource, get
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.talos import bundle, package
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

_RESOURCE_ID = "machine_secrets"
_DEFAULT_VERSION = "v1.13"
_RENEWAL_WINDOW = timedelta(days=30)  # a client certificate is renewed this long before it expires
_COMPUTED = ("clientConfiguration", "machineSecrets")


class MachineSecrets(Resource):
    """A secrets bundle. Lowering ``talosVersion`` replaces it, and raising it keeps the secrets."""

    schema = package.MACHINE_SECRETS

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject an invalid version with the real provider's error."""
        version = inputs.get("talosVersion")
        if version in (None, UNKNOWN):
            return []
        try:
            contract_of(version)
        except ConfigError as error:
            shown = "v" + version.removeprefix("v")
            raise ProviderError(f'Invalid version: error parsing version "{shown}"') from error
        return []

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Like the real provider, plan the computed values as unknown after any change, although they stay the same."""
        version = inputs.get("talosVersion")
        if state is None:
            return {"talosVersion": version or _DEFAULT_VERSION, **dict.fromkeys(_COMPUTED, UNKNOWN)}
        if version is not None and version != state.get("talosVersion"):
            return {"talosVersion": version, **dict.fromkeys(_COMPUTED, UNKNOWN)}
        computed = {name: state.get(name) for name in ("talosVersion", *_COMPUTED)}
        return {**computed, "clientConfiguration": UNKNOWN} if _expires_soon(state) else computed

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Replace the secrets only if the version is lowered."""
        before, after = state.get("talosVersion"), planned["talosVersion"]
        if before is None or after is UNKNOWN or _version_key(after) >= _version_key(before):
            return []
        return ["talosVersion"]

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Generate new secrets in a thread, because a 4096-bit RSA key is slow."""
        secrets = await asyncio.to_thread(generate_secrets, planned["talosVersion"])
        return _RESOURCE_ID, _state(secrets, planned["talosVersion"])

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

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Keep the secrets, and renew the client certificate if it expires soon."""
        computed = {**state, "talosVersion": planned["talosVersion"]}
        if _expires_soon(state):
            computed["clientConfiguration"] = bundle.client_configuration(
                bundle.from_properties(state["machineSecrets"])
            )
        return computed


def _state(secrets: "bundle.Bundle", version: str) -> Properties:
    return {
        "clientConfiguration": bundle.client_configuration(secrets),
        "machineSecrets": to_properties(secrets),
        "talosVersion": version,
    }


def _expires_soon(state: Properties) -> bool:
    certificate = get(state, "clientConfiguration", "clientCertificate")
    return certificate is not None and bundle.expires_within(certificate, "client certificate", _RENEWAL_WINDOW)


def _version_key(version: Value) -> tuple[int, ...]:
    numbers = [int(part) for part in re.findall(r"\d+", version)[:3]]
    return tuple(numbers + [0] * (3 - len(numbers)))
