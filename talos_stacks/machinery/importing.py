"""Import existing cluster secrets: validate them, and convert them to the format that Talos reads."""

import base64
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import combinations
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.x509.oid import ExtendedKeyUsageOID

from talos_stacks.core.secrets.formats import BOOTSTRAP_TOKEN
from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machinery.errors import ConfigError, ConfigProblem, YamlSyntaxError
from talos_stacks.machinery.pem import (
    ML_DSA_HINT,
    ML_DSA_PROBLEM,
    PemError,
    convert_certificate,
    convert_key,
    is_ml_dsa,
    pem_label,
    read_key,
)
from talos_stacks.machinery.releases.talos_features import uses_etcd_documents
from talos_stacks.machinery.secrets import (
    KEY_PAIR_NAMES,
    KEY_WITHOUT_CERTIFICATE,
    STRING_PATHS,
    Bundle,
    KeyPair,
    read_tree,
    secrets_document,
)

_SERVER_AND_CLIENT = {ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH}
_EXPIRY_WARNING_PERIOD = timedelta(days=365)
"""A CA that expires within this period gets a warning, because a rotation needs planning."""
_RENEWAL_HINTS = {
    "os": "replace it before then with `talos-stacks rotate-ca talos`",
    "k8s": "replace it before then with `talos-stacks rotate-ca kubernetes`",
    "etcd": "replace it before then with `talos-stacks rotate-ca etcd`, which needs Talos"
    f" {uses_etcd_documents.contract} and that contract (docs/how-to/secrets.md#rotate-the-etcd-ca)",
    "k8s_aggregator": "no command replaces this CA, and aggregated APIs such as metrics-server stop working without it",
}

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


def describe_ca(certificate: str) -> str:
    parsed = x509.load_pem_x509_certificate(certificate.encode())
    return f"{_subject(parsed)}, expires {parsed.not_valid_after_utc:%Y-%m-%d}"


def _subject(certificate: x509.Certificate) -> str:
    return certificate.subject.rfc4514_string() or "empty subject"


def _is_ca(certificate: x509.Certificate) -> bool:
    try:
        basic = certificate.extensions.get_extension_for_class(x509.BasicConstraints).value
    except x509.ExtensionNotFound, ValueError:
        return False
    try:
        can_sign = certificate.extensions.get_extension_for_class(x509.KeyUsage).value.key_cert_sign
    except x509.ExtensionNotFound:
        can_sign = True
    return basic.ca and can_sign


def _allows_server_and_client_auth(certificate: x509.Certificate) -> bool:
    """A CA's extended key usages also restrict the certificates that it issues."""
    try:
        usages = set(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value)
    except x509.ExtensionNotFound:
        return True
    return ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE in usages or usages >= _SERVER_AND_CLIENT


def is_issued_by(crt: str, ca_crt: str) -> bool:
    """Return whether a CA has signed a certificate. Both are PEM. Raises ValueError if one is invalid."""
    return _has_issued(x509.load_pem_x509_certificate(ca_crt.encode()), x509.load_pem_x509_certificate(crt.encode()))


