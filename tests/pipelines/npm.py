"""Tools from the npm registry, installed once into the user's cache folder."""

import hashlib
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from talos_stacks.engine.tools import ToolError, cache_folder
from tests.ci import IS_CI

_HERE = Path(__file__).parent


def gitlab_ci_local() -> Path:
    """Return the folder for PATH with gitlab-ci-local. Raises ToolError."""
    if shutil.which("rsync") is None:
        raise ToolError("rsync is not on PATH; install it, because gitlab-ci-local copies projects with it")
    return install_locked(_HERE / "gitlab-ci-local")


def renovate_validator() -> Path:
    """Return Renovate's validator, which runs on Node.js 26 although Renovate declares 24. Raises ToolError."""
    return install_locked(_HERE / "renovate") / "renovate-config-validator"


def or_skip(get: Callable[[], Path]) -> Path:
    """Return a tool's path. If it cannot be installed, CI fails and other machines skip the test."""
    try:
        return get()
    except ToolError as error:
        if IS_CI:
            raise
        pytest.skip(str(error))


def install_locked(locked: Path) -> Path:
    """Install the packages of the lock file in a folder, and return their bin folder. Raises ToolError."""
    name = locked.name
    lock = hashlib.sha256((locked / "package-lock.json").read_bytes()).hexdigest()[:16]
    folder = cache_folder() / f"{name}-{lock}"
    if not folder.exists():  # the folder appears only when the installation is complete
        with TemporaryDirectory(dir=cache_folder()) as temporary:
            staging = shutil.copytree(locked, Path(temporary, name))
            _npm(staging, "ci", "--ignore-scripts", "--omit=optional", "--no-audit", "--no-fund")
            staging.rename(folder)
    return folder / "node_modules/.bin"


def _npm(folder: Path, *arguments: str) -> None:
    try:
        result = subprocess.run(["npm", *arguments], cwd=folder, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise ToolError("npm is not on PATH; install Node.js 26 or newer") from None
    if result.returncode:
        raise ToolError(f"npm {' '.join(arguments)} failed in {folder}:\n{result.stderr}")
