"""Redact machine configs for display, so that they can still be compared, and detect plaintext secrets in patches.

In a config rendered from files, everything is shown except secret references, and plaintext that is a secret by its
path or format. Placeholders identify the references exactly, because a template cannot modify one.

In a config read from a node, the source of a value is unknown: it may be a patch or a secret that no longer exists.
Only public fields are shown: numbers, booleans, addresses, sizes and enums according to Talos's schema, and some
strings that the topology or the kernel determines. A string that also appears in the rendered config is shown too,
and so is a boolean that is written as a string, as in a flag or a sysctl.

In a patch, only definite secrets are reported, because each one stops an update.
"""

import base64
import hashlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, override

from talos_stacks.core.secrets.formats import (
    SWITCHES,
    assigns_secret,
    has_secret_format,
    has_secret_line,
    is_sensitive_name,
    may_have_secret,
)
from talos_stacks.core.secrets.masking import contains_secret
from talos_stacks.core.secrets.public import is_public_entry
from talos_stacks.machineconfig.model import PatchDocument, parse
from talos_stacks.machineconfig.paths import (
    MAIN,
    Documents,
    Path,
    kind_of,
    leaves,
    setting_of,
    type_at,
    without_indexes,
)
from talos_stacks.machineconfig.placeholder import (
    has_marker,
    has_placeholder,
    is_manifest_path,
    markers_in,
    with_all_markers,
)
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.fields import ANY
from talos_stacks.machinery.scalars import KINDS
from talos_stacks.machinery.structure import Scalar
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.machinery.yaml.load import PLAIN, ScalarNode

MACHINE_SECRET_PATHS: dict[tuple[str, ...], str] = {
    ("machine", "token"): "trustdinfo.token",
    ("machine", "ca"): "certs.os",
    ("cluster", "id"): "cluster.id",
    ("cluster", "secret"): "cluster.secret",
    ("cluster", "token"): "secrets.bootstraptoken",
    ("cluster", "ca"): "certs.k8s",
    ("cluster", "aggregatorCA"): "certs.k8saggregator",
    ("cluster", "serviceAccount"): "certs.k8sserviceaccount",
    ("cluster", "secretboxEncryptionSecret"): "secrets.secretboxencryptionsecret",
    ("cluster", "aescbcEncryptionSecret"): "secrets.aescbcencryptionsecret",
    ("cluster", "etcd", "ca"): "certs.etcd",
}
"""The config paths of machine secrets, with their keys in secrets.yaml. Accepted CAs are additional and not secret."""
_MACHINE_SECRET_DEPTHS = frozenset(map(len, MACHINE_SECRET_PATHS))

DocumentPath = tuple[str, Path]
"""A document title and a path. It refers to a value, or to a map or document that is redacted as a whole."""

_SECRET_KEYS = frozenset(("key", "auth", "token", "secret", "psk"))
NAMES_A_KEY = frozenset(
    (
        "registerWithTaints",
        "taints",
        "tolerations",
        "matchExpressions",
        "matchFields",
        "configMapKeyRef",
        "secretKeyRef",
    )
)
"""The Kubernetes structures whose ``key`` is the name of a taint, a label or an entry."""
_SECRET_FIELDS = (("kubeconfig",), ("guest", "cloudInit", "userData"))
"""Paths in a document that Talos redacts, although their keys do not suggest a secret."""
_SECRET_SECTIONS = frozenset(("auth", "environment"))
"""Keys under which everything is hidden."""
_ALWAYS_SECRET_KEYS = frozenset(
    (
        "auth",
        "authorization",
        "authpassword",
        "identitytoken",
        "passphrase",
        "password",
        "presharedkey",
        "privatekey",
        "psk",
    )
)
"""Lowercase Talos keys whose value is always a secret."""
_IDENTITY = ("clientIdentity", "key")
_REWRITTEN_TYPES = ("duration", "address", "prefix", "addressport", "mac", "url")
"""The types whose values Talos writes in its own form, such as 5m0s for 5m."""
_FREE_TEXT_TYPES = frozenset(("string", "arg", "base64", "cel", "url"))
"""The scalar types that accept arbitrary text."""
_PUBLIC_TEXTS = """
    machine.type machine.install.disk machine.install.image machine.install.diskSelector.busPath
    machine.install.diskSelector.type machine.kubelet.image machine.kubelet.nodeIP.validSubnets.*
    machine.network.hostname machine.network.nameservers.* machine.network.interfaces.*.interface
    machine.network.interfaces.*.addresses.* machine.network.interfaces.*.vip.ip
    machine.network.interfaces.*.routes.*.network machine.network.interfaces.*.routes.*.gateway
    machine.network.interfaces.*.vlans.*.addresses.* machine.network.interfaces.*.vlans.*.vip.ip
    machine.network.interfaces.*.bond.interfaces.* machine.network.interfaces.*.bond.mode
    machine.network.interfaces.*.bond.lacpRate machine.network.interfaces.*.bond.xmitHashPolicy
    machine.network.interfaces.*.bond.primary machine.network.interfaces.*.deviceSelector.busPath
    machine.network.interfaces.*.deviceSelector.driver
    cluster.clusterName cluster.controlPlane.endpoint cluster.network.dnsDomain cluster.network.podSubnets.*
    cluster.network.serviceSubnets.* cluster.network.cni.name cluster.proxy.mode cluster.proxy.image
    cluster.etcd.image cluster.etcd.advertisedSubnets.* cluster.etcd.listenSubnets.*
    cluster.apiServer.image cluster.controllerManager.image cluster.scheduler.image cluster.coreDNS.image
    BondConfig.links.* VLANConfig.parent Layer2VIPConfig.link HCloudVIPConfig.link"""
