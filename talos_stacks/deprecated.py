"""Keep the top-level module names of earlier releases importable, such as ``topology`` and ``python -m lab``."""

import runpy
import sys
import warnings
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any

MODULES = {
    "adoption": "talos_stacks.migration.talos",
    "bench": "tools.bench",
    "cli": "talos_stacks.cli",
    "components": "talos_stacks.components",
    "engine": "talos_stacks.pulumi_cli",
    "findings": "talos_stacks.findings",
    "kubeadm": "talos_stacks.migration.kubeadm",
    "kubeapi": "talos_stacks.clients.kubernetes",
    "lab": "talos_stacks.simulator",
    "lab.engine": "talos_stacks.pulumi_cli",
    "machineconfig": "talos_stacks.machineconfig",
    "machinery": "talos_stacks.machinery",
    "nodelist": "talos_stacks.topology.node_ranges",
    "page": "talos_stacks.cli.html_report",
    "scalewayapi": "talos_stacks.clients.scaleway",
    "snapshots": "talos_stacks.lifecycle.snapshots",
    "stackfile": "talos_stacks.topology.stackfile",
    "talosapi": "talos_stacks.clients.talos",
    "topology": "talos_stacks.topology",
    "versioning": "talos_stacks.versions",
}
"""Old module names and their successors. A submodule that is not listed follows its package."""


class _Alias(ModuleType):
    """Forward attribute access to the successor of a module."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        # An empty path leaves submodules to the finder. The real path would load them a second time.
        vars(self).update(__path__=[], _target=import_module(_successor(name)))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._target, name)

    def __setattr__(self, name: str, value: object) -> None:
        if name.startswith("__"):
            super().__setattr__(name, value)
        elif not isinstance(value, _Alias):  # the import system binds each submodule to its parent
            setattr(self._target, name, value)


class _Finder:
    """Resolve an old module name when no other finder does, so that a user's own modules come first."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        parent = name.rpartition(".")[0]
        if not (isinstance(sys.modules.get(parent), _Alias) if parent else name in MODULES):
            return None
        try:
            return find_spec(_successor(name)) and ModuleSpec(name, self)  # type: ignore[arg-type]
        except ModuleNotFoundError:
            return None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _Alias(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ in MODULES:
            _warn(module.__name__)

    def get_code(self, name: str) -> CodeType:
        """Return the code that ``python -m NAME`` runs."""
        return compile(f"from {__name__} import run; run({name!r})", name, "exec")


def install() -> None:
    """Append the finder to ``sys.meta_path``."""
    sys.meta_path.append(_Finder())


def forward(name: str) -> None:
    """Replace the module that is being imported under an old name with an alias of its successor."""
    sys.modules[name] = _Alias(name)


def run(name: str) -> None:
    """Run the successor of a module as ``python -m`` does."""
    runpy.run_module(_successor(name), run_name="__main__", alter_sys=True)


def _successor(name: str) -> str:
    parent, _, child = name.rpartition(".")
    return MODULES.get(name) or f"{_successor(parent)}.{child}"


def _warn(name: str) -> None:
    warnings.warn(f"module {name} is deprecated; use {_successor(name)}", DeprecationWarning, stacklevel=3)
