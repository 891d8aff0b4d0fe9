"""Convert the patches that a program passes as Python values to the texts that their files would have."""

import inspect
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pulumi

from talos_stacks.findings import Finding, Location, format_path, show
from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig.built_in import DISABLED
from talos_stacks.machineconfig.layers import check_source
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.sources import find_file
from talos_stacks.machinery.yaml.emit import dump

from ..runtime.sdk import FORMATTED_OUTPUT, has_formatted_output

type PatchesInput = Mapping[str, str | Mapping[str, Any] | Sequence[Mapping[str, Any]]]
"""Patches by their path below patches/. Each is the text of such a file, one document, or a list of documents."""
_OUTPUT_HINT = (
    "pass it in the topology's `data`, or a secret in `config_secrets`, and read it in a template with cluster.data or"
    " secret() (docs/how-to/library-patches.md#use-outputs-and-secrets)"
)


def read_patches(patches: PatchesInput, project: Path) -> tuple[dict[str, str], list[Finding]]:
    """Return the texts of the valid patches by path, and the errors of all others."""
    if not isinstance(patches, Mapping):
        hint = 'pass a mapping such as {"all/70-sysctls.yaml": {"machine": ...}}'
        return {}, [Finding(Location("patches"), f"is {_describe(patches)}", hint)]
    texts: dict[str, str] = {}
    errors: list[Finding] = []
    for key, value in patches.items():
        patch = _Conversion(key)
        patch.check_key(project / "patches")
        text = patch.to_text(value)
        errors += patch.errors
        if not patch.errors:
            texts[key] = text
    return texts, errors


class _Conversion:
    """Collects the errors of one patch. They name types and no values, because a value may be a secret."""

    def __init__(self, key: object) -> None:
        self._key = key
        self._enclosing: set[int] = set()
        self.errors: list[Finding] = []

    def check_key(self, root: Path) -> None:
        if not isinstance(self._key, str):
            self._reject((), "is not a path", "use a string, such as all/70-sysctls.yaml")
        elif self._key.startswith(project_path("")):
            self._reject((), "is not a path below patches/", "remove patches/ from the key")
        elif problem := check_source(self._key):
            self._reject((), *problem)
        elif file := find_file(root, self._key):
            self._reject((), f"is also the file {project_path(file)}", "rename or remove one of the two")

    def to_text(self, value: object) -> str:
        if str(self._key).endswith(DISABLED) and not (isinstance(value, str) and not value):
            self._reject((), "only disables a built-in patch, so its value is not used", 'pass ""')
        elif isinstance(value, str):
            return self._to_string(value, ())
        elif not isinstance(value, Mapping | list | tuple):
            self._reject_value((), value, "pass a string, a mapping, or a list of mappings")
        elif str(self._key).endswith(".j2"):
            self._reject((), "is a template, but its value is no string", "pass its text, or remove .j2 from the key")
        elif isinstance(value, Mapping):
            return dump([self._to_plain(value, ())])
        else:
            return dump([self._to_document(document, index) for index, document in enumerate(value)])
        return ""

    def _to_document(self, value: object, index: int) -> object:
        if isinstance(value, Mapping):
            return self._to_plain(value, (index,))
        self._reject_value((index,), value, "pass each document as a mapping")
        return None

    def _to_plain(self, value: object, path: KeyPath) -> object:
        """Return a copy with exactly the built-in types, because a subclass such as an enum may print differently."""
        if value is None or isinstance(value, bool):
            return value
        if isinstance(value, str):
            return self._to_string(value, path)
        if isinstance(value, int | float):
            return int(value) if isinstance(value, int) else float(value)
        if not isinstance(value, Mapping | list | tuple):
            self._reject_value(path, value, "use a string, number, boolean, None, list or mapping")
        elif id(value) in self._enclosing:
            self._reject(path, "contains itself", "remove that reference")
        else:
            self._enclosing.add(id(value))
            copy = self._copy(value, path)
            self._enclosing.remove(id(value))
            return copy
        return None

    def _to_string(self, value: str, path: KeyPath) -> str:
        if has_formatted_output(value):
            self._reject(path, FORMATTED_OUTPUT, _OUTPUT_HINT)
        return str.__str__(value)

    def _copy(self, value: Mapping[Any, Any] | Sequence[Any], path: KeyPath) -> object:
        if not isinstance(value, Mapping):
            return [self._to_plain(item, (*path, index)) for index, item in enumerate(value)]
        for key in value:
            if not isinstance(key, str):
                self._reject(path, f"has a key that is {_describe(key)}", "use a string")
        items = ((str.__str__(key), item) for key, item in value.items() if isinstance(key, str))
        return {key: self._to_plain(item, (*path, key)) for key, item in items}

    def _reject_value(self, path: KeyPath, value: object, hint: str) -> None:
        self._reject(path, f"is {_describe(value)}", _OUTPUT_HINT if _is_output(value) else hint)

    def _reject(self, path: KeyPath, message: str, hint: str) -> None:
        key = json.dumps(self._key) if isinstance(self._key, str) else _describe(self._key)
        inner = format_path(("patches", *path)).removeprefix("patches")
        self.errors.append(Finding(Location(f"patches[{key}]{inner}"), message, hint))


def _is_output(value: object) -> bool:
    return isinstance(value, pulumi.Output) or inspect.isawaitable(value)


def _describe(value: object) -> str:
    if _is_output(value):
        return "a Pulumi Output"
    return show(value) if isinstance(value, int | float) else f"a value of the type {type(value).__name__}"
