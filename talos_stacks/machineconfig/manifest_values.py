"""Decide which values of a Kubernetes manifest may be secrets, for an import and for the Pulumi state.

In a field that Kubernetes defines, a value needs a suspicion. In free text, such as a variable, an argument, the data
of a ConfigMap or any field of a custom resource, a value may be a secret unless it clearly is none.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.core.secret_patterns import (
    SWITCHES,
    is_clearly_public,
    is_referring_name,
    is_secret_key,
    is_sensitive_name,
    manifest_may_have_secret,
    value_may_be_secret,
)
from talos_stacks.machineconfig.embedded_yaml import holds_yaml
from talos_stacks.machineconfig.kubernetes_secrets import DATA_KEYS, listed_objects
from talos_stacks.machineconfig.redaction import NAMES_A_KEY
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode

_BUILT_IN_KINDS = """APIService ClusterRole ClusterRoleBinding ConfigMap CronJob CSIDriver DaemonSet Deployment
    Endpoints EndpointSlice HorizontalPodAutoscaler Ingress IngressClass Job Lease LimitRange
    MutatingWebhookConfiguration Namespace NetworkPolicy PersistentVolume PersistentVolumeClaim Pod PodDisruptionBudget
    PriorityClass ReplicaSet ResourceQuota Role RoleBinding RuntimeClass Secret Service ServiceAccount StatefulSet
    StorageClass ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration"""
_TYPED_KINDS = frozenset(_BUILT_IN_KINDS.split())
_FREE_LISTS = ("args", "command")
_FREE_MAPS = ("annotations", "binaryData", "data", "options", "parameters", "volumeAttributes")
_FREE_PAIRS = (["env", "value"], ["httpHeaders", "value"])
_LABEL_MAPS = frozenset(("labels", "matchLabels", "nodeSelector", "selector", *NAMES_A_KEY))
_SMALL_NUMBER = re.compile(r"[0-9]{1,4}")
_FLAG_BEFORE_VALUE = re.compile(r"--?[\w.-]+")
_PUBLIC_KEYS = ("caBundle", "uid")
"""The keys whose values are encoded like secrets, but are public."""


@dataclass(frozen=True)
class ManifestValue:
    """A scalar of a manifest. ``owner`` is the name of its object, and ``label`` its own."""

    entry: Entry
    owner: str
    label: str
    is_secret_data: bool
    may_be_secret: bool


def mappings_in(text: str) -> tuple[Entry, ...] | None:
    """Return the documents of a text, or None unless all of them are YAML mappings."""
    try:
        roots = parse_entries(text)
    except ConfigError:
        return None
    return roots if all(isinstance(root.node, MappingNode) for root in roots) else None


def is_public_manifest(text: str) -> bool:
    """Return whether a text is a manifest in which no value may be a secret."""
    roots = mappings_in(text)
    return roots is not None and not any(value.may_be_secret for root in roots for value in values_of(root))


def secrets_of(root: Entry) -> Iterator[Entry]:
    """Yield the Secrets with data at any depth, because the values of a chart or an operator can hold whole objects."""
    for entry in root.walk():
        kind = _text_at(entry, "kind")
        if kind == "SecretList":  # its items need no kind
            yield from entry.items_at("items")
        elif kind == "Secret" and any(map(entry.get, DATA_KEYS)):
            yield entry


def values_of(root: Entry) -> Iterator[ManifestValue]:
    """Yield the scalars of a document that are not empty. The data of a Secret comes last, and so a second time."""
    for item in listed_objects(root):
        owner = _text_at(item, "metadata", "name")
        for parent in item.walk():
            for entry in parent.children:
                if entry.text:
                    label = _label(parent, entry)
                    is_secret = _may_be_secret(item, entry, label)
                    yield ManifestValue(entry, owner, label, is_secret_data=False, may_be_secret=is_secret)
    for secret in secrets_of(root):
        owner = _text_at(secret, "metadata", "name")
        for section in secret.keys:
            for entry in section.walk() if section.path[-1] in DATA_KEYS else ():
                if entry.text and not entry.is_empty:
                    yield ManifestValue(entry, owner, str(entry.path[-1]), is_secret_data=True, may_be_secret=True)


def _may_be_secret(item: Entry, entry: Entry, label: str) -> bool:
    kind = _text_at(item, "kind")
    if kind == "CustomResourceDefinition" or label in _PUBLIC_KEYS:  # a schema only describes credentials
        return False
    if entry.is_empty or entry.text.lower() in SWITCHES:
        return False
    keys = [key for key in entry.path[len(item.path) :] if isinstance(key, str)]
    if entry.node.tag == PLAIN and _SMALL_NUMBER.fullmatch(entry.text):
        return is_secret_key(label) or label == "pin"
    if not _is_free_text(kind, keys):
        return value_may_be_secret(label, entry.text)
    if holds_yaml(entry.path) and not is_sensitive_name(label) and (roots := mappings_in(entry.text)):
        has_secret = any(value.may_be_secret for root in roots for value in values_of(root))
        return has_secret or any(map(manifest_may_have_secret, re.findall(r"#.*", entry.text)))
    if _LABEL_MAPS.intersection(keys[-2:-1]) or any(key.endswith("Ref") for key in keys[-2:-1]):
        return value_may_be_secret(label, entry.text)
    if kind not in _TYPED_KINDS and not is_referring_name(label) and any(map(_holds_secrets, keys[:-1])):
        return True
    is_program = entry.path[-2:] == ("command", 0) and " " not in entry.text
    return not is_clearly_public("name" if is_program else label, entry.text)


def _holds_secrets(key: str) -> bool:
    return is_sensitive_name(key) and not is_referring_name(key)


def _is_free_text(kind: str, keys: list[str]) -> bool:
    if keys[-1] in _FREE_LISTS or keys[-2:] in _FREE_PAIRS or any(key in _FREE_MAPS for key in keys[-2:-1]):
        return True
    return kind not in _TYPED_KINDS and keys[0] not in ("apiVersion", "kind", "metadata")


def _label(parent: Entry, child: Entry) -> str:
    """Return the name of a value: its key, the name beside it, the flag before it, or the key of its list."""
    key = child.path[-1]
    outer = parent.path[-1] if parent.path and isinstance(parent.path[-1], str) else ""
    if key == "value":
        names = (_text_at(parent, "name"), _text_at(parent, "key"), outer)
        # A secret is named after its label, so the label must not be one.
        return next((name for name in names if name and not manifest_may_have_secret(name)), key)
    if isinstance(key, str):
        return key
    before = parent.items[key - 1].text if key else ""
    if _FLAG_BEFORE_VALUE.fullmatch(before) and not child.text.startswith(("-", "$(")):
        return before
    return outer


def _text_at(entry: Entry, *path: str) -> str:
    value = entry.get(*path)
    return value.text if value else ""
