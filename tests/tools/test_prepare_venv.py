"""`make` recovers from each kind of failed setup, and keeps an environment that works."""

import os
import shutil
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
    "old": f"""[ "$1" = --version ] && exec echo Python 3.14.8
[ "$1" = -c ] && exec "{sys.executable}" -c "import sys; sys.version_info = (3, 14, 8); $2"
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
        ("without-ensurepip", "install the package python3.15-venv"),
        ("old", "needs Python 3.15 or newer, but ./old is Python 3.14.8"),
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


SETUPS = {
    "checkout": [ROOT / "tools/prepare-venv", ".venv"],
    "project": ["make", "--file", ROOT / "talos_stacks/project/template/Makefile", "setup"],
    "bundle": ["./install", ".venv"],
}


@pytest.fixture
def set_up(prepare, tmp_path):
    """Run a setup with these Pythons first on PATH. The bundle and the project have nothing to install."""
    (tmp_path / "install_packages.py").touch()
    for script in ("tools/release/install", "tools/find-python"):
        shutil.copy(ROOT / script, tmp_path)

    def run(setup, pythons):
        for name, kind in pythons.items():
            (tmp_path / name).symlink_to(kind)
        variables = {"PATH": f"{tmp_path}:{os.defpath}"}
        return subprocess.run(SETUPS[setup], cwd=tmp_path, env=variables, capture_output=True, text=True)

    return run


@pytest.mark.parametrize("setup", SETUPS)
def test_older_python_gets_one_sentence_before_anything_changes(setup, set_up, tmp_path):
    (tmp_path / ".venv").mkdir()
    result = set_up(setup, {"python3": "old", "python3.15": "old"})
    assert result.returncode and not result.stdout
    assert result.stderr.startswith("error: talos-stacks needs Python 3.15 or newer")
    assert list((tmp_path / ".venv").iterdir()) == []


@pytest.mark.parametrize("setup", SETUPS)
def test_python_3_15_is_found_behind_an_older_python3_and_replaces_that_of_the_environment(setup, set_up, tmp_path):
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/pyvenv.cfg").touch()
    (tmp_path / ".venv/bin/python").symlink_to(tmp_path / "old")
    set_up(setup, {"python3": "old", "python3.15": "complete"})
    assert (tmp_path / ".venv/bin/python").resolve() == Path(sys.executable).resolve()


def test_provider_and_program_reject_an_environment_with_an_older_python(prepare, tmp_path):
    shutil.copytree(ROOT / "provider", tmp_path / "provider")
    (tmp_path / ".venv/bin").mkdir(parents=True)
    pretend = "import sys; sys.version_info = (3, 14, 8)"
    (tmp_path / ".venv/bin/python").write_text(f'#!/bin/sh\nexec "{sys.executable}" -c "{pretend}\n$3"\n')
    (tmp_path / ".venv/bin/python").chmod(0o755)
    program = [sys.executable, "-c", f"{pretend}\n{(ROOT / '__main__.py').read_text()}"]
    for command in ([tmp_path / "provider/pulumi-resource-talos-lifecycle"], program):
        result = subprocess.run(command, capture_output=True, text=True, timeout=60)
        assert result.returncode == 1 and result.stderr.startswith("talos-stacks needs Python 3.15 or newer")
