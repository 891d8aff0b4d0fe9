"""talos-stacks works outside the checkout, installed from its wheel and without the development packages."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from talos_stacks.machineconfig.built_in import built_in_patches
from tests.checkout import ROOT
from tests.cli.new_answers import arguments
from tests.e2e.support.installation import OFFLINE, install_wheel
from tests.projects import old_project

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The site-packages of an installation from the wheel."""
    return install_wheel(tmp_path_factory.mktemp("wheel"))


def run(packages: Path, *command: str, cwd: Path, **variables: str) -> str:
    clean = {name: value for name, value in os.environ.items() if name not in {"PYTHONPATH", "LAB_HOME", "MAKEFLAGS"}}
    path = os.pathsep.join([str(packages.parents[2] / "bin"), os.environ["PATH"]])
    result = subprocess.run(
        command, cwd=cwd, env={**clean, "PATH": path, **variables}, capture_output=True, text=True, timeout=600
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_installation_adds_one_top_level_package(wheel: Path, tmp_path: Path) -> None:
    added = {path.name for path in wheel.iterdir() if "dist-info" not in path.name}
    assert added == {"talos_stacks", "talos-stacks.pth", "others.pth"}
    subpackages = {path.parent.name for path in wheel.glob("talos_stacks/*/__init__.py")}
    assert subpackages == {path.parent.name for path in ROOT.glob("talos_stacks/*/__init__.py")} | {"components"}
    assert not (wheel / "talos_stacks/components.py").exists()
    code = "from importlib.util import find_spec; print([find_spec(name) for name in ('lab', 'engine', 'provider')])"
    assert run(wheel, "python", "-c", code, cwd=tmp_path) == "[None, None, None]\n"


def test_wheel_has_built_in_patches_and_no_example_patches(wheel: Path) -> None:
    folder = wheel / "talos_stacks/data/patches"
    assert {path.relative_to(folder).as_posix() for path in folder.rglob("*.yaml*")} == built_in_patches().keys()


def test_wheel_has_the_manual_without_the_pages_for_maintainers(wheel: Path, tmp_path: Path) -> None:
    assert not (wheel / "talos_stacks/data/docs/maintainers").exists()
    section = run(wheel, "talos-stacks", "manual", "docs/how-to/nodes.md#retire-a-node", cwd=tmp_path)
    assert section.startswith("## Retire a node")


def test_new_project_needs_no_patches_folder_and_its_clone_installs_the_same_wheel(wheel: Path, tmp_path: Path) -> None:
    run(wheel, "talos-stacks", "new", "first", *arguments("bare-metal"), "--ci=gitlab", cwd=tmp_path)
    project = tmp_path / "clone"
    shutil.copytree(tmp_path / "first", project, ignore=shutil.ignore_patterns(".venv", "patches"))
    # tests/tools/release installs the dependencies too.
    (requirement,) = re.findall(r"^talos-stacks\b.*$", (project / "requirements.txt").read_text(), re.M)
    assert run(wheel, "talos-stacks", "check", cwd=project).startswith("first: no findings")
    (project / "requirements.txt").write_text(requirement)
    run(wheel, "make", "setup", cwd=project, **OFFLINE)
    assert list(project.glob(".venv/lib/python*/site-packages/talos_stacks/cli"))


def test_update_moves_an_old_project_to_the_wheel(wheel: Path, tmp_path: Path) -> None:
    project = old_project(tmp_path / "old")
    assert "cluster.etcd.advertisedSubnets" in run(wheel, "talos-stacks", "update", "--yes", cwd=project)
    assert not list(project.glob("patches/**/*.yaml*"))
    shutil.copytree(ROOT / "patches/node", project / "patches/node")  # the GPU node needs its kernel modules
    check = run(wheel, ".venv/bin/talos-stacks", "check", "--without-secrets", cwd=project)
    assert check.startswith("homelab: no findings")


def test_pulumi_new_copies_an_empty_project(wheel: Path, tmp_path: Path) -> None:
    run(wheel, "talos-stacks", "new", "template", "--empty", cwd=tmp_path)
    template = tmp_path / "template"
    new = ("talos-stacks", "pulumi", "new", str(template), "--dir", "copy", "--generate-only", "--yes")
    run(wheel, *new, cwd=tmp_path, PULUMI_HOME=str(tmp_path / "home"), PULUMI_BACKEND_URL=f"file://{tmp_path}")
    files = {path.relative_to(template) for path in template.rglob("*") if path.is_file()}
    assert files == {path.relative_to(tmp_path / "copy") for path in (tmp_path / "copy").rglob("*") if path.is_file()}
    assert os.access(tmp_path / "copy/provider/pulumi-resource-talos-lifecycle", os.X_OK)
