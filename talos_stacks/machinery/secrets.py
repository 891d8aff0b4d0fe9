"""The cluster secrets bundle and its serialized forms. Secret values never appear in ``repr()``.

All forms are the same tree of strings, and differ only in how the keys are spelled. A talosctl secrets.yaml has
``certs.k8saggregator.crt``, where the Talos provider's properties have ``certs.k8sAggregator.cert``.
"""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.pem import ML_DSA_PROBLEM, certificate_problem, is_ml_dsa, key_problem
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load


@dataclass(frozen=True)
class KeyPair:
    """A certificate and its private key in PEM format. ``crt`` is empty for a key without a certificate."""

    crt: str = field(repr=False)
    key: str = field(repr=False)


@dataclass(frozen=True)
class Bundle:
    """All secrets of a cluster. The certificates are CAs, with the key types that Talos uses."""

    cluster_id: str
    cluster_secret: str = field(repr=False)
    bootstrap_token: str = field(repr=False)
    trustd_token: str = field(repr=False)
    etcd: KeyPair = field(repr=False)
    k8s: KeyPair = field(repr=False)
    k8s_aggregator: KeyPair = field(repr=False)
    k8s_service_account: KeyPair = field(repr=False)
    os: KeyPair = field(repr=False)
    secretbox_encryption_secret: str = field(default="", repr=False)
    aescbc_encryption_secret: str = field(default="", repr=False)

    def __post_init__(self) -> None:
        """Mask the keys and tokens in all output, wherever the bundle comes from."""
        add_secrets(getattr(self, name).key for name in KEY_PAIR_NAMES)
        add_secrets(getattr(self, name) for name in STRING_PATHS if name != "cluster_id")


STRING_PATHS: Mapping[str, tuple[str, str]] = {
    "cluster_id": ("cluster", "id"),
    "cluster_secret": ("cluster", "secret"),
    "bootstrap_token": ("secrets", "bootstraptoken"),
    "secretbox_encryption_secret": ("secrets", "secretboxencryptionsecret"),
    "aescbc_encryption_secret": ("secrets", "aescbcencryptionsecret"),
    "trustd_token": ("trustdinfo", "token"),
}
"""The secrets.yaml path of each string field of a bundle."""
OPTIONAL = frozenset({"secretbox_encryption_secret", "aescbc_encryption_secret"})
KEY_PAIR_NAMES: Mapping[str, str] = {
    "etcd": "etcd",
    "k8s": "k8s",
    "k8s_aggregator": "k8saggregator",
    "k8s_service_account": "k8sserviceaccount",
    "os": "os",
}
"""The name of each key pair under ``certs`` in secrets.yaml."""
KEY_WITHOUT_CERTIFICATE = "k8s_service_account"
_PROPERTIES = {
    "bootstraptoken": "bootstrapToken",
    "secretboxencryptionsecret": "secretboxEncryptionSecret",
    "aescbcencryptionsecret": "aescbcEncryptionSecret",
    "k8saggregator": "k8sAggregator",
    "k8sserviceaccount": "k8sServiceaccount",
    "crt": "cert",
}
"""The keys that the provider spells differently from secrets.yaml."""


def read_secrets_yaml(text: str) -> Bundle:
    """Parse the output of ``talosctl gen secrets``. Raises ConfigError with every problem."""
    document = secrets_document(text)
    problems: list[ConfigProblem] = []
    bundle = read_tree(document, problems)
    for attribute, name in KEY_PAIR_NAMES.items():
        pair: KeyPair = getattr(bundle, attribute)
        if is_ml_dsa(pair.crt):
            problems.append(ConfigProblem(f"certs.{name}.crt {ML_DSA_PROBLEM}", ("certs", name, "crt")))
        elif pair.key and (problem := key_problem(pair.key)):
            problems.append(ConfigProblem(f"certs.{name}.key {problem}", ("certs", name, "key")))
        if pair.crt and (problem := certificate_problem(pair.crt)):
            problems.append(ConfigProblem(f"certs.{name}.crt {problem}", ("certs", name, "crt")))
    if bool(bundle.secretbox_encryption_secret) == bool(bundle.aescbc_encryption_secret):
        message = "exactly one of secrets.secretboxencryptionsecret and secrets.aescbcencryptionsecret is required"
        problems.append(ConfigProblem(message))
    if problems:
        raise ConfigError(*problems)
    return bundle


