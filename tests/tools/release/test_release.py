"""Build the release artifacts from a copy of the checkout, and install them without network access."""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from zipfile import ZipFile

import pytest

from talos_stacks.engine.tools import PULUMI, ToolError
from talos_stacks.engine.tools.plugins import PLUGIN_PACKAGES
from tests.checkout import ROOT
from tests.engine.mirror import running_mirror
from tools.release.bundle import populate
from tools.release.checksums import required_archives
from tools.release.images import FILES, pin_images, unpinned_images

pytestmark = pytest.mark.slow

WHEELS = ROOT / "dist/wheels"
DISK = "/dev/disk/by-path/pci-0000:00:17.0-ata-1"
ANSWERS = {"controlplanes": "10.41.0.111", "network.vip": "10.41.0.5", "nodes.installDisk": DISK}
SET_OPTIONS = [f"--set={key}={value}" for key, value in ANSWERS.items()]
MANIFESTS = (
    "/v2/library/python/manifests/3.15-trixie",
    f"/v2/pulumi/pulumi/manifests/{PULUMI.version}-nonroot",
    "/v2/library/python/manifests/3.15-trixie",
)
OFFLINE = ["unshare", "--user", "--map-root-user", "--net", "env", "TALOS_STACKS_DOWNLOADS=off"]


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    """A copy of the tracked files that uses the tests' virtual environment."""
    tracked = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    folder = tmp_path / "copy"
    for name in tracked.splitlines():
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    (folder / ".venv").symlink_to(sys.prefix)
    return folder


def add_made_up_pins(copy: Path) -> None:
    for folder, name in required_archives():
        with (copy / folder.relative_to(ROOT) / "SHA256SUMS").open("a") as pins:
            pins.write(f"{'0' * 64}  {name}\n")
    with running_mirror() as registry:
        registry.files = dict.fromkeys(MANIFESTS, b"{}")
        pin_images(copy, registry.url)


def test_release_requires_all_pins_and_the_published_key(copy: Path, tmp_path: Path) -> None:
    def errors() -> list[str]:
        result = subprocess.run([copy / "tools/release/build", key], capture_output=True, text=True)
        assert result.returncode == 1 and not (copy / "dist").exists()
        return result.stderr.splitlines()

    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    add_made_up_pins(copy)
    assert errors()[0].startswith("SECURITY.md does not name the signing key; add its fingerprint SHA256:")
    for folder in ("tools", "tools/pulumi"):
        (copy / "talos_stacks/engine" / folder / "SHA256SUMS").unlink()
    (copy / "pipelines/gitlab.yml").write_text("job:\n  image: python:3\n")
    heading, *missing = errors()
    assert "run `python -m tools.release.checksums`" in heading and len(missing) == 4 + 16 + 1
    assert missing[-1] == "  python:3 in pipelines/gitlab.yml"


def test_images_are_pinned_to_the_digest_of_their_manifest(tmp_path: Path) -> None:
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    with running_mirror() as registry:

        def manifest(request):
            challenge = f'Bearer realm="{registry.url}/token",service="hub"'
            if request.headers["Authorization"] == "Bearer anonymous":
                request.reply(200, request.path.encode())
            else:
                request.reply(401, headers=[("WWW-Authenticate", challenge)])

        with pytest.raises(ToolError, match="cannot read the digest of python:"):
            pin_images(tmp_path, registry.url)
        registry.files = {"/token?service=hub": b'{"token": "anonymous"}', **dict.fromkeys(MANIFESTS, manifest)}
        pin_images(tmp_path, registry.url)
        pin_images(tmp_path, registry.url)
    for name, path in zip(FILES, MANIFESTS, strict=True):
        digests = re.findall(r"@sha256:(\S+)", (tmp_path / name).read_text())
        assert digests == [hashlib.sha256(path.encode()).hexdigest()]
    assert list(unpinned_images(tmp_path)) == []


@pytest.mark.needs("wheels")
def test_release_has_wheel_sbom_and_signed_checksums(copy: Path, tmp_path: Path) -> None:
    changelog = (copy / "CHANGELOG.md").read_text()
    (copy / "CHANGELOG.md").write_text(changelog + "\n## 0.0.9\n")
    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    add_made_up_pins(copy)
    public_key = subprocess.check_output(["ssh-keygen", "-l", "-f", key], text=True)
    with (copy / "SECURITY.md").open("a") as policy:
        policy.write(public_key)
    subprocess.run([copy / "tools/release/build", key], check=True, capture_output=True)
    release = copy / "dist/release"
    (command,) = re.findall(r"```console\n(.*?)```", (ROOT / "SECURITY.md").read_text(), re.S)
    assert subprocess.check_output(["bash", "-ec", command], cwd=release, text=True).split()[1] == public_key.split()[1]
    with ZipFile(next(release.glob("*.whl"))) as wheel:
        assert {"talos_stacks/engine/tools/SHA256SUMS", "talos_stacks/data/requirements-build.txt"} <= {
            *wheel.namelist()
        }
    (commands,) = re.findall(r"```console\n(ssh-keygen .*?)```", (ROOT / "docs/how-to/install.md").read_text(), re.S)
    subprocess.run(["bash", "-ec", commands], cwd=release, check=True)
    assert len((release / "SHA256SUMS").read_text().splitlines()) == 3
    assert "pulumiverse-talos==0.8.1" in (release / "constraints.txt").read_text().splitlines()
    versions = {
        component["name"]: component["version"]
        for component in json.loads((release / "sbom.cdx.json").read_text())["components"]
    }
    assert versions["pulumiverse-talos"] == "0.8.1" and len(versions) > 40
    notes = (release / "notes.md").read_text()
    assert "### Upgrade to" in notes and "## 0" not in notes


