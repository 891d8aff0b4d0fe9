"""Install talos-stacks outside the checkout."""

import os
import shutil
import site
import subprocess
import sys
import venv
from pathlib import Path

from tests.checkout import ROOT
from tests.engine.environments import without_the_checkout

OFFLINE = {"PIP_NO_INDEX": "yes", "PIP_NO_DEPS": "yes"}


def install_wheel(folder: Path) -> Path:
    """Install the wheel into a new environment that has only its dependencies, and return the site-packages."""
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(build, cwd=ROOT, capture_output=True, check=True)
    (wheel,) = folder.glob("*.whl")
    venv.create(folder / "venv", symlinks=True)
    (packages,) = (folder / "venv/lib").glob("python*/site-packages")
    (dependencies,) = without_the_checkout(folder / "dependencies").glob("lib/python*/site-packages")
    (packages / "others.pth").write_text(str(dependencies))
    build_tools = {"PYTHONPATH": site.getsitepackages()[0]}
    pip = [folder / "venv/bin/python", "-m", "pip", "install", "--quiet", "--ignore-installed", "--no-build-isolation"]
    subprocess.run([*pip, "--no-compile", wheel], cwd=folder, env=os.environ | OFFLINE | build_tools, check=True)
    return packages


def copy_repository(folder):
    """Copy what a commit of the working tree would have, except the tests."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(command, cwd=ROOT, text=True).split("\0"):
        if (ROOT / name).is_file() and not name.startswith("tests/"):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
