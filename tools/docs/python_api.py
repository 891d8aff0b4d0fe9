"""The page of the public Python API, from the exports of its packages."""

import ast
import inspect
from collections.abc import Iterator
from importlib import import_module
from types import ModuleType
from typing import Any, cast

from talos_stacks.topology import inputs
from tools.docs.formatting import prose, table

_SUBPACKAGES = (
    "topology",
    "topology.stackfile",
    "machineconfig",
    "machinery",
    "findings",
    "clients.talos",
    "clients.kubernetes",
    "clients.scaleway",
    "migration.talos",
)
PACKAGES = ("talos_stacks", *(f"talos_stacks.{name}" for name in _SUBPACKAGES))
"""The public packages."""

_INTRODUCTION = """# Python API

The names on this page are public. If a release changes one, the [changelog](changelog.md) gives the upgrade step.
Import each from the package in its heading. **Everything else is internal**, including the submodules of these
packages, and can change in any release. To get started, see
[Use talos-stacks as a library](../how-to/library.md)."""
_TOPOLOGY_ARGUMENTS = """`TopologyArgs` describes a cluster in Python. Each mapping of the [stack file](stack-file.md)
has a class whose name ends in `Args`, and whose arguments are the mapping's keys in snake_case. An argument's type
annotation names the class that it takes:"""


def exports(package: str) -> dict[str, object]:
    """Return the public names of a package, without the modules and foreign names that it imports for itself."""
    module = import_module(package)
    names = getattr(module, "__all__", None) or _declared(module)
    return {name: getattr(module, name) for name in sorted(names) if not name.startswith("_")}


def _declared(module: ModuleType) -> Iterator[str]:
    """Yield what a module defines or imports without using it."""
    tree = ast.parse(inspect.getsource(module))
    used = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}
    for node in tree.body:
        if isinstance(node, ast.ClassDef | ast.FunctionDef):
            yield node.name
        elif isinstance(node, ast.Assign):
            yield ast.unparse(node.targets[0])
        elif isinstance(node, ast.AnnAssign):
            yield ast.unparse(node.target)
        elif isinstance(node, ast.TypeAlias):
            yield node.name.id
        elif isinstance(node, ast.ImportFrom):
            yield from {alias.asname or alias.name for alias in node.names} - used


def blocks() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield _INTRODUCTION
    for package in PACKAGES:
        yield f"## {package}"
        yield _summary(import_module(package))
        values = {name: inspect.unwrap(cast(Any, value)) for name, value in exports(package).items()}
        arguments = {name for name in values if getattr(values[name], "__module__", "") == inputs.__name__}
        described = {name for name, value in values.items() if inspect.isfunction(value) or inspect.isclass(value)}
        yield table(["Name", "Description"], (_row(name, values[name]) for name in sorted(described - arguments)))
        if others := values.keys() - described:
            yield f"Constants and type aliases: {_name_list(others)}."
        if arguments:
            yield f"{_TOPOLOGY_ARGUMENTS} {_name_list(arguments)}."


def _name_list(names: set[str]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(names))


def _row(name: str, value: object) -> tuple[str, str]:
    if inspect.isfunction(value):
        signature = inspect.signature(value)
        names = (
            parameter.replace(
                annotation=parameter.empty, default=parameter.empty if parameter.default is parameter.empty else ...
            )
            for parameter in signature.parameters.values()
        )
        name += str(inspect.Signature(list(names))).replace("Ellipsis", "...")
    return f"`{name}`", _summary(value)


def _summary(value: object) -> str:
    return prose((value.__doc__ or "").partition("\n\n")[0])
