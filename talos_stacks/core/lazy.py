"""Lazy package exports, so that importing one submodule does not load the whole package."""

from collections.abc import Callable
from importlib import import_module
from importlib.util import find_spec
from typing import Any


def lazy_exports(package: str, source: str) -> Callable[[str], Any]:
    """Return a module-level ``__getattr__`` for ``package`` that imports the module ``source`` on first use."""

    def get_export(name: str) -> Any:
        # `from package import submodule` probes the attribute before it imports the submodule.
        if not name.startswith("_") and find_spec(f"{package}.{name}") is None:
            try:
                exports = import_module(source)
            except AttributeError as error:  # `from package import name` would discard it and its traceback.
                raise ImportError(f"cannot import {source}: {error}") from error
            if hasattr(exports, name):
                return getattr(exports, name)
        raise AttributeError(f"module {package!r} has no attribute {name!r}")

    return get_export
