"""The page of the public Python API, from the exports of its packages."""

import ast
import inspect
from collections.abc import Iterator
from importlib import import_module
from types import ModuleType
from typing import Any, cast

from talos_stacks.topology import inputs
from tools.docs.formatting import prose, table

PACKAGES = {
    "talos_stacks": ("talos_stacks", "talos_stacks.components.exports"),
    "talos_stacks.topology": ("talos_stacks.topology.exports",),
    "talos_stacks.topology.stackfile": ("talos_stacks.topology.stackfile",),
    "talos_stacks.machineconfig": ("talos_stacks.machineconfig",),
    "talos_stacks.machinery": ("talos_stacks.machinery.exports",),
    **{
        f"talos_stacks.{name}": (f"talos_stacks.{name}",)
        for name in ["findings", "clients.talos", "clients.kubernetes", "clients.scaleway", "migration.talos"]
    },
}
"""The public packages, and the modules that list their exports."""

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
    names = set[str]()
    for source in PACKAGES[package]:
        module = import_module(source)
        names.update(getattr(module, "__all__", None) or _declared(module), vars(module).get("_LAZY_MODULES", ()))
    return {name: getattr(import_module(package), name) for name in sorted(names) if not name.startswith("_")}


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
        elif isinstance(node, ast.ImportFrom):
            yield from (alias.name for alias in node.names if alias.name not in {*used, "*"})
            if node.names[0].name == "*":
                yield from _declared(import_module(str(node.module)))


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
