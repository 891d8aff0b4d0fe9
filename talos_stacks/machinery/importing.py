"""Import existing cluster secrets: validate them, and convert them to the format that Talos reads."""

import base64
import binascii
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import combinations
from typing import Any

from talos_stacks.core.secret_patterns import BOOTSTRAP_TOKEN
from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machinery.authority import ca_problems, is_same_ca, upcoming_expiry
from talos_stacks.machinery.errors import ConfigError, YamlSyntaxError
from talos_stacks.machinery.pem import PemError, convert_certificate, convert_key, pem_label
from talos_stacks.machinery.problems import ConfigProblem
from talos_stacks.machinery.secrets import (
    KEY_PAIR_NAMES,
    KEY_WITHOUT_CERTIFICATE,
    STRING_PATHS,
    Bundle,
    KeyPair,
    read_tree,
    secrets_document,
)

SECRETS_YAML_PATHS: Mapping[str, str] = {
    **{attribute: ".".join(path) for attribute, path in STRING_PATHS.items()},
    **{
        f"{attribute}.{part}": f"certs.{name}.{part}"
        for attribute, name in KEY_PAIR_NAMES.items()
        for part in ("crt", "key")
    },
}
"""The secrets.yaml path of each part of a bundle, keyed by names such as ``k8s.crt``."""
_GENERATE_HINT = "generate the file with `talosctl gen secrets`"
_SECRET_LENGTH = 32
"""The decoded length of the cluster secret and of the encryption-at-rest key."""


class SecretsImportError(FindingsError):
    """Secrets that cannot be imported. It holds every problem, and none of the secret values."""


@dataclass(frozen=True)
class ImportedSecrets:
    """Secrets that passed validation."""

    bundle: Bundle = field(repr=False)
    is_converted: bool
    """Whether any value had to be converted to the format that Talos reads."""
    warnings: tuple[Finding, ...]
    """Warnings about CAs that expire within a year or are used for two purposes."""


def import_secrets_yaml(text: str, now: datetime | None = None) -> ImportedSecrets:
    """Import a secrets.yaml from any source. Raises ``SecretsImportError`` with every problem."""
    try:
        document = secrets_document(text)
    except YamlSyntaxError as error:  # the parser's message may quote a secret
        line = error.problems[0].line
        raise SecretsImportError(
            [secrets_finding("", f"is not valid YAML{'' if line is None else f' (line {line})'}", _GENERATE_HINT)]
        ) from None
    except ConfigError as error:
        raise SecretsImportError(
            secrets_finding("", str(problem), _GENERATE_HINT) for problem in error.problems
        ) from None
    if "sops" in document:
        raise SecretsImportError([secrets_finding("", "is encrypted with SOPS", "decrypt it with `sops decrypt`")])
    problems: list[ConfigProblem] = []
    secrets = read_tree(document, problems)
    return validate_secrets(
        secrets, SECRETS_YAML_PATHS, [secrets_finding("", problem.message, _GENERATE_HINT) for problem in problems], now
    )


def validate_secrets(
    secrets: Bundle, locations: Mapping[str, str], errors: Sequence[Finding] = (), now: datetime | None = None
) -> ImportedSecrets:
    """Validate secrets and convert them to Talos's format. Raises ``SecretsImportError`` with every problem.

    Each CA must be a self-signed CA certificate that is currently valid and matches its key. The Talos CA must not be
    used for anything else. Keys must be strong enough and unencrypted, and tokens must be well formed. Empty values
    are skipped.

    Args:
        secrets: The secrets to import.
        locations: The name to use in messages for each part of the bundle.
        errors: Errors that the caller has already found.
        now: The time at which the CAs must be valid.
    """
    findings = list(errors)
    pairs: dict[str, Any] = {
        name: _convert_pair(name, getattr(secrets, name), locations, findings) for name in KEY_PAIR_NAMES
    }
    bundle = replace(secrets, **pairs)
    findings += _check_tokens_and_keys(bundle, locations)
    for attribute in KEY_PAIR_NAMES:
        findings += _check_pair(attribute, getattr(bundle, attribute), locations, now)
    authorities = {name: pair for name in KEY_PAIR_NAMES if (pair := getattr(bundle, name)).crt}
    findings += _check_shared_talos_ca(authorities, locations)
    if findings:
        raise SecretsImportError(findings)
    warnings = (*_check_expiry(authorities, locations, now), *_check_shared_cas(authorities, locations))
    return ImportedSecrets(bundle, bundle != secrets, warnings)


def secrets_finding(location: str, message: str, hint: str) -> Finding:
    """Return a finding about a location such as certs.k8s.key, or about the whole file if the location is empty."""
    return Finding(Location(), f"{location} {message}".strip(), hint)


