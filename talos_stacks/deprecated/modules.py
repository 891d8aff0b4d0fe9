"""Keep the module names of earlier releases importable, such as ``topology`` and ``python -m lab``."""

import runpy
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from pkgutil import resolve_name
from types import CodeType, ModuleType
from typing import Any

from talos_stacks.deprecated.members import warn
from talos_stacks.deprecated.names import COMMANDS, MODULES, NAMES


class _Alias(ModuleType):
    """Forward attribute access to the successor of a module."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        # An empty path leaves submodules to the finder. The real path would load them a second time.
        vars(self).update(__path__=[], _target=import_module(_successor(name)))

    def __getattr__(self, name: str) -> Any:
        if successor := NAMES.get(f"{self.__name__}.{name}"):
            warn(f"{self.__name__}.{name}", successor)
            return resolve_name(successor)
        if name == "__all__":  # for `from module import *`
            return [public for public in dir(self._target) if not public.startswith("_")]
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
        is_listed = name in MODULES and (not parent or name.startswith("talos_stacks."))
        if not (is_listed or isinstance(sys.modules.get(parent), _Alias)):
            return None
        try:
            return find_spec(_successor(name)) and ModuleSpec(name, self)  # type: ignore[arg-type]
        except ModuleNotFoundError:
            return None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _Alias(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ in MODULES:
            warn(module.__name__, MODULES[module.__name__])

    def get_code(self, name: str) -> CodeType:
        """Return the code that ``python -m NAME`` runs."""
        return compile(f"from {__name__} import run; run({name!r})", name, "exec")


def install() -> None:
    """Append the finder to ``sys.meta_path``."""
    sys.meta_path.append(_Finder())


def forward(name: str) -> None:
    """Replace the module that is being imported under an old name with an alias of its successor."""
    alias = _Alias(name)
    alias.__spec__ = sys.modules[name].__spec__  # `importlib.util.find_spec` fails on a module without one
    sys.modules[name] = alias
    if name != "components":  # a checkout still has that folder
        warn(name, MODULES[name])


def run(name: str) -> None:
    """Run the successor of a module as ``python -m`` does."""
    successor = _successor(name)
    command = COMMANDS.get(name, f"python -m {successor}")
    sys.stderr.write(f"warning: python -m {name} is deprecated; use {command}\n")
    runpy.run_module(successor, run_name="__main__", alter_sys=True)


def _successor(name: str) -> str:
    parent, _, child = name.rpartition(".")
    return MODULES.get(name) or f"{_successor(parent)}.{child}"
