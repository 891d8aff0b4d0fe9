"""Install talos-stacks outside the checkout."""

import os
import site
import subprocess
import sys
import venv
from pathlib import Path

from tests.checkout import ROOT

OFFLINE = {"PIP_NO_INDEX": "yes", "PIP_NO_DEPS": "yes"}


def install(folder: Path, requirement: str) -> Path:
    """Install into a new environment that borrows the dependencies of the test's, and return its site-packages."""
    venv.create(folder / "venv", symlinks=True)
    (packages,) = (folder / "venv/lib").glob("python*/site-packages")
    # Python does not process the .pth files of a folder that is added like this, so the checkout stays invisible.
    (packages / "others.pth").write_text(site.getsitepackages()[0])
    pip = [folder / "venv/bin/python", "-m", "pip", "install", "--quiet", "--ignore-installed", "--no-build-isolation"]
    subprocess.run([*pip, requirement], cwd=folder, env=os.environ | OFFLINE, check=True)
    return packages


def install_wheel(folder: Path) -> Path:
    """Build the wheel, install it like ``install``, and return the site-packages."""
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(build, cwd=ROOT, capture_output=True, check=True)
    (file,) = folder.glob("*.whl")
    return install(folder, str(file))
