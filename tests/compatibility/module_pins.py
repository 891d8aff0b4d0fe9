"""Generate ``pinned/python_modules.txt`` from a released commit: ``python -m tests.compatibility.module_pins``.

A module that is added and moved between two releases is never pinned, so it needs no alias.
"""

import re
import subprocess

from tests.checkout import ROOT
from tests.compatibility.pins import FOLDER
from tests.compatibility.releases import RELEASES

RELEASED_COMMIT = RELEASES[-1]
FILE = FOLDER / "python_modules.txt"


def released_modules():
    """Return the modules of the newest release, and those that it had pinned for the releases before it."""
    names = set(_git("show", f"{RELEASED_COMMIT}:{FILE.relative_to(ROOT)}"))
    for path in _git("ls-tree", "-r", "--name-only", RELEASED_COMMIT, "talos_stacks", "components"):
        if not re.fullmatch(r"[\w/]+\.py", path):
            continue
        name = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        names.add(name)
        if path.startswith("components/"):
            names.add(f"talos_stacks.{name}")  # its name in the wheel
    return names


def _git(*arguments):
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).splitlines()


if __name__ == "__main__":
    FILE.write_text("".join(f"{name}\n" for name in sorted(released_modules())))
