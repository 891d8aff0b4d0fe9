"""Helpers that read sections, CAs, addresses and secrets from plain configuration documents."""

import base64
import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.simulator.machine.pki import CertificateAuthority

Document = Mapping[str, Any]
_SECRET_KEYS = frozenset(
    {"token", "key", "secret", "secretboxEncryptionSecret", "aescbcEncryptionSecret", "password", "auth", "privateKey"}
    | {"identityToken", "bootstrapToken", "presharedKey", "passphrase", "authPassword", "kubeconfig", "userData"}
)


def find_secrets(value: object, key: str = "") -> Iterator[str]:
    """Yield every string that is stored under a secret key."""
    if isinstance(value, Mapping):
        for name, inner in value.items():
            yield from find_secrets(inner, str(name))
    elif isinstance(value, Sequence) and not isinstance(value, str):
        for inner in value:
            yield from find_secrets(inner, key)
    elif isinstance(value, str) and key in _SECRET_KEYS:
        yield value


def section(value: object) -> Document:
    return value if isinstance(value, Mapping) else {}


def decode_ca(value: object) -> CertificateAuthority:
    """Decode a CA from the base64 ``crt`` and ``key`` of a configuration."""
    pair = section(value)
    return CertificateAuthority(
        base64.b64decode(str(pair.get("crt") or "")), base64.b64decode(str(pair.get("key") or ""))
    )


def bare_address(value: object) -> str:
    try:
        return str(ipaddress.ip_interface(str(value)).ip)
    except ValueError:
        return str(value)
