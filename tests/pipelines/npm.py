"""Programs that only npm's registry has, installed once into the user's cache folder."""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from talos_stacks.pulumi_cli.tools import ToolError, cache


def gitlab_ci_local() -> Path:
    """Return the folder with the last gitlab-ci-local that Node.js 20 runs, to come first on PATH; raises ToolError."""
    if shutil.which("rsync") is None:
        raise ToolError("rsync is not on PATH: install it, as gitlab-ci-local copies projects with it")
    return _installed("gitlab-ci-local")


def renovate_validator() -> Path:
    """Return Renovate's validator, which runs on Node.js 20 although Renovate asks for 24; raises ToolError."""
    return _installed("renovate") / "renovate-config-validator"


def or_skip(get: Callable[[], Path]) -> Path:
    """Return what one of these does; where it cannot, CI fails and other machines skip the test."""
    try:
        return get()
    except ToolError as error:
        if os.environ.get("CI"):
            raise
        pytest.skip(str(error))


def _installed(name: str) -> Path:
    """Return the folder with the programs of a package, as it is locked beside this file."""
    locked = Path(__file__).parent / name
    lock = hashlib.sha256((locked / "package-lock.json").read_bytes()).hexdigest()[:16]
    folder = cache() / f"{name}-{lock}"
    if not folder.exists():  # it is there only once it is whole
        with TemporaryDirectory(dir=cache()) as temporary:
            made = shutil.copytree(locked, Path(temporary, name))
            _npm(made, "ci", "--ignore-scripts", "--omit=optional", "--no-audit", "--no-fund")
            made.rename(folder)
    return folder / "node_modules/.bin"


def _npm(folder: Path, *arguments: str) -> None:
    try:
        ended = subprocess.run(["npm", *arguments], cwd=folder, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise ToolError("npm is not on PATH: install Node.js, which has it") from None
    if ended.returncode:
        raise ToolError(f"npm {' '.join(arguments)} failed in {folder}:\n{ended.stderr}")