"""The settings with strings whose format Talos, the topology or the kernel determines."""
_PUBLIC = frozenset(tuple(path.split(".")) for path in _PUBLIC_TEXTS.split())
_PUBLIC_DOCUMENT_KEYS = frozenset(("apiVersion", "kind", "name", "hostname"))
_VARIABLES = ("env", "variables")
"""The keys of environment variable maps."""
_TEXTS = ("environment", "content", "contents", "kubeconfig", "userData")
"""The keys of NAME=value lists and of file contents."""
_DATA_VOLUME = "InlineDataVolumeConfig"
"""The kind whose key ``secret`` declares the names and the contents of its files secret."""
_SECRET_DATA_KEYS = ("stringData", "data")


@dataclass(frozen=True, eq=False)
class Redacted:
    """A value that can be compared but is never shown. ``certain`` means known to be secret, not merely unknown."""

    value: Any = field(repr=False)
    certain: bool = True

    @override
    def __eq__(self, other: object) -> bool:
        return bool(self.value == unredacted(other))

    @override
    def __hash__(self) -> int:
        raise TypeError("a redacted value is not hashable")

    @override
    def __str__(self) -> str:
        return "(secret)" if self.certain else "(not shown)"


def unredacted(value: Any) -> Any:
    return value.value if isinstance(value, Redacted) else value


def secret_paths(documents: Documents, open_documents: Documents | None) -> frozenset[DocumentPath]:
    """Return the paths whose values come from secrets, in a config rendered from files.

    ``open_documents`` is the same config with placeholders for all secrets, and may be ``documents`` itself. If it is
    None because it could not be generated, every document is treated as secret.
    """
    if open_documents is None:
        return frozenset((title, ()) for title in documents)
    return _find_secret_paths(documents, open_documents, _has_any_placeholder)


def placeholder_paths(title: str, path: Path, value: Any) -> frozenset[DocumentPath]:
    """Return the ``secret_paths`` within the value at a path, in a config that has placeholders for all secrets."""
    if _has_any_placeholder(title):
        return frozenset({(title, ())})
    return frozenset((title, secret) for secret in _secret_paths(path, value, value, _has_any_placeholder))


def _has_any_placeholder(text: str) -> bool:
    return with_all_markers(text) != text


def _find_secret_paths(
    documents: Documents, others: Documents, is_secret: Callable[[str], bool]
) -> frozenset[DocumentPath]:
    secret_paths: set[DocumentPath] = set()
    for title, values in documents.items():
        if is_secret(title):
            secret_paths.add((title, ()))
        else:
            secret_paths.update(
                (title, path) for path in _secret_paths((), values, others.get(title, MISSING), is_secret)
            )
    return frozenset(secret_paths)


