"""Create virtual environments like those of users."""

import venv
from importlib.metadata import distribution
from pathlib import Path

from packaging.requirements import Requirement

from tests.checkout import ROOT


def without_the_checkout(folder):
    """Create one with the packages of requirements.txt and no others, as `pulumi install` does in a checkout.

    It has neither talos-stacks nor its metadata or commands. The packages are links to those of the tests.
    """
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/python*/site-packages")
    for path in {path for name in _locked_packages() for path in _top_level_paths(name)}:
        (packages / path.name).symlink_to(path)
    return folder


def _locked_packages():
    lines = (ROOT / "requirements.txt").read_text().splitlines()
    requirements = [Requirement(line.removesuffix("\\")) for line in lines if line[:1].isalnum()]
    return [item.name for item in requirements if item.marker is None or item.marker.evaluate()]


def _top_level_paths(name):
    package = distribution(name)
    names = {file.parts[0] for file in package.files} - {"..", "__pycache__"}
    return [Path(package.locate_file(name)) for name in names]