def _convert_pair(attribute: str, pair: KeyPair, locations: Mapping[str, str], errors: list[Finding]) -> KeyPair:
    def convert_part(part: str, convert: Callable[[str], str]) -> str:
        text: str = getattr(pair, part)
        try:
            return convert(text) if text else ""
        except PemError as error:
            errors.append(secrets_finding(locations[f"{attribute}.{part}"], str(error), error.hint))
            return ""

    return KeyPair(convert_part("crt", convert_certificate), convert_part("key", convert_key))


def _check_pair(attribute: str, pair: KeyPair, locations: Mapping[str, str], now: datetime | None) -> Iterator[Finding]:
    if pair.crt:
        location = locations[f"{attribute}.crt"]
        yield from (secrets_finding(location, problem, hint) for problem, hint in ca_problems(pair, now))
    # Check only the header, because parsing a long RSA key again would double the run time.
    elif attribute == KEY_WITHOUT_CERTIFICATE and pem_label(pair.key).startswith("ED25519"):
        hint = "use the cluster's service account signing key, sa.key"
        yield secrets_finding(
            locations[f"{attribute}.key"], "is an Ed25519 key, which Kubernetes cannot sign tokens with", hint
        )


def _check_expiry(
    authorities: Mapping[str, KeyPair], locations: Mapping[str, str], now: datetime | None
) -> Iterator[Finding]:
    for name, pair in authorities.items():
        if end := upcoming_expiry(pair, now):
            message = f"expires on {end:%Y-%m-%d}, within a year"
            yield secrets_finding(locations[f"{name}.crt"], message, "plan to rotate this CA")


def _check_shared_talos_ca(authorities: Mapping[str, KeyPair], locations: Mapping[str, str]) -> Iterator[Finding]:
    """Reject a shared Talos CA, because anyone who gets a certificate from Kubernetes could control the nodes."""
    for name, pair in authorities.items():
        if name != "os" and "os" in authorities and is_same_ca(pair, authorities["os"]):
            message = f"is the same CA as {locations[f'{name}.crt']}, so the Talos API would trust that CA's clients"
            hint = "use a separate CA for Talos; on a running cluster, run `talosctl rotate-ca` first"
            yield secrets_finding(locations["os.crt"], message, hint)


def _check_shared_cas(authorities: Mapping[str, KeyPair], locations: Mapping[str, str]) -> Iterator[Finding]:
    """Only warn about other shared CAs, because some working kubeadm clusters use one CA for everything."""
    for one, other in combinations(authorities, 2):
        if is_same_ca(authorities[one], authorities[other]):
            message = f"is the same CA as {locations[f'{other}.crt']}, so each service trusts the other's clients"
            yield secrets_finding(
                locations[f"{one}.crt"], message, "use separate CAs; on a running cluster, rotate one of them"
            )


def _check_tokens_and_keys(bundle: Bundle, locations: Mapping[str, str]) -> Iterator[Finding]:
    if bundle.bootstrap_token and not BOOTSTRAP_TOKEN.fullmatch(bundle.bootstrap_token):
        message = "is not a valid bootstrap token: expected 6 characters, a dot and 16 characters, all a-z or 0-9"
        hint = "use the cluster's token, or create one with `kubeadm token generate`"
        yield secrets_finding(locations["bootstrap_token"], message, hint)
    for attribute in ("cluster_secret", "secretbox_encryption_secret"):
        if (value := getattr(bundle, attribute)) and not _has_secret_length(value):
            message, hint = (
                f"must be {_SECRET_LENGTH} bytes encoded in base64",
                "copy it unchanged from the source cluster",
            )
            yield secrets_finding(locations[attribute], message, hint)
    if bundle.secretbox_encryption_secret and bundle.aescbc_encryption_secret:
        message = "is set together with secrets.secretboxencryptionsecret, but Talos accepts only one of them"
        yield secrets_finding(locations["aescbc_encryption_secret"], message, _MIGRATION_HINT)
    elif bundle.aescbc_encryption_secret:
        message = "is the only encryption-at-rest key, but Talos does not write AES-CBC keys into a generated config"
        yield secrets_finding(locations["aescbc_encryption_secret"], message, _MIGRATION_HINT)
    elif not bundle.secretbox_encryption_secret:
        hint = "generate one with `head -c 32 /dev/urandom | base64`"
        yield secrets_finding(locations["secretbox_encryption_secret"], "is missing", hint)


_MIGRATION_HINT = (
    "replace it with a secretboxencryptionsecret, and pass the old key to the API servers so that they can read"
    ' existing data, in a patch: cluster.aescbcEncryptionSecret: {{ secret("...") | flow }}'
)


def _has_secret_length(text: str) -> bool:
    try:
        return len(base64.b64decode(text, validate=True)) == _SECRET_LENGTH
    except (binascii.Error, ValueError):
        return False
