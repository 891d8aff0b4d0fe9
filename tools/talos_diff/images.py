"""Read the parts of an image, from the repositories siderolabs/extensions and siderolabs/overlays."""

import re
from collections.abc import Iterator

from talos_stacks.topology.images import EXTENSIONS
from tools.talos_diff.report import Fact, format_line
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_TABLES = ("topology/images.py", "simulator/image_factory/")
_CHECKS = "machineconfig/checks/boot_image.py"
_TARGETS = re.compile(r"^(?:NONFREE_)?TARGETS \+?= (.*)", re.MULTILINE)
_DEPENDS = re.compile(r"^depends:\n((?:[ -].*\n)*)", re.MULTILINE)
_AWAITED = re.compile(r"- (configuration: true|path: \S+)")
_OVERLAY = re.compile(r"name: (\S+)\s+image: \S+/([\w-]+):")


def read_extensions(tree: Tree, _: Usage) -> Iterator[Fact]:
    """Yield the name of each extension, and the config or the files that its services wait for."""
    for name in _list_extensions(tree):
        yield Fact("extensions", name, "", _TABLES)
    for path, text in tree.files("*/*/*.yaml").items():
        for dependencies in _DEPENDS.findall(text):
            for awaited in _AWAITED.findall(dependencies):
                yield Fact("what services wait for", f"{path.split('/')[1]} ({awaited})", "", [_CHECKS])


def report_unknown_extensions(tree: Tree) -> Iterator[str]:
    """Yield a line for the extensions that our table lacks, which includes those missed in an earlier release."""
    if unknown := [name for name in _list_extensions(tree) if f"siderolabs/{name}" not in EXTENSIONS]:
        yield format_line(f"! not in our table: {', '.join(unknown)}", _TABLES)


def _list_extensions(tree: Tree) -> list[str]:
    lines = (line for text in tree.files("Makefile").values() for line in _TARGETS.findall(text))
    return [name for line in lines for name in line.split()]


def read_overlays(tree: Tree, _: Usage) -> Iterator[Fact]:
    """Yield the image of each board."""
    for text in tree.files("internal/overlays/overlays.yaml").values():
        for board, image in _OVERLAY.findall(text):
            yield Fact("boards", board, image, _TABLES)
