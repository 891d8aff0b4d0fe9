"""`make` recovers from each kind of failed setup, and keeps an environment that works."""

import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.checkout import ROOT

pytestmark = pytest.mark.slow

PIP = Path(sysconfig.get_path("purelib"), "pip")
CREATE_VENV = f'"{sys.executable}" "$@" --without-pip'
PYTHONS = {
    # A link to pip saves the seconds that ensurepip takes.
    "complete": f'[ "$2" = venv ] && {CREATE_VENV} && exec ln -s "{PIP}" "$3"/lib/*/site-packages',
    "without-ensurepip": f'[ "$2" = venv ] && {CREATE_VENV} && exit 1',
    "old": f"""[ "$1" = --version ] && exec echo Python 3.10.13
[ "$1" = -c ] && exec "{sys.executable}" -c "import sys; sys.version_info = (3, 10, 13); $2"
""",
}


@pytest.fixture
def prepare(tmp_path):
    for name, script in PYTHONS.items():
        (tmp_path / name).write_text(f'#!/bin/sh\n{script}\nexec "{sys.executable}" "$@"\n')
        (tmp_path / name).chmod(0o755)

    def run(python):
        command = [ROOT / "tools/prepare-venv", ".venv", f"./{python}"]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)

    return run


@pytest.fixture
def packages(prepare, tmp_path):
    assert prepare("complete").returncode == 0
    return next(tmp_path.glob(".venv/lib/*/site-packages"))


@pytest.mark.parametrize(
    ("python", "message"),
    [
        ("without-ensurepip", "install the package python3-venv"),
        ("old", "./old is Python 3.10.13, but Python 3.11 or newer is needed"),
        ("missing", "./missing is not installed"),
    ],
)
def test_unusable_python_is_reported_and_leaves_nothing(python, message, prepare, tmp_path):
    result = prepare(python)
    assert result.returncode == 1 and message in result.stderr
    assert not (tmp_path / ".venv").exists()


def test_environment_without_pip_is_recreated(prepare, packages):
    (packages / "pip").unlink()
    assert prepare("complete").returncode == 0
    assert (packages / "pip").exists()


@pytest.mark.parametrize("python", ["old", "missing"])
def test_environment_with_an_unusable_python_is_recreated(python, prepare, packages, tmp_path):
    link = tmp_path / ".venv/bin/python"
    link.unlink()
    link.symlink_to(tmp_path / python)
    assert prepare("complete").returncode == 0
    assert link.resolve() == Path(sys.executable).resolve()


def test_working_environment_loses_only_what_an_interrupted_pip_left(prepare, packages):
    for file in ("finished-1.dist-info/INSTALLER", "unfinished-1.dist-info/METADATA", "~pgraded/__init__.py"):
        (packages / file).parent.mkdir()
        (packages / file).touch()
    assert prepare("old").returncode == 0
    assert {path.name for path in packages.iterdir()} == {"finished-1.dist-info", "pip"}
