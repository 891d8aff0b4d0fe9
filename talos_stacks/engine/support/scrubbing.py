"""Filter the text that others have written: mask the known secrets, and keep only what is clearly public."""

import re
from collections.abc import Collection, Iterator

from talos_stacks.core.secrets.formats import has_secret_object, manifest_may_have_secret
from talos_stacks.core.secrets.masking import add_secrets, mask
from talos_stacks.core.secrets.public import is_clearly_public
from talos_stacks.core.secrets.public_log import public_log
from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.paths import leaves, without_indexes
from talos_stacks.machineconfig.placeholder import is_manifest_path
from talos_stacks.machineconfig.redaction import is_hidden, is_public, secret_files

_ASSIGNED = re.compile(r"""^[^=:\n]+[=:][ \t]*["']?(.+?)["']?$""", re.MULTILINE)
_ETCD_MEMBER = re.compile(r'(?:member|peer)-id":"([0-9a-f]{14,16})"')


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


def public_text(text: str, names: Collection[str]) -> str:
    """Return a log or a message for the archive. Call this only after the last secret has become known."""
    return public_log(mask(text), {*names, *_ETCD_MEMBER.findall(text)})
