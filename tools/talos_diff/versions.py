"""Read the versions of Talos's components, its compatibility ranges, and the constants that we repeat."""

from collections.abc import Iterator
from pathlib import PurePosixPath

from tools.talos_diff.go import read_values
from tools.talos_diff.report import Fact
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_CONSTANTS = "pkg/machinery/constants/constants.go"
_RANGES = "pkg/machinery/compatibility/talos*/*.go"
_COMPATIBILITY = "machinery/releases/compatibility.py"


def read_versions(tree: Tree, usage: Usage) -> Iterator[Fact]:
    """Yield the versions, and each path or annotation with the files of ours that repeat it."""
    for text in tree.files(_CONSTANTS).values():
        for name, expression in read_values(text).items():
            value = expression.strip('"')
            if name.endswith("Version"):
                yield Fact("components", name, value, [_COMPATIBILITY])
            elif "/" in value:
                yield Fact("constants", name, value, usage.files_with(value))
    for path, text in tree.files(_RANGES).items():
        for name, expression in read_values(text).items():
            if expression and "Version" in name:
                yield Fact(
                    "compatibility", f"{PurePosixPath(path).stem}.{name}", expression.strip('"'), [_COMPATIBILITY]
                )
