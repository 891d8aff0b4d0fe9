"""Secrets that are in a patch in clear: told by their place, by the name in front of them, or by their form.

Only what is surely one: whoever is warned of a harmless text stops reading warnings.
"""

import re
from collections.abc import Iterator

from talos_stacks.findings import LOGIN
from talos_stacks.machineconfig.documents import Document, parse
from talos_stacks.machineconfig.placeholder import holds_placeholder
from talos_stacks.machineconfig.redaction import is_machines, is_named_secret
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry

_FORMS = (
    re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-|AGE-SECRET-KEY-1"),
    re.compile(LOGIN),
)
"""A private key, and what logs in to a host in the URL."""
_ASSIGNED = re.compile(
    r"^\s*[\"']?[\w.-]*(?:(?<!by)pass(?:word|wd|phrase)?|token|secret|(?:auth|api|private|access|secret)[-_]?key)[\"']?"
    r"[ \t]*[:=][ \t]*[\"']?(?!/|\$|file:|op://|ENC\[|(?:true|false|none|null)\b)[^\s\"'#]",
    re.IGNORECASE | re.MULTILINE,
)
"""A line that gives a secret to its name: not the path of a file with it, a variable, or a switch."""
_VARIABLES = ("env", "variables")
"""Maps of environment variables."""
_TEXTS = ("environment", "content")
"""Where variables are lines of their own, and what is written into files."""
_MANIFESTS = ("contents", "manifest")
_OF_A_SECRET = ("stringData", "data")


def in_clear(document: Document) -> Iterator[Entry]:
    """The values of a document that are secrets in clear; of machine secrets another check speaks."""
    for entry in document.entries:
        name, value = entry.get("name"), entry.get("value")
        if name and value and _is_assigned(f"{name.text}={value.text}"):
            yield value
        elif entry.text and not is_machines(entry.path) and _is_one(entry):
            yield entry


def _is_one(entry: Entry) -> bool:
    if entry.path[-1:] and entry.path[-1] in _MANIFESTS:
        return _has_a_secret(entry.text)
    if holds_placeholder(entry.text):
        return False
    keys = [part for part in entry.path if isinstance(part, str)]
    if len(keys) > 1 and keys[-2] in _VARIABLES and _is_assigned(f"{keys[-1]}={entry.text}"):
        return True
    is_told = bool(keys) and keys[-1] in _TEXTS and _is_assigned(entry.text)
    return is_told or is_named_secret(entry.path) or any(form.search(entry.text) for form in _FORMS)


def _is_assigned(text: str) -> bool:
    return not holds_placeholder(text) and bool(_ASSIGNED.search(text))


def _has_a_secret(manifest: str) -> bool:
    """Whether one of the objects is a Secret with something in it, and nothing of that is asked for."""
    try:
        objects = [document.root for document in parse(manifest)]
    except ConfigError:  # its own check says it
        return False
    for each in objects:
        kind = each.get("kind")
        values = [value.text for key in _OF_A_SECRET if (data := each.get(key)) for value in data.keys if value.text]
        if kind and kind.text == "Secret" and values and not any(map(holds_placeholder, values)):
            return True
    return False
