"""Find programs as the user's shell and Pulumi do: without the folder that the language host adds to PATH."""

import os
import shutil
import sysconfig
from pathlib import Path


def scripts_folder() -> Path:
    """Return the folder with the commands of this virtual environment."""
    return Path(sysconfig.get_path("scripts"))


def is_on_users_path(program: str) -> bool:
    """Return whether a program is on PATH outside of this virtual environment."""
    scripts = scripts_folder().resolve()
    folders = [folder for folder in os.get_exec_path() if Path(folder).resolve() != scripts]
    return shutil.which(program, path=os.pathsep.join(folders)) is not None
