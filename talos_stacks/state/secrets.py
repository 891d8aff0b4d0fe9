"""The envelopes in which the state holds secret values."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.core.trees import children

SIGNATURE_KEY = "4dabf18193072939515e22adb298388d"
"""The key that marks a special value. In this project's state, that is always a secret."""
_SIGNATURE = "1b47061264138c4ac30d75fd1eb44270"


def is_secret(value: Any) -> bool:
    """Return whether a value is a secret envelope."""
    return isinstance(value, dict) and SIGNATURE_KEY in value


def conceal(value: Any) -> dict[str, str]:
    """Return a value in the secret envelope of a decrypted state."""
    return {SIGNATURE_KEY: _SIGNATURE, "plaintext": json.dumps(value)}


def reveal(value: Any) -> Any:
    """Return a value with its secret envelopes unwrapped at every depth. A secret that is encrypted becomes None."""
    if is_secret(value):
        return reveal(json.loads(value["plaintext"])) if "plaintext" in value else None
    if isinstance(value, dict):
        return {key: reveal(item) for key, item in value.items()}
    return [reveal(item) for item in value] if isinstance(value, list) else value


def decrypted_secrets(value: Any) -> Iterator[dict[Any, Any]]:
    """Yield the outermost secrets in a value, each revealed and under its own key."""
    for key, child in children(value):
        if is_secret(child):
            yield {key: reveal(child)}
        elif isinstance(child, dict | list):
            yield from decrypted_secrets(child)


def replace_strings(value: Any, replacements: Mapping[str, str]) -> Any:
    """Replace whole strings at any depth, including inside secrets, which stay secret."""
    if is_secret(value):
        return {**value, "plaintext": json.dumps(replace_strings(json.loads(value["plaintext"]), replacements))}
    if isinstance(value, dict):
        return {key: replace_strings(item, replacements) for key, item in value.items()}
    if isinstance(value, list):
        return [replace_strings(item, replacements) for item in value]
    return replacements.get(value, value) if isinstance(value, str) else value