def marked_paths(documents: Documents) -> frozenset[DocumentPath]:
    """Return the paths of the secrets in a config that has a marker in place of each one."""
    return _find_secret_paths(documents, documents, has_marker)


def redact_rendered(documents: Documents, secret_paths: Collection[DocumentPath]) -> Documents:
    """Redact a config rendered from files. ``secret_paths`` holds the paths of its secrets."""
    plaintext = (
        (title, path)
        for title, path, value in _all_values(documents)
        if _is_hidden_leaf(title, path, value if isinstance(value, str) else None)
    )
    return _redacted(documents, dict.fromkeys((*secret_paths, *plaintext, *secret_files(documents)), True))


@lru_cache(maxsize=4096)  # most values are the same for most nodes
def _is_hidden_leaf(title: str, path: Path, text: str | None) -> bool:
    return is_hidden(title, path, text)


def secret_files(documents: Documents) -> set[DocumentPath]:
    """Return the path of the files in each inline data volume that is declared secret."""
    volumes = (title for title, values in documents.items() if kind_of(title) == _DATA_VOLUME and values.get("secret"))
    return {(title, ("files",)) for title in volumes}


def redact_live(live: Documents, ours: Documents, known: Iterable[str] = ()) -> Documents:
    """Redact a config read from a node. ``ours`` is the redacted desired config, and ``known`` the stack's secrets.

    Where the desired config has a secret, the node's value is hidden too, at any index of the same list.
    """
    matches_secret = _SecretMatcher(known)
    classifier = _LiveClassifier(ours, matches_secret)
    secret_paths = dict.fromkeys(secret_files(live), True)
    for title, path, value in _all_values(live):
        verdict = classifier.classify(title, path, value)
        if verdict is not None:
            secret_path, certain = verdict
            secret_paths[secret_path] = certain
    return _redacted(live, secret_paths)


def as_talos_writes(value: str) -> Iterator[str]:
    """Yield a value, and each form that a config may have it in."""
    yield value
    for name in _REWRITTEN_TYPES if not value.isdecimal() else ():
        with suppress(ValueError):
            if written := KINDS[name].read(ScalarNode(PLAIN, value)):
                yield written


class _SecretMatcher:
    """Tests whether a text contains a known secret, or is part of one."""

    def __init__(self, secrets: Iterable[str]) -> None:
        self._secrets = {spelling for secret in secrets if secret for spelling in as_talos_writes(secret)}

    def is_in(self, name: str) -> bool:
        return contains_secret(name, self._secrets)

    def __call__(self, value: object) -> bool:
        text = str(value)
        return self.is_in(text) or any(contains_secret(secret, [text]) for secret in self._secrets)


class _LiveClassifier:
    """Decides which values of a node's config to redact, by comparing them with the desired config."""

    def __init__(self, ours: Documents, matches_secret: _SecretMatcher) -> None:
        self._matches_secret = matches_secret
        everything = [*_all_values(ours)]
        secret = {(title, without_indexes(path)) for title, path, value in everything if isinstance(value, Redacted)}
        self._secret = secret
        self._secret_parents = {(title, path[:length]) for title, path in secret for length in range(len(path) + 1)}
        self._desired_strings = {value for _, _, value in everything if isinstance(value, str)}
        self._desired_paths = {
            (title, without_indexes(path[:depth])) for title, path, _ in everything for depth in range(len(path) + 1)
        }
        self._kinds = {kind_of(title) for title, values in ours.items() if isinstance(values, Redacted)}

    def classify(self, title: str, path: Path, value: Any) -> tuple[DocumentPath, bool] | None:
        """Return the path to redact and whether it is known to be secret, or None if the value may be shown."""
        kind, _, name = title.partition("/")
        if (title, ()) not in self._desired_paths and (kind in self._kinds or self._matches_secret.is_in(name)):
            return (title, ()), True
        for depth, part in enumerate(path):
            is_new = isinstance(part, str) and (title, without_indexes(path[: depth + 1])) not in self._desired_paths
            if is_new and self._matches_secret.is_in(str(part)):  # the key itself is a secret, so redact the whole map
                return (title, path[:depth]), True
        if self._overlaps_a_secret(title, without_indexes(path)) or is_hidden(title, path, value):
            return (title, path), True
        if not isinstance(value, str | int | float) or isinstance(value, bool) or value in self._desired_strings:
            return None
        if isinstance(value, str) and value.lower() in SWITCHES and not self._matches_secret.is_in(value):
            return None
        if self._matches_secret(value):
            return (title, path), True
        return None if is_public(title, without_indexes(path)) else ((title, path), False)

    def _overlaps_a_secret(self, title: str, path: Path) -> bool:
        return (title, path) in self._secret_parents or any(
            (title, path[:depth]) in self._secret for depth in range(len(path))
        )


