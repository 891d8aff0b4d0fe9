"""The values that another tool's project keeps secret, and their removal from messages."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from fnmatch import fnmatchcase
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import map_strings
from talos_stacks.findings import FindingsError, plural
from talos_stacks.machinery.releases.versions import ImageRef, release_of
from talos_stacks.migration.talos import KnownSecrets, Machine
from talos_stacks.migration.talos.known_secrets import BOOLEANS, MIN_EMBEDDED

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

    def without_versions(self, machines: Iterable[Machine]) -> "SourceSecrets":
        """Return a copy without the Talos and Kubernetes versions of the nodes, which every stack file must state."""
        versions: set[str] = set()
        for machine in machines:
            kubelet = str(machine.configuration.find("machine", "kubelet", "image"))
            for tag in (machine.tag, ImageRef.parse(machine.installer).tag, ImageRef.parse(kubelet).tag):
                versions.update((release_of(tag), release_of(tag).removeprefix("v")))
        return SourceSecrets((self._names[key], value) for key, value in self.values.items() if value not in versions)

    def name_of(self, value: str) -> str | None:
        """Return the name by which --plaintext selects a value, or None if it is no secret of the project."""
        return next((self._names[key] for key, own in self.values.items() if own == value), None)

    def mask_json(self, value: Any) -> Any:
        """Return a copy of JSON data without secrets in its strings."""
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
