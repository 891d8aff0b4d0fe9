"""Load the whole product, and resolve its lazy imports."""

import warnings
from importlib import import_module
from types import LazyImportType

from tests.checkout import ROOT


def module_name(file):
    """Return the name under which a source file is imported."""
    name = ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
    return f"talos_stacks.{name}" if name.startswith("components") else name


def load_everything():
    """A lazy import keeps the first value that it sees, which must not be what a test has patched into its source."""
    files = sorted(file for package in ("talos_stacks", "components") for file in (ROOT / package).rglob("*.py"))
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # the SDKs warn of their own modules
        for file in files:
            if file.stem.isidentifier() and file.stem != "__main__":
                module = import_module(module_name(file))
                for name in [name for name, value in vars(module).items() if isinstance(value, LazyImportType)]:
                    getattr(module, name)
