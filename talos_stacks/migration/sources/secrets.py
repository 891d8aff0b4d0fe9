"""Read another tool's project with its own programs, and find the values that SOPS or vals protects in it.

A rendered machine config no longer shows where a value came from, so the import decrypts these files too.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from talos_stacks.core import limits
from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import map_strings
from talos_stacks.findings import FindingsError, plural
from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.releases.versions import ImageRef, release_of
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.talos import KnownSecrets, Machine, SourcePatch
from talos_stacks.migration.talos.known_secrets import BOOLEANS, MIN_EMBEDDED

_TIMEOUT_SECONDS = 120.0
_MAX_ERROR_LINES = 60


@dataclass(frozen=True)
class Program:
    """A program that the user installs."""

    name: str
    purpose: str
    """What the import needs it for, after "to"."""
    install: str
    """The command that installs it."""
    prints_secrets: bool = False
    """Whether its standard output is decrypted content, which no error may quote."""
    unset: tuple[str, ...] = ()
    """The environment variables that it must not see."""

    def run(self, arguments: Sequence[str], folder: Path, stdin: str = "") -> str:
        """Return the standard output. Raises CliError with the program's own reasons."""
        executable = shutil.which(self.name)
        if not executable:
            raise CliError(f"{self.name} is needed to {self.purpose} but is not on PATH; run `{self.install}`")
        try:
            with terminal_clock.paused():  # sops, also inside another tool, may ask for a passphrase
                result = subprocess.run(
                    [os.path.abspath(executable), *arguments],  # noqa: PTH100 - a version manager's symlink must stay
                    cwd=folder,
                    env={name: value for name, value in os.environ.items() if name not in self.unset}
                    | {"NO_COLOR": "1"},
                    input=stdin,
                    capture_output=True,
                    encoding="utf-8",
                    errors="replace",
                    timeout=_TIMEOUT_SECONDS,
                    check=False,
                )
        except subprocess.TimeoutExpired:
            raise CliError(f"{self.name} timed out and may be waiting for input; run it manually in {folder}") from None
        if result.returncode:
            output = result.stderr if self.prints_secrets else f"{result.stdout}\n{result.stderr}"
            reasons = [line for line in output.splitlines() if line.strip()][-_MAX_ERROR_LINES:]
            raise CliError("\n".join([f"{self.name} exited with code {result.returncode}", *reasons]))
        return result.stdout


Secret = tuple[str, str]
"""A name and a value. A name has several values if the tool may change the value on its way into a config."""

_VERSION = r"v?1\.\d{1,2}\.\d{1,2}(-(alpha|beta|rc)\.\d+)?"
_NEIGHBORS = r"[\w./= -]*"
"""The text around a variable that belongs to the same scalar."""
_SETTING = re.compile(
    r"true|false|\d{1,4}|\d{1,3}(\.\d{1,3}){3}(/\d+)?|([0-9a-f]{0,4}:){2,7}[0-9a-f]{0,4}(/\d+)?|" + _VERSION,
    re.IGNORECASE,
)
"""A Boolean, a small number, an IP or MAC address, or a version."""


def is_setting(value: str) -> bool:
    """Return whether the value of an unencrypted variable is evidently no secret."""
    return bool(_SETTING.fullmatch(value))


def booleans_by_key(secrets: Iterable[Secret], templates: Sequence[str]) -> Iterator[Secret]:
    """Name each secret Boolean after the keys that templates give it to, which is how an import recognizes it."""
    for name, value in secrets:
        variable = re.escape(re.split(r"[.:]", name)[-1])
        use = re.compile(rf"""([\w./-]+)["']?: *["']?(?:\$\{{?|\{{\{{[^}}]*[."]){variable}\b""")
        for text in templates if value in BOOLEANS else ():
            yield from ((f"{name}.{key}", value) for key in use.findall(text))


def short_values_in_context(secrets: Iterable[Secret], templates: Sequence[str]) -> Iterator[Secret]:
    """Yield each secret that is too short to search for with the text that templates put around it, as in eth0.20."""
    for name, value in secrets:
        variable = re.escape(re.split(r"[.:]", name)[-1])
        reference = rf"""\$\{{{variable}(?:[:=-][^}}]*)?\}}|\${variable}\b|\{{\{{[^}}]*[."]{variable}\b[^}}]*\}}\}}"""
        for text in templates if 0 < len(value) < MIN_EMBEDDED else ():
            for before, after in re.findall(rf"({_NEIGHBORS})(?:{reference})(?=({_NEIGHBORS}))", text):
                context = (before + value + after).strip("./= -")
                if len(context) >= MIN_EMBEDDED:
                    yield name, context


class SourceSecrets:
    """The secrets of a project, without those whose names match a pattern in ``plaintext``."""

    def __init__(self, secrets: Iterable[Secret] = (), plaintext: Sequence[str] = ()) -> None:
        self.values: dict[str, str] = {}
        self._names: dict[str, str] = {}
        for name, value in dict.fromkeys(secrets):
            if not any(fnmatchcase(name, pattern) for pattern in plaintext):
                key = f"{name} {len(self.values)}" if name in self.values else name
                self.values[key], self._names[key] = value, name
        self.mask = KnownSecrets(self.values).mask

    def without_versions(self, machines: Iterable[Machine]) -> SourceSecrets:
        """Return a copy without the Talos and Kubernetes versions of the nodes, which every stack file must state."""
        versions: set[str] = set()
        for machine in machines:
            kubelet = str(machine.configuration.find("machine", "kubelet", "image"))
            for tag in (machine.tag, ImageRef.parse(machine.installer).tag, ImageRef.parse(kubelet).tag):
                versions.update((release_of(tag), release_of(tag).removeprefix("v")))
        return SourceSecrets((self._names[key], value) for key, value in self.values.items() if value not in versions)

    def mask_json(self, value: Any) -> Any:
        return map_strings(self.mask, value)

    @contextmanager
    def masked_errors(self) -> Iterator[None]:
        """Remove the secrets from the errors that the block raises."""
        try:
            yield
        except (CliError, FindingsError) as error:
            raise CliError(self.mask(str(error))) from None

    def reject_exposed(self, exposed: Mapping[str, str]) -> None:
        """Raise CliError if the stack file would show a secret. ``exposed`` has the stack file key of each one."""
        keys = {self._names.get(name, name): key for name, key in exposed.items()}
        if keys:
            lines = [
                f"nothing was written: the stack file needs {plural(len(keys), 'secret value')} in plaintext",
                *(f"{name}, in {key}" for name, key in keys.items()),
                "if you can commit such a value, pass --plaintext NAME; NAME may contain *",
            ]
            raise CliError("\n".join(lines))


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
