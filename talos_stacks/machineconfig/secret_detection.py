"""Detect plaintext secrets in a patch by their path, by the name that they are assigned to, or by their format.

Only definite secrets are reported, because each one stops an update.
"""

import base64
from collections.abc import Iterator
from contextlib import suppress

from talos_stacks.core.secret_patterns import assigns_secret, has_secret_format, has_secret_line, is_public_entry
from talos_stacks.machineconfig.documents import PatchDocument, parse
from talos_stacks.machineconfig.placeholder import has_placeholder, is_manifest_path, markers_in
from talos_stacks.machineconfig.redaction import is_machine_secret, is_named_secret
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry

_VARIABLES = ("env", "variables")
"""The keys of environment variable maps."""
_TEXTS = ("environment", "content", "contents")
"""The keys of NAME=value lists and of file contents."""
_SECRET_DATA_KEYS = ("stringData", "data")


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
    """Return whether an entry of a patch holds the text of an inline manifest."""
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
    for root in objects:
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
