"""Find released programs that tests and benchmarks run, but that nothing here builds."""

import os
import shutil

from talos_stacks.engine.tools import release_folders


def find_program(name: str) -> str | None:
    """Return the path of a program on PATH or among the releases that ``.ci/install`` fetches, or None."""
    return shutil.which(name) or shutil.which(name, path=os.pathsep.join(map(str, release_folders())))
