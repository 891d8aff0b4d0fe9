"""Detect plaintext secrets in a patch by their path, by the name that they are assigned to, or by their format.

Only definite secrets are reported, because false positives teach users to ignore warnings.
"""

import re
from collections.abc import Iterator

from talos_stacks.findings import URL_CREDENTIALS
from talos_stacks.machineconfig.documents import PatchDocument, parse
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.redaction import CONFIG_FILE_SECRET, is_machine_secret, is_named_secret
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry

_PATTERNS = (
    re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-|AGE-SECRET-KEY-1"),
    re.compile(URL_CREDENTIALS),
)
"""A private key, and credentials in a URL."""
_ASSIGNED = re.compile(
    r"^\s*[\"']?[\w.-]*(?:(?<!by)pass(?:word|wd|phrase)?|token|secret|(?:auth|api|private|access|secret)[-_]?key)[\"']?"
    r"[ \t]*[:=][ \t]*[\"']?(?!/|\$|file:|op://|ENC\[|(?:true|false|none|null)\b)[^\s\"'#]",
    re.IGNORECASE | re.MULTILINE,
)
"""A line that assigns a value to a secret-like name, unless it is a file path, a reference or a boolean."""
_VARIABLES = ("env", "variables")
"""The keys of environment variable maps."""
_TEXTS = ("environment", "content")
"""The keys of NAME=value lists and of file contents."""
_MANIFESTS = ("contents", "manifest")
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
    is_assignment = bool(keys) and keys[-1] in _TEXTS and (_is_assigned(entry.text) or _has_file_secret(entry.text))
    return is_assignment or is_named_secret(entry.path) or any(pattern.search(entry.text) for pattern in _PATTERNS)


def _is_assigned(text: str) -> bool:
    return not has_placeholder(text) and bool(_ASSIGNED.search(text))


def _has_file_secret(text: str) -> bool:
    """Return whether a config file has a secret in a line that is in effect."""
    return any(CONFIG_FILE_SECRET.search(line) for line in text.splitlines() if not line.lstrip().startswith("#"))


def is_manifest_entry(entry: Entry) -> bool:
    """Return whether an entry of a patch holds the text of an inline manifest."""
    return bool(entry.path) and entry.path[-1] in _MANIFESTS


def plaintext_secret_objects(entry: Entry) -> Iterator[str]:
    """Name each Secret in an inline manifest that has data, none of which comes from a secret reference."""
    if not is_manifest_entry(entry):
        return
    try:
        objects = [document.root for document in parse(entry.text)]
    except ConfigError:  # the manifest check reports this
        return
    for root in objects:
        kind = root.get("kind")
        values = [
            value.text for key in _SECRET_DATA_KEYS if (data := root.get(key)) for value in data.keys if value.text
        ]
        if kind and kind.text == "Secret" and values and not any(map(has_placeholder, values)):
            name = "/".join(part.text for key in ("namespace", "name") if (part := root.get("metadata", key)))
            yield f"Secret {name}" if name and not has_placeholder(name) else "a Secret"
