"""The cluster and the foundation of a stack file, as a support archive has them."""

import re
from typing import Any

from talos_stacks.core.secrets.formats import REDACTED
from talos_stacks.core.secrets.masking import mask
from talos_stacks.core.secrets.public import is_public_name, is_public_text, may_name_secret, public_command
from talos_stacks.core.secrets.public_log import public_log
from talos_stacks.topology.hooks import Command
from talos_stacks.topology.introspection import KeyTree
from talos_stacks.topology.manifests import SECRET_REFERENCE

_PROSE = "Any text, at all!"
"""A key that accepts this takes free text."""
_NUMBER_OR_ID = re.compile(r"(?:sha256:)?[0-9A-Fa-f:-]+|age1[0-9a-z]{58}")
_NAMING_KEYS = ("busPath", "check", "extensions", "importFrom", "installDisk", "loadBalancer", "systemLabelsToWipe")
"""The keys that accept any text, but hold a name."""


def public_settings(value: Any, keys: KeyTree | None, name: str = "") -> Any:
    """Return a value with a placeholder for each part that is not clearly public. ``name`` says what the value is.

    The type of a key decides, so a new key is safe as it is. ``keys`` is None where the schema does not reach.
    """
    if isinstance(value, dict):
        return _public_mapping(value, keys, name)
    if isinstance(value, list):
        return _public_list(value, keys, name)
    if value is None or isinstance(value, bool):
        return value
    text = str(value)
    return value if mask(text) == text and _is_public(value, keys, name) else REDACTED


def _public_mapping(mapping: dict[Any, Any], keys: KeyTree | None, name: str) -> dict[Any, Any]:
    known = {key: tree for key, tree, _ in keys.children(mapping)} if keys and not keys.is_free_form else {}
    public = {}
    for number, (key, item) in enumerate(mapping.items(), 1):
        label = str(mapping.get("name", key) if key == "value" and keys is None else key)
        if keys is None and may_name_secret(name):  # as in passwords: {admin: ...}
            label = name
        is_shown = mask(str(key)) == str(key) and is_public_name(str(key))
        public[key if is_shown else f"{REDACTED} {number}"] = public_settings(item, known.get(key), label)
    return public


def _public_list(items: list[Any], keys: KeyTree | None, name: str) -> list[Any]:
    """Any list with a flag can be a command, in which an argument says what the next one is."""
    public = [public_settings(item, keys and keys.entry, name) for item in items]
    words = [mask(str(item)) for item in items]
    if keys and keys.annotation == Command | None:
        return public_command(words)
    if any(word.startswith("-") for word in words):
        return [*public[:1], *public_command(words)[1:]]
    return public


def _is_public(value: object, keys: KeyTree | None, name: str) -> bool:
    text = str(value)
    if keys and keys.accepts(value) and not keys.accepts(_PROSE):  # The key has a format of its own.
        has_literal = "'" in text or '"' in text  # as in a condition
        return bool(_NUMBER_OR_ID.fullmatch(text)) or (is_public_name(text) and not has_literal)
    if keys and name in _NAMING_KEYS:
        return is_public_name(text)
    if SECRET_REFERENCE.fullmatch(text):
        return True
    return "#" not in text and is_public_text(name, text) and public_log(text) == text
