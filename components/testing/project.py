"""Load a project's config and program, as the Pulumi CLI and its language host would."""

import inspect
import json
import runpy
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from talos_stacks.machinery.yaml.load import load
from talos_stacks.project import PROJECT
from talos_stacks.topology import stackfile
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, SNAPSHOT_IDENTITY_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

PLACEHOLDER = "mocked-secret"
_PARSED_SECRETS = (MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY, SNAPSHOT_IDENTITY_KEY)
"""Validation would reject the placeholder for these, and nothing needs them under mocks."""


class MockedProject:
    """The name of a project, and the config of one of its stacks by qualified key."""

    def __init__(self, folder: Path, stack: str | None) -> None:
        """Read Pulumi.yaml if there is one, and the stack's file. Raises NoStackError or StackFileError."""
        file = folder / "Pulumi.yaml"
        settings = load(file.read_text(encoding="utf-8-sig"))[0] if file.is_file() else {}
        self.name: str = settings.get("name", "project")
        self.config: dict[str, str] = {}
        self.secrets: dict[str, str] = {}
        for key, entry in (settings.get("config") or {}).items():
            self.set(key, entry.get("value", entry.get("default")) if isinstance(entry, Mapping) else entry)
        if stack:
            self._read_stack(stackfile.read(stack, folder, merge=False).config)

    def set(self, key: str, value: object, *, is_secret: bool = False) -> None:
        """Set a key, or remove it if the value is None. The default namespace is the project's."""
        key = key if ":" in key else f"{self.name}:{key}"
        self.config.pop(key, None)
        self.secrets.pop(key, None)
        if value is not None:
            values = self.secrets if is_secret else self.config
            values[key] = value if isinstance(value, str) else json.dumps(value)

    def _read_stack(self, config: Mapping[str, Any]) -> None:
        for key, value in config.items():
            revealed = _with_placeholders(value)
            is_secret = revealed != value
            if is_secret and key.rpartition(":")[2] in _PARSED_SECRETS:
                continue
            self.set(key, revealed, is_secret=is_secret)
            if ":" not in key:  # The reader has removed this prefix, if the key had one.
                self.set(f"{PROJECT}:{key}", revealed, is_secret=is_secret)


def _with_placeholders(value: Any) -> Any:
    if isinstance(value, Mapping):
        if value.keys() == {"secure"}:
            return PLACEHOLDER
        return {key: _with_placeholders(item) for key, item in value.items()}
    return [_with_placeholders(item) for item in value] if isinstance(value, list) else value


def run_main(folder: Path) -> None:
    """Run ``__main__.py``, and then forget the modules that it has imported from its folder.

    A module may declare resources while it is imported, and the next run would lack them.
    """
    loaded = set(sys.modules)
    try:
        runpy.run_path(str(folder / "__main__.py"), run_name="__main__")
    finally:
        for name in sys.modules.keys() - loaded:
            top = name.partition(".")[0]
            # A plain getattr would load each lazy module of the providers' SDKs.
            file = Path(inspect.getattr_static(sys.modules[name], "__file__", None) or "")
            is_own = file == folder / f"{top}.py" or file.is_relative_to(folder / top)
            if is_own and top != "talos_stacks":
                _forget(name)


def _forget(name: str) -> None:
    del sys.modules[name]
    parent, _, child = name.rpartition(".")
    if parent in sys.modules:  # `from parent import child` would find the attribute, and import nothing.
        vars(sys.modules[parent]).pop(child, None)
