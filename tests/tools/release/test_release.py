"""What a release consists of, made from a copy of the checkout, and installed where there is no way out."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from talos_stacks.cli.plugins import PACKAGES
from talos_stacks.pulumi_cli.tools import PULUMI
from tests.checkout import ROOT
from tools.release.bundle import fill

WHEELS = ROOT / "dist/wheels"
DISK = "/dev/disk/by-path/pci-0000:00:17.0-ata-1"
ANSWERS = {"controlplanes": "10.41.0.111", "network.vip": "10.41.0.5", "nodes.installDisk": DISK}
GIVEN = [f"--set={place}={value}" for place, value in ANSWERS.items()]
SEALED = ["unshare", "--user", "--map-root-user", "--net"]


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    """What is under version control, with the environment of the tests."""
    tracked = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    folder = tmp_path / "copy"
    for name in tracked.splitlines():
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    (folder / ".venv").symlink_to(sys.prefix)
    return folder


def test_a_release_has_a_wheel_a_bill_of_materials_and_signed_checksums(copy: Path, tmp_path: Path) -> None:
    changelog = (copy / "CHANGELOG.md").read_text()
    (copy / "CHANGELOG.md").write_text(changelog.replace("## Unreleased", "## 0.1.0 - 2027-01-01", 1) + "\n## 0.0.9\n")
    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    subprocess.run([copy / "tools/release/build", key], check=True, capture_output=True)
    made = copy / "dist/release"
    (made / "signers").write_text(f"release {key.with_suffix('.pub').read_text()}")
    check = "ssh-keygen -q -Y verify -f signers -I release -n talos-stacks -s SHA256SUMS.sig < SHA256SUMS"
    subprocess.run(["bash", "-c", f"set -e; sha256sum --quiet --check SHA256SUMS; {check}"], cwd=made, check=True)
    assert len((made / "SHA256SUMS").read_text().splitlines()) == 2
    parts = {each["name"]: each["version"] for each in json.loads((made / "sbom.cdx.json").read_text())["components"]}
    assert parts["pulumiverse-talos"] == "0.8.1" and len(parts) > 40
    notes = (made / "notes.md").read_text()
    assert "### Added" in notes and "## 0" not in notes


def test_a_version_that_the_changelog_does_not_have_is_no_release(copy: Path) -> None:
    ended = subprocess.run([copy / "tools/release/build"], capture_output=True, text=True)
    assert (ended.returncode, ended.stderr) == (1, "CHANGELOG.md has no part '## 0.1.0'\n")
    assert not (copy / "dist").exists()


def test_the_image_has_the_engine_that_is_built_elsewhere_and_every_plugin() -> None:
    text = (ROOT / "tools/release/Dockerfile").read_text()
    operator = (ROOT / "pipelines/operator.yaml").read_text()
    assert re.findall(r"pulumi/pulumi-python-\S+:(\S+)$", f"{text}\n{operator}", re.M) == [PULUMI.version] * 2
    assert dict(re.findall(r"&& plugin (\S+) (\S+)", text)) == PACKAGES


def test_no_layer_of_the_image_has_the_checkout_with_the_secrets_in_it() -> None:
    assert not re.findall(r"^(?:COPY|ADD)\b.*", (ROOT / "tools/release/Dockerfile").read_text(), re.M)


def build_wheel(folder: Path) -> Path:
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(build, cwd=ROOT, capture_output=True, check=True)
    return next(folder.glob("talos_stacks-*.whl"))


@pytest.mark.parametrize(
    "installer",
    [
        pytest.param(
            ["pipx", "install", f"--python={sys.executable}", f"--pip-args=--no-index --find-links={WHEELS}"],
            marks=pytest.mark.exhaustive,
        ),
        ["uv", "tool", "install", f"--python={sys.executable}", "--offline", "--no-index", f"--find-links={WHEELS}"],
    ],
    ids=lambda command: command[0],
)
def test_people_install_the_wheel_with_what_they_have(installer: list[str], tmp_path: Path) -> None:
    wheel, programs = build_wheel(tmp_path), tmp_path / ".local/bin"
    path = f"{programs}:{Path(sys.executable).parent}:/usr/bin:/bin"

    def run(*command: str) -> str:
        ended = subprocess.run(
            [*SEALED, *command],
            env={"HOME": str(tmp_path), "PATH": path, "LANG": "C.UTF-8"},
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        assert ended.returncode == 0, ended.stdout + ended.stderr
        return ended.stdout

    run(*installer, str(wheel))
    program = str(programs / "talos-stacks")
    assert "usage: talos-stacks" in run(program, "--help")
    run(program, "new", "mine", "--platform=bare-metal", *GIVEN)
    assert "nothing is wrong" in run(program, "check", "--project", "mine", "--without-secrets")


def test_without_a_way_out_it_installs_and_rehearses(tmp_path: Path) -> None:
    wheels = tmp_path / "wheels"
    shutil.copytree(WHEELS, wheels, ignore=shutil.ignore_patterns("talos_stacks*"))
    build_wheel(wheels)
    missing = list(fill(tmp_path / "bundle", wheels))
    assert not [line for line in missing if not line.startswith("plugin ")]
    script = f"""set -e
{tmp_path}/bundle/install {tmp_path}/program
export PATH={tmp_path}/program/bin:/usr/bin:/bin
talos-stacks new {tmp_path}/mine --platform bare-metal {shlex.join(GIVEN)} < /dev/null
cd {tmp_path}/mine
trap 'make lab-down' EXIT
make rehearse STACK=mine"""
    home = {"HOME": str(tmp_path), "XDG_CACHE_HOME": str(tmp_path / "cache"), "PULUMI_HOME": str(tmp_path / "pulumi")}
    sealed = [*SEALED, "bash", "-c", script]
    python = Path(sys.executable).resolve().parent
    variables = {**home, "PATH": f"{python}:/usr/bin:/bin", "LANG": "C.UTF-8"}
    ended = subprocess.run(sealed, env=variables, cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert ended.returncode == 0, ended.stdout[-3000:] + ended.stderr[-3000:]
    assert "The cluster of mine is up" in ended.stdout
    assert not os.path.lexists(tmp_path / "mine/.lab/mine")