@lru_cache(maxsize=4096)
def is_public(title: str, path: Path) -> bool:
    """Return whether a path never holds a secret. List indexes in ``path`` must be ``*``."""
    main = title == MAIN
    if setting_of(title, path) in _PUBLIC or (not main and len(path) == 1 and path[0] in _PUBLIC_DOCUMENT_KEYS):
        return True
    kind = type_at(title, path)
    return isinstance(kind, Scalar) and kind.name not in _FREE_TEXT_TYPES


def is_hidden(title: str, path: Path, value: object) -> bool:
    """Return whether a plaintext value looks like a secret, by its own keys or by the setting that it is."""
    if looks_secret(path, value) or is_named_secret(path):
        return True
    if title == "KubeCredentialProviderConfig" and without_indexes(path) == ("configFiles", ANY, "content"):
        return True
    return title != MAIN and looks_secret(tuple(key for key in setting_of(title, path) if key != ANY), None)


def looks_secret(path: Path, value: object) -> bool:
    """Return whether a plaintext value must be hidden, because of its path or because it looks like a secret."""
    keys = [part for part in path if isinstance(part, str)]
    last = keys[-1] if keys else ""
    if (
        is_machine_secret(path)
        or path in _SECRET_FIELDS
        or (last in _SECRET_KEYS and not (last == "key" and NAMES_A_KEY.intersection(keys[-2:])))
        or is_sensitive_name(last)
        or _SECRET_SECTIONS & set(keys)
        or _is_named_value(path)
    ):
        return True
    if isinstance(value, dict):
        return any(looks_secret((key,), item) for key, item in value.items())
    if isinstance(value, list):
        return any(looks_secret((), item) for item in value)
    return isinstance(value, str) and may_have_secret(value)


def _is_named_value(path: Path) -> bool:
    """Return whether a path is that of a ``value`` in a list, such as a pod's variable, whose name is a sibling."""
    if path[-1:] != ("value",) or not NAMES_A_KEY.isdisjoint(path[-3:]):
        return False
    return "env" in path[-3:] or any(isinstance(part, int) for part in path[-2:])


def is_machine_secret(path: Path) -> bool:
    return any(path[:length] in MACHINE_SECRET_PATHS for length in _MACHINE_SECRET_DEPTHS)


def is_named_secret(path: Path) -> bool:
    """Return whether the key alone marks a value as a secret. Keys in extraArgs are not Talos's, and do not count."""
    keys = [part for part in path if isinstance(part, str)]
    named = bool(keys) and (keys[-1].lower() in _ALWAYS_SECRET_KEYS or tuple(keys[-2:]) == _IDENTITY)
    return named and "extraArgs" not in keys


def _all_values(documents: Documents) -> Iterator[tuple[str, Path, Any]]:
    for title, values in documents.items():
        for path, value in leaves(values):
            yield title, path, value


def _secret_paths(path: Path, value: Any, other: Any, is_secret: Callable[[str], bool]) -> Iterator[Path]:
    if isinstance(value, dict) and value:
        if not isinstance(other, dict) or value.keys() - other.keys() or any(map(is_secret, value)):
            yield path  # a key that differs is itself a secret
            return
        for key, item in value.items():
            yield from _secret_paths((*path, key), item, other[key], is_secret)
    elif isinstance(value, list) and value:
        for index, item in enumerate(value):
            counterpart = other[index] if isinstance(other, list) and index < len(other) else MISSING
            yield from _secret_paths((*path, index), item, counterpart, is_secret)
    elif type(other) is not type(value) or other != value or (isinstance(value, str) and is_secret(value)):
        yield path


