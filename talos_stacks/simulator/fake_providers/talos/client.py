"""What the resources of the fake ``talos`` provider share: their schemas, their credentials and the calls to a node."""

import asyncio
import base64
import binascii
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta

import pulumiverse_talos
from cryptography import x509
from pulumiverse_talos import cluster, imagefactory, machine

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.clients.talos.errors import Code, CredentialsError
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.machinery import Bundle, ConfigError, client_certificate, secrets
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.sdk import NestedSecrets, plugin_version, resource_schema
from talos_stacks.simulator.fake_providers.values import Properties, Value

_WRITE_ONLY = ("BootstrapClientConfigurationWo", "ConfigurationApplyClientConfigurationWo")
#: The nested fields that the provider's schema marks as secret. The generated SDK lacks these flags.
SECRETS: NestedSecrets = frozenset(
    {
        ("ClientConfiguration", "clientKey"),
        ("KubeconfigClientConfiguration", "clientKey"),
        ("KubeconfigKubernetesClientConfiguration", "clientKey"),
        ("Certificate", "key"),
        ("Key", "key"),
        ("Cluster", "secret"),
        ("KubernetesSecrets", "bootstrapToken"),
        ("KubernetesSecrets", "secretboxEncryptionSecret"),
        ("KubernetesSecrets", "aescbcEncryptionSecret"),
        ("TrustdInfo", "token"),
        *((name, field) for name in _WRITE_ONLY for field in ("caCertificate", "clientCertificate", "clientKey")),
    }
)

VERSION = plugin_version(pulumiverse_talos)
CONFIGURATION = resource_schema(pulumiverse_talos.Provider).inputs
MACHINE_SECRETS = resource_schema(machine.Secrets, SECRETS)
CONFIGURATION_APPLY = resource_schema(machine.ConfigurationApply, SECRETS)
BOOTSTRAP = resource_schema(machine.Bootstrap, SECRETS)
KUBECONFIG = resource_schema(cluster.Kubeconfig, SECRETS)
SCHEMATIC = resource_schema(imagefactory.Schematic, SECRETS)

type Operation[T] = Callable[[Client], Awaitable[T]]

_DEFAULT_TIMEOUT = 600.0  # seconds
NO_DEADLINE = 86400.0
"""Seconds for one call. In the real provider, only the resource's timeout ends a call."""
_FIRST_WAIT, _SHORTEST_WAIT, _LONGEST_WAIT = 0.1, 0.5, 10.0  # seconds


def from_properties(properties: Properties) -> Bundle:
    """Return the bundle in ``machineSecrets``. Raises ProviderError for missing or invalid fields."""
    try:
        return secrets.from_properties(properties)
    except ConfigError as error:
        raise ProviderError("; ".join(f"machineSecrets.{problem}" for problem in error.problems)) from error


def client_configuration(bundle: Bundle) -> Properties:
    """Issue new os:admin credentials that are valid for a year."""
    certificate = client_certificate(bundle.os, backdated=timedelta())  # as GenerateTalosAPIClientCertificate
    return {
        "caCertificate": encode_pem(bundle.os.crt),
        "clientCertificate": encode_pem(certificate.crt),
        "clientKey": encode_pem(certificate.key),
    }


def credentials(inputs: Properties) -> Credentials:
    """Return the credentials in ``clientConfiguration``, or in its write-only variant if that is set."""
    properties = inputs.get("clientConfigurationWo") or inputs.get("clientConfiguration")
    if properties is None:
        raise ProviderError("both client_configuration and client_configuration_wo are null")
    names = ("caCertificate", "clientCertificate", "clientKey")
    return Credentials(*(_decode_pem(properties[name], f"clientConfiguration.{name}").encode() for name in names))


def expires_within(certificate: Value, name: str, span: timedelta) -> bool:
    """Return whether a base64 PEM certificate expires within ``span``. Raises ProviderError if it is invalid."""
    try:
        expiry = x509.load_pem_x509_certificate(_decode_pem(certificate, name).encode()).not_valid_after_utc
    except ValueError as error:
        raise ProviderError(f"{name} is not a certificate") from error
    return expiry < datetime.now(UTC) + span


def check_clients(inputs: Properties) -> None:
    """Raise ProviderError unless exactly one of ``clientConfiguration`` and its write-only variant is set."""
    both = "client_configuration or client_configuration_wo"
    present = [name for name in ("clientConfiguration", "clientConfigurationWo") if name in inputs]
    if not present:
        raise ProviderError(f"Missing client configuration: Exactly one of {both} must be set")
    if len(present) > 1:
        raise ProviderError(f"Conflicting client configuration: Only one of {both} can be set, not both")


def timeout_of(properties: Properties, operation: str) -> float:
    """Return ``timeouts.<operation>`` in seconds. The default is ten minutes."""
    text = get(properties, "timeouts", operation)
    if text is None:
        return _DEFAULT_TIMEOUT
    nanoseconds = parse_go_duration(text)
    if nanoseconds is None:
        raise ProviderError(f"timeouts.{operation}: {text} is not a duration such as 90s or 10m")
    return nanoseconds / 1e9


async def call_in_any_mode[T](properties: Properties, credentials: Credentials, operation: Operation[T]) -> T:
    """Call a node without credentials in maintenance mode, and with them otherwise. Raises TalosError.

    Like the real provider, this first lists the disks without a client certificate, to tell the two apart.
    """
    async with _client(properties, None) as client:
        if await _is_in_maintenance(client):
            return await operation(client)
    async with _client(properties, credentials, timeout=NO_DEADLINE) as client:
        return await operation(client)


async def call_authenticated[T](properties: Properties, credentials: Credentials, operation: Operation[T]) -> T:
    """Call a node with the client certificate. Raises TalosError."""
    async with _client(properties, credentials) as client:
        return await operation(client)


async def _is_in_maintenance(client: Client) -> bool:
    try:
        await client.disks()
    except TalosError:
        return False
    return True


def _client(properties: Properties, credentials: Credentials | None, timeout: float = 10.0) -> Client:
    endpoint, node = properties.get("endpoint") or properties["node"], properties["node"]
    host, _, port = endpoint.partition(":") if endpoint.count(":") == 1 else (endpoint, "", "")
    try:
        return Client(host, credentials, port=int(port or TALOS_API_PORT), relay_to=node, timeout=timeout)
    except CredentialsError as error:
        raise ProviderError(f"the client configuration cannot be used: {error}") from error


async def retry[T](attempt: Callable[[], Awaitable[T]], seconds: float, error_prefix: str) -> T:
    """Retry until success or for ``seconds``. Raises ProviderError with the node's last error.

    Like the real provider, this retries any error but InvalidArgument.
    """
    last_error: TalosError | None = None
    wait = _FIRST_WAIT
    try:
        async with asyncio.timeout(seconds):
            while True:
                try:
                    return await attempt()
                except TalosError as error:
                    last_error = error
                    if error.code is Code.INVALID_ARGUMENT:
                        raise ProviderError(f"{error_prefix}: {error}") from error
                await asyncio.sleep(max(wait, _SHORTEST_WAIT))
                wait = min(wait * 2, _LONGEST_WAIT)
    except TimeoutError:
        raise ProviderError(f"{error_prefix}: {last_error or 'no answer'} (gave up after {seconds:g} s)") from None


def _decode_pem(text: Value, name: str) -> str:
    """Decode a base64 PEM property. Raises ProviderError, which names the property but never its value."""
    try:
        return base64.b64decode(text or "", validate=True).decode("ascii")
    except (binascii.Error, ValueError, TypeError) as error:
        raise ProviderError(f"{name} is not the base64 form of a PEM text") from error
