"""Convert machine secrets and client credentials between provider properties and ``machinery`` types."""

import base64
import binascii
from datetime import UTC, datetime, timedelta

from cryptography import x509

from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import Bundle, ConfigError, client_certificate, secrets
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties, Value


def _decode_pem(text: Value, name: str) -> str:
    """Decode a base64 PEM property. Raises ProviderError, which names the property but never its value."""
    try:
        return base64.b64decode(text or "", validate=True).decode("ascii")
    except (binascii.Error, ValueError, TypeError) as error:
        raise ProviderError(f"{name} is not the base64 form of a PEM text") from error


def from_properties(properties: Properties) -> Bundle:
    """Return the bundle in ``machineSecrets``. Raises ProviderError for missing or invalid fields."""
    try:
        return secrets.from_properties(properties)
    except ConfigError as error:
        raise ProviderError("; ".join(f"machineSecrets.{problem}" for problem in error.problems)) from error


def client_configuration(bundle: Bundle) -> Properties:
    """Issue new os:admin credentials that are valid for a year."""
    certificate = client_certificate(bundle.os)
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