def _redacted(documents: Documents, secret_paths: Mapping[DocumentPath, bool]) -> Documents:
    """Return the documents with ``secret_paths`` redacted. A fully redacted document also loses its name.

    It gets a number instead, which does not depend on the order of the documents. Nor is it alphabetical, because a
    patch could then find a secret name by a binary search.
    """
    titles = (title for title in documents if (title, ()) in secret_paths and title != MAIN)
    nameless = sorted(titles, key=lambda title: hashlib.sha256(title.encode()).digest())
    shown: dict[str, Any] = {}
    for title, values in documents.items():
        below = {path: certain for (document, path), certain in secret_paths.items() if document == title}
        name = title
        if title in nameless:
            of_kind = [other for other in nameless if kind_of(other) == kind_of(title)]
            name = f"{kind_of(title)}/(secret {of_kind.index(title) + 1})"
        shown[name] = _redacted_below((), values, below) if below else values
    return shown


def _redacted_below(path: Path, value: Any, secret_paths: Mapping[Path, bool]) -> Any:
    if path in secret_paths:
        return Redacted(value, secret_paths[path])
    if isinstance(value, dict):
        return {key: _redacted_below((*path, key), item, secret_paths) for key, item in value.items()}
    if isinstance(value, list):
        return [_redacted_below((*path, index), item, secret_paths) for index, item in enumerate(value)]
    return value


def find_plaintext_secrets(document: PatchDocument) -> Iterator[Entry]:
    """Yield the plaintext secrets in a document. The machine-secrets check covers machine secrets."""
    for entry in document.entries:
        value = entry.get("value")
        if value and (name := entry.get("name")) and _is_assigned(f"{name.text}={value.text}"):
            yield value
        elif entry.text and _is_secret(entry) and not is_machine_secret(entry.path):
            yield entry


def _is_secret(entry: Entry) -> bool:
    if is_manifest_entry(entry):
        return any(plaintext_secret_objects(entry))
    if has_placeholder(entry.text):
        return False
    keys = [part for part in entry.path if isinstance(part, str)]
    if len(keys) > 1 and keys[-2] in _VARIABLES and _is_assigned(f"{keys[-1]}={entry.text}"):
        return True
    is_assignment = bool(keys) and keys[-1] in _TEXTS and (_is_assigned(entry.text) or has_secret_line(entry.text))
    return is_assignment or is_named_secret(entry.path) or has_secret_format(entry.text)


def _is_assigned(text: str) -> bool:
    return not has_placeholder(text) and assigns_secret(text)


def is_manifest_entry(entry: Entry) -> bool:
    return is_manifest_path(entry.path)


def leftover_markers(entry: Entry) -> list[str]:
    """Return the markers in a value and its key. In a manifest, comments and descriptions may mention one."""
    texts = [*map(str, entry.path[-1:]), entry.text]
    if is_manifest_entry(entry) and markers_in(entry.text):
        with suppress(ConfigError):  # the manifest check reports this
            inner = (value for document in parse(entry.text) for value in document.entries)
            values = (value for value in inner if "description" not in value.path)
            texts = [text for value in values for text in (*map(str, value.path[-1:]), value.text)]
    return list(dict.fromkeys(marker for text in texts for marker in markers_in(text)))


def plaintext_secret_objects(entry: Entry) -> Iterator[str]:
    """Name each Secret in an inline manifest that has secret data, none of which comes from a secret reference."""
    if not is_manifest_entry(entry):
        return
    try:
        objects = [document.root for document in parse(entry.text)]
    except ConfigError:  # the manifest check reports this
        return
    for root in (item for top in objects for item in (top, *top.items_at("items"))):  # kubectl prints a List
        if not (kind := root.get("kind")) or kind.text != "Secret":
            continue
        entries = (value for key in _SECRET_DATA_KEYS if (data := root.get(key)) for value in data.keys)
        values = [value.text for value in entries if has_placeholder(value.text) or not _is_public(value)]
        if values and not any(map(has_placeholder, values)):
            name = "/".join(part.text for key in ("namespace", "name") if (part := root.get("metadata", key)))
            yield f"Secret {name}" if name and not has_placeholder(name) else "a Secret"


def _is_public(entry: Entry) -> bool:
    try:
        text = base64.b64decode(entry.text, validate=True).decode() if entry.path[-2] == "data" else entry.text
    except ValueError:
        return False
    return is_public_entry(str(entry.path[-1]), text)
