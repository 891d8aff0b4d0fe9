"""A project installs verified wheels without secrets, and `update` brings that to older projects."""

import hashlib
import importlib.metadata
import json
import re
import subprocess
import sys
import venv
from types import SimpleNamespace
from zipfile import ZipFile

import pytest

from talos_stacks.cli.commands.new import requirements
from talos_stacks.cli.commands.new.files import project_files, write_project
from talos_stacks.cli.commands.new.requirements import entries_in, pins_in, release_pins
from talos_stacks.cli.commands.update import missing_fixes
from talos_stacks.cli.commands.update.requirements import merge_requirements
from talos_stacks.project.install_packages import HASHES, REQUIREMENTS, install
from talos_stacks.project.lock import ProjectLock
from tests.checkout import ROOT
from tests.compatibility.releases import FORMAT_6, unpack
from tests.projects import old_project, write_files

INSTALLED = importlib.metadata.distribution("talos-stacks")
URL = f"https://git.example.net/talos_stacks-{INSTALLED.version}-py3-none-any.whl"
WHEEL = {"url": URL, "archive_info": {"hashes": {"sha256": "12ab"}}}
GIT = {"url": "https://git.example.net/talos-stacks.git", "vcs_info": {"vcs": "git", "commit_id": "34cd"}}
SECTION = "security fixes that the update cannot make for you:"


@pytest.fixture
def installed_from(monkeypatch):
    def pretend(origin):
        recorded = {"direct_url.json": origin and json.dumps(origin)}
        ours = SimpleNamespace(version=INSTALLED.version, requires=INSTALLED.requires, read_text=recorded.get)
        monkeypatch.setattr("importlib.metadata.distribution", lambda _: ours)

    return pretend


def hashed_pins(text):
    return pins_in("".join(entry for entry in entries_in(text) if "--hash=sha256:" in entry))


@pytest.mark.parametrize(
    ("origin", "hashed_file", "is_warned"),
    [
        (WHEEL, REQUIREMENTS, False),
        ({"url": URL, "archive_info": {}}, HASHES, True),
        ({**WHEEL, "url": "https://git.example.net/v1.tar.gz"}, HASHES, True),
        (GIT, HASHES, False),
        ({"url": "file:///src/talos-stacks", "dir_info": {"editable": True}}, HASHES, False),
        (None, HASHES, True),
    ],
    ids=["wheel", "wheel without hash", "source archive", "git", "editable", "index or find-links"],
)
def test_every_source_gets_hashes_and_no_index_is_asked_for_our_name(
    origin, hashed_file, is_warned, installed_from, tmp_path, capsys
):
    installed_from(origin)
    write_project(tmp_path)
    text, hashed = (tmp_path / REQUIREMENTS).read_text(), hashed_pins((tmp_path / hashed_file).read_text())
    assert re.findall(r"^talos-stacks\W+", text, re.M) == ["talos-stacks @ "] and "\n--only-binary :all:\n" in text
    assert {*release_pins()} <= {*hashed} and len(hashed) > 50
    has_two_files = hashed_file == HASHES
    assert (tmp_path / HASHES).exists() == any(pin.startswith("hatchling==") for pin in hashed) == has_two_files
    assert ("--hash" not in text) == has_two_files
    assert ("does not name a wheel of talos-stacks with its hash" in capsys.readouterr().err) == is_warned


def test_local_wheel_gets_the_hash_that_uv_does_not_record(installed_from, tmp_path):
    (wheel := tmp_path / "a b.whl").write_bytes(b"wheel")
    installed_from({"url": wheel.as_uri(), "archive_info": {}})
    assert requirements.release_lines()[1].endswith(f".whl#sha256={hashlib.sha256(b'wheel').hexdigest()}")


def test_build_backend_is_locked_like_the_development_environment():
    build, development = (entries_in((ROOT / f"requirements-{name}.txt").read_text()) for name in ("build", "dev"))
    assert {*build} <= {*development}, "run `make lock`"


def test_own_requirements_keep_their_hashes_or_move_the_others_to_the_second_file(installed_from):
    installed_from(WHEEL)
    own = "--index-url https://example.net/simple\nmine==1 \\\n    --hash=sha256:56ef\n"
    files, _ = merge_requirements(own, None)
    assert [*files] == [REQUIREMENTS] and files[REQUIREMENTS].endswith(own)
    assert merge_requirements(files[REQUIREMENTS], None)[0] == files
    files, _ = merge_requirements(files[REQUIREMENTS] + "sushy\n", None)
    assert "--hash" not in files[REQUIREMENTS] and "\n--index-url https://example.net/simple\n" in files[HASHES]
    reported = [finding.location.line for finding in requirements.unverified_entries(files[REQUIREMENTS])]
    assert [files[REQUIREMENTS].splitlines()[line - 1] for line in reported] == ["mine==1", "sushy"]