def _has_issued(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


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
        message = "is not valid YAML" if line is None else f"is not valid YAML (line {line})"
        raise SecretsImportError([secrets_finding("", message, _GENERATE_HINT)]) from None
    except ConfigError as error:
        findings = [secrets_finding("", str(problem), _GENERATE_HINT) for problem in error.problems]
        raise SecretsImportError(findings) from None
    if "sops" in document:
        raise SecretsImportError([secrets_finding("", "is encrypted with SOPS", "decrypt it with `sops decrypt`")])
    problems: list[ConfigProblem] = []
    secrets = read_tree(document, problems)
    errors = [secrets_finding("", problem.message, _GENERATE_HINT) for problem in problems]
    return validate_secrets(secrets, SECRETS_YAML_PATHS, errors, now)


def validate_secrets(
    secrets: Bundle, locations: Mapping[str, str], errors: Sequence[Finding] = (), now: datetime | None = None
) -> ImportedSecrets:
    """Validate secrets and convert them to Talos's format. Raises ``SecretsImportError`` with every problem.

    Each CA must be a self-signed CA certificate that is currently valid and matches its key. The Talos CA must not be
    used for anything else. Keys must be strong enough and unencrypted, and tokens must be well formed. Empty values
    are skipped.

    ``locations`` names each part of the bundle in messages, and ``errors`` are those that the caller has already found.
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

    if is_ml_dsa(pair.crt):
        hint = f"{ML_DSA_HINT}, and read the secrets again" if attribute == "os" else "use an ECDSA or RSA CA"
        errors.append(secrets_finding(locations[f"{attribute}.crt"], ML_DSA_PROBLEM, hint))
        return KeyPair("", "")
    return KeyPair(convert_part("crt", convert_certificate), convert_part("key", convert_key))


def _check_pair(attribute: str, pair: KeyPair, locations: Mapping[str, str], now: datetime | None) -> Iterator[Finding]:
    if pair.crt:
        location = locations[f"{attribute}.crt"]
        yield from (secrets_finding(location, problem, hint) for problem, hint in _ca_problems(pair, now))
    # Check only the header, because parsing a long RSA key again would double the run time.
    elif attribute == KEY_WITHOUT_CERTIFICATE and pem_label(pair.key).startswith("ED25519"):
        hint = "use the cluster's service account signing key, sa.key"
        yield secrets_finding(
            locations[f"{attribute}.key"], "is an Ed25519 key, which Kubernetes cannot sign tokens with", hint
        )


def _check_expiry(
    authorities: Mapping[str, KeyPair], locations: Mapping[str, str], now: datetime | None
) -> Iterator[Finding]:
    moment = now or datetime.now(UTC)
    for name, pair in authorities.items():
        end = x509.load_pem_x509_certificate(pair.crt.encode()).not_valid_after_utc
        if moment < end < moment + _EXPIRY_WARNING_PERIOD:
            message = f"expires on {end:%Y-%m-%d}, within a year"
            yield secrets_finding(locations[f"{name}.crt"], message, _RENEWAL_HINTS[name])


def _check_shared_talos_ca(authorities: Mapping[str, KeyPair], locations: Mapping[str, str]) -> Iterator[Finding]:
    """Reject a shared Talos CA, because anyone who gets a certificate from Kubernetes could control the nodes."""
    for name, pair in authorities.items():
        if name != "os" and "os" in authorities and _is_same_ca(pair, authorities["os"]):
            message = f"is the same CA as {locations[f'{name}.crt']}, so the Talos API would trust that CA's clients"
            hint = "use a separate CA for Talos; on a running cluster, run `talosctl rotate-ca` first"
            yield secrets_finding(locations["os.crt"], message, hint)


def _check_shared_cas(authorities: Mapping[str, KeyPair], locations: Mapping[str, str]) -> Iterator[Finding]:
    """Only warn about other shared CAs, because some working kubeadm clusters use one CA for everything."""
    for one, other in combinations(authorities, 2):
        if _is_same_ca(authorities[one], authorities[other]):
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
            message = f"must be {_SECRET_LENGTH} bytes encoded in base64"
            yield secrets_finding(locations[attribute], message, "copy it unchanged from the source cluster")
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
    except ValueError:
        return False


def _ca_problems(pair: KeyPair, now: datetime | None = None) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint for each problem of a CA. The pair is in Talos's PEM format; its key may be empty."""
    moment = now or datetime.now(UTC)
    certificate = x509.load_pem_x509_certificate(pair.crt.encode())
    subject = f"({_subject(certificate)})"
    if pair.key and read_key(pair.key).public_key() != certificate.public_key():
        yield f"{subject} does not match its private key", "use the certificate and key of the same CA"
    if not _is_ca(certificate):
        yield f"{subject} is not a CA certificate", "use the CA's own certificate, not one that the CA issued"
    elif not _allows_server_and_client_auth(certificate):
        message = "does not allow both server and client authentication, which Talos requires"
        yield f"{subject} {message}", "rotate the CA on the source cluster to one without this restriction"
    elif not _has_issued(certificate, certificate):
        yield f"{subject} is an intermediate CA, which Talos does not support", "use the root CA and its key"
    if certificate.not_valid_after_utc <= moment:
        end = f"{certificate.not_valid_after_utc:%Y-%m-%d}"
        yield f"{subject} expired on {end}", "rotate the CA on the source cluster first"
    elif certificate.not_valid_before_utc > moment:
        start = f"{certificate.not_valid_before_utc:%Y-%m-%d}"
        yield f"{subject} is not valid before {start}", "wait until then, or check this computer's clock"


def _is_same_ca(one: KeyPair, other: KeyPair) -> bool:
    """Return whether two CAs have the same subject and key, even if one of them was renewed."""
    first, second = (x509.load_pem_x509_certificate(pair.crt.encode()) for pair in (one, other))
    return _has_issued(first, second) and _has_issued(second, first)
