"""Read the files of another tool's project, and find the values that SOPS or vals protects in them.

A rendered machine config no longer shows where a value came from, so the import decrypts these files too.
"""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from talos_stacks.cli.commands.import_.programs import Program
from talos_stacks.cli.commands.import_.source_secrets import Secret
from talos_stacks.core import limits
from talos_stacks.core.errors import CliError
from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.talos import SourcePatch

_SOPS = Program(
    "sops",
    "keep the encrypted values out of the new files",
    "go install github.com/getsops/sops/v3/cmd/sops@latest",
    prints_secrets=True,
)
_VALS = Program(
    "vals", "resolve the references", "go install github.com/helmfile/vals/cmd/vals@latest", prints_secrets=True
)
_SOPS_MAC = re.compile(r"""mac["']?\s*[:=]\s*["']?ENC\[AES256_GCM,""")
"""Every file that SOPS has encrypted has this entry, whatever its name and format."""
_YAML_METADATA = re.compile(r"^sops:", re.MULTILINE)
_VALS_REFERENCE = re.compile(r"ref\+[a-zA-Z0-9]+://")
"""topf runs vals on a file only if a value starts with this (its internal/vals). vals then expands all references."""
_SYNTAX = {
    "op": re.compile(r"add|remove|replace|move|copy|test|create|append|overwrite"),
    "permissions": re.compile(r"0o?[0-7]{1,4}|\d{1,4}"),
    "$patch": re.compile(r"delete"),
}
"""The well-known values in patches and machine files, by key. SOPS encrypts them along with everything else."""
_ENTRY_KEYS = frozenset(("op", "path", "permissions", "value"))
"""The keys of a machine file and of a JSON patch's operation. One of them alone may be a label or a variable."""
_TYPE = {
    "apiVersion": re.compile(r"([a-z0-9.-]+/)?v\d+((alpha|beta)\d+)?"),
    "kind": re.compile(r"[A-Z][A-Za-z0-9]*"),
}
"""The keys that together name the type of a Talos document or a Kubernetes object."""


@dataclass(frozen=True, repr=False)
class SourceFile:
    """A file as it is stored and as its tool reads it, and its protected values, named ``FILE:KEY.KEY``."""

    stored: str
    text: str
    secrets: tuple[Secret, ...] = ()

    def as_patch(self, name: str, level: str) -> SourcePatch:
        """Return the file as a patch that lends its name to the imported ones, and its comments unless encrypted."""
        return (
            SourcePatch(name, self.text, level, is_encrypted=True)
            if is_encrypted(self.stored)
            else SourcePatch(name, self.stored, level)
        )


def is_encrypted(text: str) -> bool:
    """Return whether SOPS has encrypted a file."""
    return bool(_SOPS_MAC.search(text))


def read_source(path: Path, folder: Path, *, with_vals: bool = False) -> SourceFile:
    """Read and decrypt a file of the project in ``folder``. Raises CliError.

    A missing file counts as empty, because the tool decides whether that is an error.
    """
    stored = limits.read_text(path, limits.DATA_BYTES, errors="replace") if path.is_file() else ""
    return resolve_source(stored, path, folder, with_vals=with_vals)


def resolve_source(stored: str, path: Path, folder: Path, *, with_vals: bool) -> SourceFile:
    """Decrypt a text from ``path``, and resolve its vals references if requested. Raises CliError."""
    text = stored
    try:
        if is_encrypted(stored):
            input_type = ["--input-type", "yaml"] if _YAML_METADATA.search(stored) else []
            text = _SOPS.run(["--decrypt", *input_type, "--output-type", "yaml", str(path.absolute())], folder)
        if with_vals and any(_VALS_REFERENCE.match(str(value)) for _, value in leaves(documents_in(text))):
            text = _VALS.run(["eval", "-f", "-"], folder, stdin=text)
    except CliError as error:
        raise CliError(f"{path}: {error}") from None
    if text == stored:
        return SourceFile(stored, text)
    file = os.path.relpath(path, folder)
    secrets = tuple((f"{file}:{name}", value) for name, value in _protected_values(path, stored, text))
    return SourceFile(stored, text, secrets)


def documents_in(text: str) -> list[Any]:
    """Return the YAML documents in a text, or none if it is not YAML."""
    try:
        return list(load(text))
    except ConfigError:
        return []


def _protected_values(path: Path, stored: str, text: str) -> Iterator[Secret]:
    """Return the name and text of each value that the stored file does not have in plaintext."""
    try:
        documents = list(load(text))
    except ConfigError:  # the parser's message may quote a secret
        raise CliError(f"{path} is not valid YAML after decryption") from None
    return protected_values(documents, stored)


def protected_values(documents: list[Any], stored: str = "") -> Iterator[Secret]:
    """Yield the name and text of each value of the documents, except syntax and what ``stored`` has in plaintext."""
    plaintext = dict(leaves(documents_in(stored)))
    for key_path, value in leaves(documents):
        if value in (None, [], {}) or plaintext.get(key_path) == value:
            continue
        if not _is_syntax(key_path, documents):
            text = str(value).lower() if isinstance(value, bool) else str(value)
            yield ".".join(map(str, key_path[1:] if len(documents) == 1 else key_path)), text


def _is_syntax(key_path: KeyPath, documents: list[Any]) -> bool:
    """Return whether Talos or Kubernetes prescribes a value. An extension service is named by its extension."""
    parent: Any = documents
    for step in key_path[:-1]:
        parent = parent[step]
    key = str(key_path[-1])
    if key_path[1:] == ("name",):
        return bool(parent.get("kind") == "ExtensionServiceConfig")
    if key in _TYPE:
        return all(pattern.fullmatch(str(parent.get(name, ""))) for name, pattern in _TYPE.items())
    if key not in _SYNTAX or (key != "$patch" and len(_ENTRY_KEYS.intersection(parent)) < 2):
        return False
    return bool(_SYNTAX[key].fullmatch(str(parent[key])))