def test_release_requires_changelog_section(copy: Path) -> None:
    (copy / "CHANGELOG.md").write_text("# Changelog\n\n## Unreleased\n")
    version = tomllib.loads((copy / "pyproject.toml").read_text())["project"]["version"]
    result = subprocess.run([copy / "tools/release/build"], capture_output=True, text=True)
    assert (result.returncode, result.stderr) == (1, f"CHANGELOG.md has no section '## {version}'\n")
    assert not (copy / "dist").exists()


def test_image_has_pinned_pulumi_version_and_all_plugins() -> None:
    text = (ROOT / "tools/release/Dockerfile").read_text()
    operator = (ROOT / "pipelines/operator.yaml").read_text()
    assert re.findall(r"pulumi/pulumi[^\s:]*:([\d.]+)\S*$", operator, re.M) == [PULUMI.version]
    assert "pulumi/pulumi" not in text and "talos-stacks pulumi version" in text  # which downloads the pinned one
    assert dict(re.findall(r"&& plugin (\S+) (\S+)", text)) == PLUGIN_PACKAGES


def test_image_and_operator_run_as_users_with_an_account() -> None:
    """Pulumi looks up the user for state locks and for its home folder."""
    text = (ROOT / "tools/release/Dockerfile").read_text()
    (user_id,) = re.findall(r"^USER (\d+)", text, re.M)
    (name,) = re.findall(rf"useradd --uid {user_id} .*--create-home (\S+)", text)
    assert f"ENV USER={name} HOME=/home/{name} " in text, "for `docker run --user`"
    assert re.search(
        r"image: &image pulumi/pulumi:\S+-nonroot(@\S+)?$", (ROOT / "pipelines/operator.yaml").read_text(), re.M
    )


def test_image_does_not_copy_checkout_into_layer() -> None:
    assert not re.findall(r"^(?:COPY|ADD)\b.*", (ROOT / "tools/release/Dockerfile").read_text(), re.M)


def build_wheel(folder: Path) -> Path:
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(build, cwd=ROOT, capture_output=True, check=True)
    return next(folder.glob("talos_stacks-*.whl"))


@pytest.mark.needs("wheels")
def test_wheel_installs_with_uv(tmp_path: Path) -> None:
    wheel, programs = build_wheel(tmp_path), tmp_path / ".local/bin"
    path = f"{programs}:{Path(sys.executable).parent}:/usr/bin:/bin"

    def run(*command: str) -> str:
        result = subprocess.run(
            [*OFFLINE, *command],
            env={"HOME": str(tmp_path), "PATH": path, "LANG": "C.UTF-8"},
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    offline = ("--offline", "--no-index", f"--find-links={WHEELS}")
    run("uv", "tool", "install", f"--python={sys.executable}", *offline, str(wheel))
    program = str(programs / "talos-stacks")
    assert "Usage: talos-stacks" in run(program, "--help")
    run(program, "new", "mine", "--platform=bare-metal", *SET_OPTIONS)
    assert "no findings" in run(program, "check", "--project", "mine", "--without-secrets")


@pytest.mark.search
def test_bundle_installs_and_previews_in_a_lab_offline(tmp_path: Path) -> None:
    wheels = tmp_path / "wheels"
    shutil.copytree(WHEELS, wheels, ignore=shutil.ignore_patterns("talos_stacks*"))
    build_wheel(wheels)
    missing = list(populate(tmp_path / "bundle", wheels))
    assert not [line for line in missing if not line.startswith("plugin ")]
    script = f"""set -e
{tmp_path}/bundle/install {tmp_path}/program
export PATH={tmp_path}/program/bin:/usr/bin:/bin
talos-stacks new {tmp_path}/mine --platform bare-metal {shlex.join(SET_OPTIONS)} < /dev/null
cd {tmp_path}/mine
trap 'talos-stacks lab down --all' EXIT
talos-stacks lab run --stack mine -- pulumi preview"""
    home = {"HOME": str(tmp_path), "XDG_CACHE_HOME": str(tmp_path / "cache"), "PULUMI_HOME": str(tmp_path / "pulumi")}
    command = [*OFFLINE, "bash", "-c", script]
    python = Path(sys.executable).resolve().parent
    variables = {**home, "PATH": f"{python}:/usr/bin:/bin", "LANG": "C.UTF-8"}
    result = subprocess.run(command, env=variables, cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stdout[-3000:] + result.stderr[-3000:]
    assert "to create" in result.stdout
    assert not os.path.lexists(tmp_path / "mine/.lab/mine")
