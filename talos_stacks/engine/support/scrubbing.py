"""Remove the secrets from text that others have written: first the known values, then whatever looks like one."""

import re
from collections.abc import Iterator
from typing import Any

from talos_stacks.core.secrets.formats import (
    REDACTED,
    cut_at_secret,
    has_secret_object,
    is_secret_key,
    manifest_may_have_secret,
    redact_private_keys,
)
from talos_stacks.core.secrets.masking import add_secrets, mask
from talos_stacks.core.secrets.public import is_clearly_public
from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.paths import leaves, without_indexes
from talos_stacks.machineconfig.placeholder import is_manifest_path
from talos_stacks.machineconfig.redaction import is_hidden, is_public, secret_files

_ASSIGNED = re.compile(r"""^[^=:\n]+[=:][ \t]*["']?(.+?)["']?$""", re.MULTILINE)


def learn_secrets(config: str, applied: str) -> None:
    """Mask the secrets in a machine config from now on. Raises ConfigError.

    ``applied`` is the node's config in the state. The secrets that patches have put into that one are known. Any other
    free text is of unknown origin, and counts as a secret.
    """
    documents = parse_documents(config)
    with_secret_files = {title for title, _ in secret_files(documents)}
    for title, values in documents.items():
        for path, value in leaves(values):
            if not isinstance(value, str) or is_public(title, without_indexes(path)):
                continue
            key = next((part for part in reversed(path) if isinstance(part, str)), "")
            is_unknown = value not in applied or "env" in path
            is_suspect = is_unknown or title in with_secret_files or is_hidden(title, path, value)
            if not is_suspect or is_clearly_public(key, value):
                continue
            for text in _secret_parts(value) if is_manifest_path(path) else [value]:
                # A program may print the value of NAME=VALUE by itself.
                add_secrets([text, *(part for part in _ASSIGNED.findall(text) if not is_clearly_public("", part))])


def _secret_parts(manifest: str) -> Iterator[str]:
    """Masking every line of a rendered chart would hide the names that a log is about."""
    for document in manifest.split("\n---"):
        if has_secret_object(document):
            yield document
        else:
            yield from filter(manifest_may_have_secret, document.splitlines())


def scrub(text: str) -> str:
    """Return a text without secrets. Call this only after the last secret has become known."""
    return "\n".join(map(cut_at_secret, redact_private_keys(mask(text)).split("\n")))


def scrub_values(data: Any, name: str = "") -> Any:
    """Scrub each string in JSON data, which keeps the data valid. ``name`` is its key."""
    if isinstance(data, dict):
        return {scrub(key): scrub_values(value, key) for key, value in data.items()}
    if isinstance(data, list):
        return [scrub_values(item, name) for item in data]
    if not isinstance(data, str):
        return data
    return REDACTED if is_secret_key(name) and not is_clearly_public(name, data) else scrub(data)
