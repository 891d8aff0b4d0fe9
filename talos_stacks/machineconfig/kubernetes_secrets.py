"""Find the secrets in the stack's manifests, and keep them out of the machine config, which os:reader can read.

Kubernetes Secrets stay in the form of inline manifest patches, so they are checked and filled in like any other.

In other objects, the value of a field that Kubernetes defines is a secret only if it looks like one. Free text may be a
secret unless it clearly is none: a variable, an argument, the data of a ConfigMap or any field of a custom resource.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.core.secrets.formats import (
    SWITCHES,
    is_secret_key,
    is_sensitive_name,
    manifest_may_have_secret,
    value_may_be_secret,
)
from talos_stacks.core.secrets.public import has_last_word, has_random_word, is_clearly_public, is_referring_name
from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machineconfig.built_in import patch_id
from talos_stacks.machineconfig.embedded_yaml import DOCUMENT_START, holds_yaml
from talos_stacks.machineconfig.model import Patch, parse, redact_finding
from talos_stacks.machineconfig.placeholder import has_placeholder, resolve_patch_secrets
from talos_stacks.machineconfig.redaction import NAMES_A_KEY
from talos_stacks.machineconfig.render import has_content
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, SequenceNode

Secrets = dict[str, dict[str, Any]]
"""Secret objects by ``namespace/name``."""

_GITOPS_KEYS = ("controlplane/68-argocd-key.yaml", "controlplane/68-flux-key.yaml")
_KIND = re.compile(r"kind[\"']?\s*:\s*[\"']?Secret\b")
"""Spares parsing the documents that cannot be Secrets, such as large CRDs."""
_DIGEST_NAMES = frozenset(("checksum", "image", "revision", "tag", "version"))
"""The last words of names whose values name a revision, and so look random."""
_DATA_KEYS = ("data", "stringData")
_BOOLEANS = (("immutable",), *(("metadata", "ownerReferences", key) for key in ("controller", "blockOwnerDeletion")))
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


def split_manifest(manifest: Patch) -> tuple[Patch | None, Patch | None]:
    """Return a manifest's other objects and its Secrets, each with its line map, or None if there are none."""
    rows: dict[bool, list[tuple[int, str]]] = {False: [], True: []}
    line = 1
    for document in filter(None, DOCUMENT_START.split(manifest.text)):
        rows[_has_only_secrets(document)] += enumerate(document.removesuffix("\n").split("\n"), line)
        line += document.count("\n")
    return (_excerpt(manifest, rows[False]), _excerpt(manifest, rows[True])) if rows[True] else (manifest, None)


def is_gitops_key(patch: Patch) -> bool:
    """Return whether this is the GitOps key's patch. A project's own version counts if it has nothing but Secrets."""
    if patch_id(patch.source) not in _GITOPS_KEYS:
        return False
    texts = list(_manifest_texts(patch.text))
    return bool(texts) and all(map(_has_only_secrets, texts))


def has_secret(manifest: str) -> bool:
    return bool(_KIND.search(manifest)) and any(map(_is_secret, _objects(manifest)))


def encoded_values(manifest: str) -> list[str]:
    """Return the values in the ``data`` of a manifest's Secrets, which the API server decodes as base64."""
    sections = (item.get("data") for item in _objects(manifest) if _is_secret(item))
    return [value.text for data in sections if data for value in data.keys]


def secret_objects(patches: Iterable[Patch], values: Mapping[str, str]) -> Secrets:
    """Return the Secrets of these patches. Secrets that are not in ``values`` stay placeholders.

    Raises FindingsError if a value breaks the YAML around it.
    """
    secrets: Secrets = {}
    for patch in patches:
        filled = _secrets_in(resolve_patch_secrets(patch, values).text)
        if filled.keys() != _secrets_in(patch.text).keys():
            message = "is no valid Secret with the real value of a secret"
            raise FindingsError([redact_finding(Finding(Location(patch.file), "", ""), message, [patch])])
        secrets |= filled
    return secrets


def secret_key(secret: Mapping[str, Any]) -> str:
    return f"{secret['metadata'].get('namespace') or 'default'}/{secret['metadata']['name']}"


def listed_objects(root: Entry) -> tuple[Entry, ...]:
    """Return the items of a List document, or the document itself."""
    return root.items_at("items") if _text(root, "kind").endswith("List") and root.get("items") else (root,)


def _excerpt(manifest: Patch, rows: list[tuple[int, str]]) -> Patch | None:
    text = "".join(f"{row}\n" for _, row in rows)
    lines = tuple(manifest.line(number) or 1 for number, _ in rows)
    return replace(manifest, text=text, lines=lines) if has_content(text) else None


def _has_only_secrets(manifest: str) -> bool:
    """The state has each Secret's name in plaintext, so a Secret with a secret name does not count."""
    objects = _objects(manifest) if _KIND.search(manifest) else []
    return bool(objects) and all(_is_secret(item) and not has_placeholder(_key(item)) for item in objects)


