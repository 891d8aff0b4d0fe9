"""Keep the stack's Kubernetes Secrets out of the machine config, whose manifests os:reader can read.

They stay in the form of inline manifest patches, so that they are checked and filled in like any other patch.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machineconfig.built_in import patch_id
from talos_stacks.machineconfig.documents import parse
from talos_stacks.machineconfig.embedded_yaml import DOCUMENT_START
from talos_stacks.machineconfig.model import Patch, redact_finding
from talos_stacks.machineconfig.placeholder import has_placeholder, resolve_patch_secrets
from talos_stacks.machineconfig.render import has_content
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.machinery.yaml.load import MappingNode, SequenceNode

Secrets = dict[str, dict[str, Any]]
"""Secret objects by ``namespace/name``."""

_GITOPS_KEYS = ("controlplane/68-argocd-key.yaml", "controlplane/68-flux-key.yaml")
_KIND = re.compile(r"kind[\"']?\s*:\s*[\"']?Secret\b")
"""Spares parsing the documents that cannot be Secrets, such as large CRDs."""
DATA_KEYS = ("data", "stringData")
_BOOLEANS = (("immutable",), *(("metadata", "ownerReferences", key) for key in ("controller", "blockOwnerDeletion")))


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
    """Return whether a manifest has a Secret with data."""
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
    """Return a Secret's ``namespace/name``."""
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
    has_data = any((data := item.get(key)) and not data.is_empty for key in DATA_KEYS)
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
        return "" if len(path) == 2 and path[0] in DATA_KEYS else None
    return entry.text.lower() in ("true", "yes", "on") if path in _BOOLEANS else entry.text
