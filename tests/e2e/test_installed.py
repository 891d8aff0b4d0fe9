"""The wheel, as people install it: one name among the packages, and projects of their own, rehearsed from there."""

import os
import re
import site
import subprocess
import sys
import venv
from pathlib import Path

import pytest

from tests.e2e.support.rehearsal import CHECKOUT

DISK = "/dev/disk/by-path/pci-0000:00:17.0-ata-1"
ANSWERS = {"controlplanes": "10.40.0.111", "workers": "10.40.0.121", "network.vip": "10.40.0.5"}
MACHINES = [f"--set={place}={value}" for place, value in {**ANSWERS, "nodes.installDisk": DISK}.items()]


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Where the wheel is, in an environment that takes all else from the one that the tests run in."""
    folder = tmp_path_factory.mktemp("installed")
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(build, cwd=CHECKOUT, capture_output=True, check=True)
    (wheel,) = folder.glob("*.whl")
    venv.create(folder / "venv", symlinks=True)
    pip = [sys.executable, "-m", "pip", "--python", str(folder / "venv/bin/python"), "install", "--quiet"]
    subprocess.run([*pip, "--no-deps", "--no-index", str(wheel)], check=True)
    (found,) = (folder / "venv/lib").glob("python*/site-packages")
    # Packages are found there, and the checkout is not: only a folder of the environment's own may point elsewhere.
    (found / "others.pth").write_text(site.getsitepackages()[0])
    return found


def run(packages: Path, *command: str, cwd: Path, **variables: str) -> str:
    clean = {name: value for name, value in os.environ.items() if name not in {"PYTHONPATH", "LAB_HOME", "MAKEFLAGS"}}
    path = os.pathsep.join([str(packages.parents[2] / "bin"), os.environ["PATH"]])
    ended = subprocess.run(
        command, cwd=cwd, env={**clean, "PATH": path, **variables}, capture_output=True, text=True, timeout=300
    )
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


def test_an_installation_adds_one_name_with_every_room_below_it(packages: Path, tmp_path: Path) -> None:
    added = {path.name for path in packages.iterdir() if "dist-info" not in path.name}
    assert added == {"talos_stacks", "others.pth"}
    packages_in_wheel = {path.parent.name for path in packages.glob("talos_stacks/*/__init__.py")}
    assert packages_in_wheel == {path.parent.name for path in CHECKOUT.glob("talos_stacks/*/__init__.py")} | {
        "components"
    }
    assert not (packages / "talos_stacks/components.py").exists()
    asked = "from importlib.util import find_spec; print([find_spec(name) for name in ('lab', 'engine', 'provider')])"
    assert run(packages, "python", "-c", asked, cwd=tmp_path) == "[None, None, None]\n"


@pytest.mark.exhaustive
def test_a_newcomer_rehearses_a_cluster_with_two_commands(packages: Path, tmp_path: Path) -> None:
    run(packages, "talos-stacks", "new", "first", "--platform=bare-metal", *MACHINES, cwd=tmp_path)
    project = tmp_path / "first"
    try:
        assert "The cluster of first is up" in run(packages, "make", "rehearse", "STACK=first", cwd=project)
        inside = ("talos-stacks-lab", "run", "first", "--", "talos-stacks", "doctor", "--stack", "first")
        said = run(packages, *inside, cwd=project)
        assert "✓ machines" in said and "all 2 answer" in said and "✓ stack" in said
    finally:
        run(packages, "make", "lab-down", cwd=project)
    assert not (project / ".lab/first").exists()


def test_a_fresh_clone_installs_the_program_that_the_project_was_made_with(packages: Path, tmp_path: Path) -> None:
    run(packages, "talos-stacks", "new", "template", "--empty", cwd=tmp_path)
    project = tmp_path / "template"
    # All that the program needs is installed by tests/tools/release.
    (program,) = re.findall(r"^talos-stacks\b.*$", (project / "requirements.txt").read_text(), re.M)
    (project / "requirements.txt").write_text(program)
    run(packages, "make", "setup", cwd=project, PIP_NO_INDEX="yes", PIP_NO_DEPS="yes")
    assert list(project.glob(".venv/lib/python*/site-packages/talos_stacks/cli"))


def test_pulumi_makes_projects_from_one_that_is_empty(packages: Path, tmp_path: Path) -> None:
    run(packages, "talos-stacks", "new", "template", "--empty", cwd=tmp_path)
    template = tmp_path / "template"
    begin = ("talos-stacks-pulumi", "new", str(template), "--dir", "made", "--generate-only", "--yes")
    run(packages, *begin, cwd=tmp_path, PULUMI_HOME=str(tmp_path / "home"), PULUMI_BACKEND_URL=f"file://{tmp_path}")
    files = {path.relative_to(template) for path in template.rglob("*") if path.is_file()}
    assert files == {path.relative_to(tmp_path / "made") for path in (tmp_path / "made").rglob("*") if path.is_file()}
    assert os.access(tmp_path / "made/provider/pulumi-resource-talos-lifecycle", os.X_OK)