def secrets_document(text: str) -> dict[str, Any]:
    """Return the top-level map of a secrets.yaml. Raises ConfigError if the text is not a secrets file."""
    documents = load(text)
    document = documents[0] if len(documents) == 1 and isinstance(documents[0], dict) else {}
    if not {"secrets", "trustdinfo", "certs", "sops"} & document.keys():
        raise ConfigError("contains no machine secrets: expected a map with cluster, secrets, trustdinfo and certs")
    return document


def write_secrets_yaml(bundle: Bundle) -> str:
    """Serialize a bundle in the format of ``talosctl gen secrets``."""
    return dump([_to_tree(bundle)])


def from_properties(properties: Mapping[str, Any]) -> Bundle:
    """Parse the provider's ``machineSecrets``, in camelCase or in the SDK's snake_case. Raises ConfigError."""
    problems: list[ConfigProblem] = []
    bundle = read_tree(normalize_keys(properties), problems)
    if problems:
        raise ConfigError(*problems)
    return bundle


def to_properties(bundle: Bundle) -> dict[str, Any]:
    properties: dict[str, Any] = _to_provider_keys(_to_tree(bundle))
    return properties


def read_tree(document: Mapping[str, Any], problems: list[ConfigProblem]) -> Bundle:
    """Convert a tree to a bundle. Missing and non-string values become empty and are added to ``problems``."""
    values: dict[str, Any] = {}
    for attribute, (section, key) in STRING_PATHS.items():
        values[attribute] = _read_string(document, (section, key), problems, optional=attribute in OPTIONAL)
    for attribute, name in KEY_PAIR_NAMES.items():
        crt = "" if attribute == KEY_WITHOUT_CERTIFICATE else _read_pem(document, ("certs", name, "crt"), problems)
        values[attribute] = KeyPair(crt, _read_pem(document, ("certs", name, "key"), problems))
    return Bundle(**values)


def encode_pem(pem: str) -> str:
    """Encode PEM text in base64, as machine configs, secrets.yaml and the provider store it."""
    return base64.b64encode(pem.encode()).decode()


def _to_tree(bundle: Bundle) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for attribute, (section, key) in STRING_PATHS.items():
        if value := getattr(bundle, attribute):
            tree.setdefault(section, {})[key] = value
    tree["certs"] = {
        name: {part: encode_pem(pem) for part in ("crt", "key") if (pem := getattr(getattr(bundle, attribute), part))}
        for attribute, name in KEY_PAIR_NAMES.items()
    }
    return tree


def _to_provider_keys(tree: Any) -> Any:
    if not isinstance(tree, dict):
        return tree
    return {_PROPERTIES.get(key, key): _to_provider_keys(item) for key, item in tree.items()}


def normalize_keys(tree: Any) -> Any:
    """Convert keys such as ``bootstrapToken`` and ``bootstrap_token`` to their secrets.yaml spelling."""
    if not isinstance(tree, Mapping):
        return tree
    plain = {key.replace("_", "").lower(): normalize_keys(item) for key, item in tree.items()}
    return {"crt" if key == "cert" else key: item for key, item in plain.items()}


def _read_string(document: Any, path: tuple[str, ...], problems: list[ConfigProblem], *, optional: bool = False) -> str:
    value = get(document, *path)
    if isinstance(value, str) and value:
        return value
    location = ".".join(path)
    if value not in (None, ""):
        problems.append(ConfigProblem(f"{location} must be a quoted string", path))
    elif not optional:
        problems.append(ConfigProblem(f"{location} is missing", path))
    return ""


def _read_pem(document: Any, path: tuple[str, ...], problems: list[ConfigProblem]) -> str:
    value = _read_string(document, path, problems)
    try:
        return base64.b64decode("".join(value.split()), validate=True).decode("ascii")
    except ValueError:
        problems.append(ConfigProblem(f"{'.'.join(path)} is not base64-encoded PEM", path))
        return ""
