"""Forward the old modules and names in ``names``, such as ``topology`` and ``python -m lab``, to their successors."""

import runpy
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pkgutil import resolve_name
from types import CodeType, ModuleType
from typing import Any

from talos_stacks.deprecated.members import warn
from talos_stacks.deprecated.names import COMMANDS, MODULES, NAMES
from talos_stacks.deprecated.shims import SHIMS

_CHANGED = {
    name
    for name in (*MODULES, *(old.rpartition(".")[0] for old in MODULES | NAMES))
    if name.startswith("talos_stacks.")
}
"""The modules that moved, or that lost a name or a submodule."""


class _Alias(ModuleType):
    """Forward attribute access to the successor of a module."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        # An empty path leaves submodules to the finder. The real path would load them a second time.
        vars(self).update(__path__=[], _target=import_module(_successor(name)))

    def __getattr__(self, name: str) -> Any:
        if (path := f"{self.__name__}.{name}") in NAMES or path in MODULES or path in _CHANGED:
            return _resolve(path)
        if name == "__all__":  # for `from module import *`
            return [public for public in dir(self) if not public.startswith("_")]
        return getattr(self._target, name)

    def __setattr__(self, name: str, value: object) -> None:
        if name.startswith("__"):
            super().__setattr__(name, value)
        elif not isinstance(value, _Alias):  # the import system binds each submodule to its parent
            setattr(self._target, name, value)

    def __dir__(self) -> list[str]:
        return dir(self._target)


class _AliasFinder:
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
            _warn(module.__name__, MODULES[module.__name__])

    def get_code(self, name: str) -> CodeType:
        """Return the code that ``python -m NAME`` runs."""
        return compile(f"from {__name__} import run; run({name!r})", name, "exec")


class _ChangedFinder(_AliasFinder):
    """Find the changed modules of this package before Python does, to give them their old names as they load."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in _CHANGED and name not in SHIMS:
            return None
        spec = PathFinder.find_spec(name, path)
        if not (spec and spec.loader):  # a moved package can leave a folder behind, with only __pycache__ in it
            return ModuleSpec(name, self) if name in MODULES else None  # type: ignore[arg-type]
        execute = spec.loader.exec_module

        def exec_module(module: ModuleType) -> None:
            execute(module)
            _apply_shims(module)
            _add_old_names(sys.modules.get(name, module))

        vars(spec.loader)["exec_module"] = exec_module
        return spec


def install() -> None:
    """Add the finders to ``sys.meta_path``."""
    sys.meta_path[:] = [_ChangedFinder(), *sys.meta_path, _AliasFinder()]
    _add_old_names(sys.modules["talos_stacks"])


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


def _apply_shims(module: ModuleType) -> None:
    for path, decorate in SHIMS.get(module.__name__, {}).items():
        class_name, _, name = path.rpartition(".")
        owner = getattr(module, class_name) if class_name else module
        target = vars(owner)[name]
        if isinstance(target, classmethod):
            setattr(owner, name, classmethod(decorate(target.__func__)))
        else:
            setattr(owner, name, decorate(target))


def _add_old_names(module: ModuleType) -> None:
    lazy_export = vars(module).get("__getattr__")

    def get_old_name(name: str) -> Any:
        path = f"{module.__name__}.{name}"
        if path in NAMES or (path in MODULES and not _is_submodule(module, name)):
            return _resolve(path)
        # A package took the name of the module. `from package import submodule` probes the attribute first.
        if (successor := MODULES.get(module.__name__)) and not (name.startswith("__") or _is_submodule(module, name)):
            value = getattr(import_module(successor), name)
            warn(path, f"{successor}.{name}")
            return value
        if lazy_export:
            return lazy_export(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    vars(module)["__getattr__"] = get_old_name


def _is_submodule(package: ModuleType, name: str) -> bool:
    spec = PathFinder.find_spec(name, vars(package).get("__path__", []))
    return bool(spec and spec.loader)


def _resolve(path: str) -> Any:
    if path not in NAMES:
        return import_module(path)
    _warn(path, NAMES[path])
    return resolve_name(NAMES[path])


def _warn(name: str, successor: str) -> None:
    warn(name, "the public Python API" if ".deprecated." in successor else successor)


def _successor(name: str) -> str:
    parent, _, child = name.rpartition(".")
    return MODULES.get(name) or f"{_successor(parent)}.{child}"