def _is_secret(item: Entry) -> bool:
    """One without data hides nothing, and a token Secret must stay behind its ServiceAccount or it is deleted."""
    has_data = any((data := item.get(key)) and not data.is_empty for key in _DATA_KEYS)
    return (_text(item, "apiVersion"), _text(item, "kind")) == ("v1", "Secret") and has_data


def _secrets_in(patch: str) -> Secrets:
    return {_key(item): _plain(item) for text in _manifest_texts(patch) for item in _objects(text)}


def _manifest_texts(patch: str) -> Iterator[str]:
    """Yield the inline manifests of a patch, and an empty text for each document that has anything else."""
    for root in _roots(patch):
        if [entry.path for section in root.keys for entry in section.keys] == [("cluster", "inlineManifests")]:
            yield from (_text(item, "contents") for item in root.items_at("cluster", "inlineManifests"))
        else:
            yield _text(root, "manifest")


def _objects(manifest: str) -> list[Entry]:
    return [item for root in _roots(manifest) for item in listed_objects(root)]


def _roots(text: str) -> list[Entry]:
    try:
        return [document.root for document in parse(text)]
    except ConfigError:  # the checks report this
        return []


def _key(item: Entry) -> str:
    return f"{_text(item, 'metadata', 'namespace') or 'default'}/{_text(item, 'metadata', 'name')}"


def _text(entry: Entry, *path: str) -> str:
    value = entry.get(*path)
    return value.text if value and not value.is_empty else ""


def _plain(entry: Entry, path: tuple[str, ...] = ()) -> Any:
    """Convert a Secret to JSON values. Scalars stay as they are written, so that ``007`` does not become a number."""
    if isinstance(entry.node, MappingNode):
        return {str(child.path[-1]): _plain(child, (*path, str(child.path[-1]))) for child in entry.keys}
    if isinstance(entry.node, SequenceNode):
        return [_plain(item, path) for item in entry.items]
    if entry.is_empty:
        return "" if len(path) == 2 and path[0] in _DATA_KEYS else None
    return bool(parse_boolean(entry.text)) if path in _BOOLEANS else entry.text


@dataclass(frozen=True)
class ManifestValue:
    """A scalar of a manifest. ``owner`` is the name of its object, and ``label`` its own."""

    entry: Entry
    owner: str
    label: str
    is_secret_data: bool
    may_be_secret: bool
    is_free_text: bool = True
    """Whether Kubernetes leaves its meaning to another program."""

    @property
    def is_public(self) -> bool:
        is_digest = has_last_word(self.label, _DIGEST_NAMES) or self.label.startswith("checksum/")
        return not self.may_be_secret and (is_digest or not self.is_free_text or not has_random_word(self.entry.text))


def mappings_in(text: str) -> tuple[Entry, ...] | None:
    """Return the documents of a text, or None unless all of them are YAML mappings."""
    try:
        roots = parse_entries(text)
    except ConfigError:
        return None
    return roots if all(isinstance(root.node, MappingNode) for root in roots) else None


def is_public_manifest(text: str) -> bool:
    roots = mappings_in(text)
    return roots is not None and all(value.is_public for root in roots for value in values_of(root))


def secrets_of(root: Entry) -> Iterator[Entry]:
    """Yield the Secrets with data at any depth, because the values of a chart or an operator can hold whole objects."""
    for entry in root.walk():
        kind = _text_at(entry, "kind")
        if kind == "SecretList":  # its items need no kind
            yield from entry.items_at("items")
        elif kind == "Secret" and any(map(entry.get, _DATA_KEYS)):
            yield entry


def values_of(root: Entry) -> Iterator[ManifestValue]:
    """Yield the scalars of a document that are not empty. The data of a Secret comes last, and so a second time."""
    for item in listed_objects(root):
        owner = _text_at(item, "metadata", "name")
        kind = _text_at(item, "kind")
        for parent in item.walk():
            for entry in parent.children:
                if entry.text:
                    label = _label(parent, entry)
                    is_secret = _may_be_secret(item, entry, label)
                    is_free = label not in _PUBLIC_KEYS and _is_free_text(kind, _keys_below(item, entry))
                    yield ManifestValue(
                        entry, owner, label, is_secret_data=False, may_be_secret=is_secret, is_free_text=is_free
                    )
    for secret in secrets_of(root):
        owner = _text_at(secret, "metadata", "name")
        for section in secret.keys:
            for entry in section.walk() if section.path[-1] in _DATA_KEYS else ():
                if entry.text and not entry.is_empty:
                    yield ManifestValue(entry, owner, str(entry.path[-1]), is_secret_data=True, may_be_secret=True)


def _may_be_secret(item: Entry, entry: Entry, label: str) -> bool:
    kind = _text_at(item, "kind")
    if kind == "CustomResourceDefinition" or label in _PUBLIC_KEYS:  # a schema only describes credentials
        return False
    if entry.is_empty or entry.text.lower() in SWITCHES:
        return False
    keys = _keys_below(item, entry)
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


def _keys_below(item: Entry, entry: Entry) -> list[str]:
    return [key for key in entry.path[len(item.path) :] if isinstance(key, str)]


def _is_free_text(kind: str, keys: list[str]) -> bool:
    if kind == "CustomResourceDefinition" or not keys:
        return False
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
