"""The modules that belong in ``pinned/python_modules.txt``."""

import re
import subprocess

from tests.checkout import ROOT
from tests.compatibility.pins import FOLDER
from tests.compatibility.releases import FORMAT_9

FULLY_PINNED = FORMAT_9
"""The last release that promised to keep all of its modules."""
REMOVED = {"talos_stacks.lifecycle.node.unchecked_systems", "talos_stacks.lifecycle.talos_upgrade.rollback_hint"}
"""The internal modules of that release whose feature no longer exists."""
_DOTTED_NAME = re.compile(r"\btalos_stacks(?:\.\w+)*")


def documented_modules():
    """Return the modules that the manual, its examples and the README name."""
    files = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "docs").rglob("*.py")]
    return {module for file in files for module in modules_in(file.read_text(encoding="utf-8"))}


def modules_in(text):
    """Yield the module of each dotted name in a text. A name may go on with a class or a function."""
    for name in _DOTTED_NAME.findall(text):
        parts = name.split(".")
        while not _is_module(parts):
            parts.pop()
        yield ".".join(parts)


def _is_module(parts):
    path = ROOT.joinpath(*parts[1:]) if parts[1:2] == ["components"] else ROOT.joinpath(*parts)
    return path.with_suffix(".py").is_file() or (path / "__init__.py").is_file()


def promised_modules():
    """Return the modules of ``FULLY_PINNED``, and those that it had pinned for the releases before it."""
    names = set(_git("show", f"{FULLY_PINNED}:{FOLDER.relative_to(ROOT)}/python_modules.txt"))
    for path in _git("ls-tree", "-r", "--name-only", FULLY_PINNED, "talos_stacks", "components"):
        if not re.fullmatch(r"[\w/]+\.py", path):
            continue
        name = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        names.add(name)
        if path.startswith("components/"):
            names.add(f"talos_stacks.{name}")  # its name in the wheel
    return names - REMOVED


def _git(*arguments):
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).splitlines()