@pytest.mark.parametrize("origin", [None, {"url": URL, "archive_info": {}}])
def test_url_and_hash_that_the_user_entered_are_kept(origin, installed_from):
    installed_from(origin)
    line, lock = f"talos-stacks @ {URL}#sha256=12ab\n", ProjectLock(INSTALLED.version)
    files, _ = merge_requirements(f"{requirements.UNKNOWN_NOTE}\n{line}", lock)
    assert [*files] == [REQUIREMENTS] and files[REQUIREMENTS].startswith(line)
    files, _ = merge_requirements(f"talos-stacks=={INSTALLED.version}\n# Latest release: 1 on PyPI\n", lock)
    assert not re.search("talos-stacks==|PyPI", files[REQUIREMENTS])


def test_real_pip_rejects_a_wrong_or_missing_hash_and_a_source_archive(tmp_path, monkeypatch, capfd):
    wheel = tmp_path / "mine-1-py3-none-any.whl"
    with ZipFile(wheel, "w") as content:
        content.writestr("mine-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: mine\nVersion: 1\n")
        content.writestr("mine-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        content.writestr("mine-1.dist-info/RECORD", "")
    (tmp_path / "source-1.tar.gz").touch()
    venv.create(tmp_path / "venv", symlinks=True)
    for name, value in {"NO_INDEX": "yes", "FIND_LINKS": tmp_path, "PYTHON": tmp_path / "venv"}.items():
        monkeypatch.setenv(f"PIP_{name}", str(value))

    def attempt(line):
        (tmp_path / REQUIREMENTS).write_text(line)
        return install(sys.executable, tmp_path / REQUIREMENTS, None, tmp_path), capfd.readouterr().err

    for line, error in {
        f"mine==1 --hash=sha256:{'0' * 64}": "DO NOT MATCH THE HASHES",
        "mine==1": "Hashes are required",
        f"source==1 --hash=sha256:{hashlib.sha256().hexdigest()}": "No matching distribution",
    }.items():
        code, errors = attempt(line)
        assert code == 1 and error in errors
    assert attempt(f"mine==1 --hash=sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}")[0] == 0
    assert list(tmp_path.glob("venv/lib/*/site-packages/mine-1.dist-info"))


def test_pip_gets_no_secret_variable(tmp_path, monkeypatch):
    secrets = {"PULUMI_CONFIG_PASSPHRASE", "AWS_SECRET_ACCESS_KEY", "GITLAB_TOKEN", "GITHUB_TOKEN", "CI_JOB_TOKEN"}
    needed = {"https_proxy", "PIP_INDEX_URL", "INDEX_TOKEN"}
    for name in secrets | needed:
        monkeypatch.setenv(name, "value")
    (tmp_path / REQUIREMENTS).write_text("--index-url https://me:${INDEX_TOKEN}@example.net\n")
    calls = []

    def run(command, env, **_):
        calls.append(command)
        assert needed <= env.keys() and not secrets & env.keys()
        return subprocess.CompletedProcess(command, 0)

    monkeypatch.setattr(subprocess, "run", run)
    assert install(sys.executable, tmp_path / REQUIREMENTS, tmp_path / HASHES, tmp_path) == 0
    assert "--require-hashes" in calls[0] and "--no-build-isolation" in calls[1]


@pytest.fixture(params=["without lock file", "0.7.0"])
def released(request, tmp_path):
    return unpack(FORMAT_6, tmp_path) / "new" if request.param == "0.7.0" else old_project(tmp_path / "old")


def test_update_gives_a_released_project_the_pipelines_and_the_hashes(released, installed_from, run):
    for origin in (GIT, WHEEL):
        installed_from(origin)
        code, out, _ = run("update", "--project", str(released), "--yes")
        assert code == 0 and SECTION not in out and "--hash=" not in out
        for name, content in project_files().items():
            if name.startswith(("pipelines/", "requirements", "Makefile", "install_packages.py")):
                assert (released / name).read_bytes() == content, name
    assert not (released / HASHES).exists()


def test_edited_and_copied_files_are_reported_until_they_have_the_fixes(released, run, tmp_path, monkeypatch):
    shipped = {name: content for name, content in project_files().items() if name.startswith("pipelines/")}
    shipped["pipelines/gitlab.yml"] = b"job:\n  image: python:3@sha256:12ab\n"
    monkeypatch.setattr(missing_fixes, "DATA", write_files(tmp_path / "release", shipped))
    edited = ["Makefile", "pipelines/github/drift.yml", "pipelines/gitlab.yml", "pipelines/operator.yaml"]
    edited.append("pipelines/run")
    write_files(released, {name: (released / name).read_bytes() + b"# ours\n" for name in edited})
    copy = ".github/workflows/renamed.yml"
    write_files(released, {copy: (released / "pipelines/github/preview.yml").read_bytes()})
    out = run("update", "--project", str(released), "--yes")[1]
    assert "update/pipelines/github/drift.yml. Until then, it lacks any security fix of this release" in out
    for report in (out, run("update", "--project", str(released))[1]):
        assert {*re.findall(r"^  (\S+): ", report.partition(SECTION)[2], re.M)} == {*edited, copy}
    merged = project_files() | shipped
    write_files(released, {name: merged[name] + b"# ours\n" for name in edited})
    write_files(released, {copy: merged["pipelines/github/preview.yml"]})
    assert "is up to date" in run("update", "--project", str(released))[1]
