"""`talos-stacks take` and the pipeline steps that call it, on a repository with a pull request."""

import json
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from talos_stacks.engine.tools import PULUMI, ensure_tool
from talos_stacks.topology import stackfile
from tests.checkout import ROOT
from tests.cli.hosts import serving
from tests.pipelines.gitlab import clone, commit, git
from tests.pipelines.pull_request import changed, propose, take
from tests.projects import write_files

pytestmark = pytest.mark.slow

FILE = "Pulumi.prod.yaml"
STACK = b"""\
config:
  talos-stacks:cluster:
    versions: { talos: v1.13.8 }
    platform: { kind: proxmox, endpoint: https://pve.example.net }
    rollout: { workersAtOnce: 1 }
"""
REDIRECTED = STACK.replace(b"pve.", b"other.")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    files = {FILE: STACK, "__main__.py": b"ours", "patches/node/a/70-old.yaml": b"old"}
    folder = write_files(tmp_path / "project", {**files, "Pulumi.yaml": b"name: talos-stacks\nruntime: python\n"})
    shutil.copytree(ROOT / "pipelines", folder / "pipelines")
    (folder / ".venv").symlink_to(sys.prefix)
    clone(folder)
    return folder


def test_only_stack_files_and_patches_are_taken(project: Path) -> None:
    shutil.rmtree(project / "patches")
    code = dict.fromkeys(("__main__.py", "Pulumi.yaml", "docs/patches/a.py", "Pulumi.a.yaml/b.yaml"), b"theirs")
    propose(project, {**code, "patches/all/70-new.yaml": b"new", ".gitattributes": b"70-* export-ignore"})
    assert take(project) == 0
    assert changed(project) == [" D patches/node/a/70-old.yaml", "?? patches/all/70-new.yaml"]
    assert not (project / "patches/node").exists()


def test_request_that_is_behind_reverts_nothing(project: Path) -> None:
    propose(project, {FILE: STACK.replace(b"Once: 1", b"Once: 2")})
    commit(write_files(project, {FILE: STACK.replace(b"13.8", b"13.9"), "patches/all/70-later.yaml": b""}))
    assert take(project) == 0 and changed(project) == [f" M {FILE}"]
    cluster = stackfile.read("prod", project).config["cluster"]
    assert (cluster["versions"], cluster["rollout"]) == ({"talos": "v1.13.9"}, {"workersAtOnce": 2})


def test_conflict_is_an_error(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    propose(project, {FILE: STACK.replace(b"13.8", b"13.7")})
    commit(write_files(project, {FILE: STACK.replace(b"13.8", b"13.9")}))
    assert take(project) == 1 and changed(project) == []
    assert "they conflict; rebase it" in capsys.readouterr().out


def test_all_rejections_are_listed_and_nothing_is_written(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (project / "patches/link").symlink_to("../__main__.py")
    propose(project, {FILE: REDIRECTED + b"environment: [a]\n", "Pulumi.new.yaml": STACK, "patches/all/70-a.yaml": b""})
    assert take(project) == 2 and changed(project) == []
    assert [line.partition(" needs review")[0] for line in capsys.readouterr().out.splitlines()] == [
        "Pulumi.new.yaml: a new stack file",
        f"{FILE}:4: platform.endpoint: the change to https://other.example.net",
        f"{FILE}:6: environment: the change",
        "patches/link: the link to ../__main__.py",
    ]


@pytest.mark.parametrize("text", [b"---\nenvironment: [a]", b"config: {}", b"    data: !!binary YQ==", b"\xff"])
def test_ambiguous_yaml_is_an_error(project: Path, text: bytes) -> None:
    propose(project, {FILE: STACK + text})
    assert take(project) == 1 and changed(project) == []


def test_stack_file_cannot_be_changed_as_a_patch(project: Path) -> None:
    (project / FILE).symlink_to((project / FILE).rename(project / "patches/stack").relative_to(project))
    commit(project)
    propose(project, {"patches/stack": REDIRECTED})
    assert take(project) == 2 and changed(project) == []


@pytest.mark.parametrize("name", ["patches/../__main__.py", "patches/.git/config", "patches/up/__main__.py"])
def test_nothing_is_written_outside_patches(project: Path, tmp_path: Path, name: str) -> None:
    (project / "patches/up").symlink_to("..")
    commit(project)
    with tarfile.open(tmp_path / "request.tar.gz", "w:gz") as archive:
        archive.add(project / "patches", "request/patches")
        archive.addfile(tarfile.TarInfo(f"request/{name}"))
    assert take(project, str(tmp_path / "request.tar.gz")) == 2 and changed(project) == []


@pytest.mark.parametrize(("stack", "code"), [(STACK.replace(b"13.8", b"13.9"), 0), (REDIRECTED, 2)], ids=["ok", "url"])
def test_workflow_that_passes_an_archive_is_guarded(project: Path, tmp_path: Path, stack: bytes, code: int) -> None:
    propose(project, {FILE: stack, "__main__.py": b"theirs"})
    git(project, "archive", "--prefix=request/", f"--output={tmp_path}/request.tar.gz", "request")
    assert subprocess.run([project / "pipelines/run", "take", tmp_path / "request.tar.gz"]).returncode == code
    assert changed(project) == ([] if code else [f" M {FILE}"])


BASE = b"versions: { talos: v1.13.8 }\nplatform: { kind: proxmox, endpoint: https://pve.example.net }\n"


def extending(names: str = "base.yaml", own: str = "") -> bytes:
    return f"config:\n  talos-stacks:cluster:\n    extends: [{names}]\n    {own}\n".encode()


def test_moving_settings_to_a_shared_file_needs_no_review(project: Path) -> None:
    propose(project, {FILE: extending("shared/a.yaml"), "shared/a.yaml": BASE, "shared/unused.yaml": BASE})
    assert take(project) == 0 and changed(project) == [f" M {FILE}", "?? shared/a.yaml"]


@pytest.mark.parametrize(
    ("files", "code", "message"),
    [
        ({"base.yaml": BASE.replace(b"13.8", b"13.9")}, 0, ""),
        ({"base.yaml": BASE.replace(b"pve.", b"other.")}, 2, "base.yaml:2: platform.endpoint: the change"),
        ({"base.yaml": BASE + b"extends: b.yml", "b.yml": b"backup: { to: a }"}, 2, "b.yml:1: backup"),
        ({FILE: extending(own="platform: { endpoint: null }")}, 2, f"{FILE}:4: platform.endpoint: the removal"),
        ({FILE: extending("")}, 2, "the removal"),
        ({FILE: extending("base.yaml, pipelines/gitlab.yml"), "pipelines/gitlab.yml": b""}, 2, "no stack extends"),
        ({FILE: extending("base.yaml, .a.yaml"), ".a.yaml": b""}, 2, "hidden"),
        ({FILE: extending("base.yaml, b.yaml", "runtime: null"), "b.yaml": b"runtime: a"}, 2, "other keys"),
        ({FILE: extending("../base.yaml")}, 1, "outside the project"),
        ({FILE: extending("missing.yaml")}, 1, "does not exist"),
        ({"base.yaml": BASE + b"data: { a: { secure: b } }"}, 1, "is a secret"),
    ],
)
def test_merged_settings_are_judged(project: Path, files: dict, code: int, message: str, capsys) -> None:
    commit(write_files(project, {FILE: extending(), "base.yaml": BASE}))
    propose(project, files)
    assert take(project) == code and changed(project) == ([] if code else [" M base.yaml"])
    assert message in capsys.readouterr().out


@pytest.mark.parametrize(("names", "code"), [("base.yaml", 2), ("base.yaml, missing.yaml", 1)])
def test_shared_change_is_judged_for_a_linked_or_invalid_stack(project: Path, names: str, code: int) -> None:
    overriding = extending(own="platform: { endpoint: https://own.example.net }")
    (project / "Pulumi.b.yaml").symlink_to("stacks/b")
    commit(write_files(project, {FILE: overriding, "stacks/b": extending(names), "base.yaml": BASE}))
    propose(project, {"base.yaml": BASE.replace(b"pve.", b"other.")})
    assert take(project) == code and changed(project) == []


@pytest.mark.parametrize(("stack", "subject"), [("prod", "prod"), ("--all", "all stacks")])
def test_rejection_is_posted_instead_of_a_preview(stack: str, subject: str, project: Path) -> None:
    propose(project, {FILE: REDIRECTED})
    with serving() as api:
        environment = {"PATH": os.environ["PATH"], **api.gitlab()}
        result = subprocess.run([project / "pipelines/run", "request", "request", stack], env=environment)
        ((comment,),) = api.texts.values()
    assert result.returncode == 3
    assert comment["body"].startswith(f"<!-- talos-stacks preview {subject} -->") and "needs review" in comment["body"]


def test_pulumi_reads_the_values_that_were_checked(project: Path, tmp_path: Path) -> None:
    data = r"""    data: { a: &a { b: off }, c: { <<: *a, d: [1.5, 0x10, "1", {}] }, e: "é😀\L\N\"}\n---\n#" }"""
    propose(project, {FILE: STACK + data.encode()})
    environment = os.environ | {
        "PULUMI_BACKEND_URL": f"file://{tmp_path}",
        "PULUMI_HOME": str(tmp_path / "home"),
        "PULUMI_CONFIG_PASSPHRASE": "a",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
    }
    subprocess.run([ensure_tool(PULUMI), "stack", "init", "prod"], cwd=project, env=environment, check=True)
    assert take(project) == 0 and b"*a" not in (project / FILE).read_bytes()
    config = json.loads(
        subprocess.check_output([ensure_tool(PULUMI), "config", "--json"], cwd=project, env=environment)
    )
    assert config["talos-stacks:cluster"]["objectValue"]["data"] == {
        "a": {"b": "off"},
        "c": {"b": "off", "d": [1.5, 16, "1", {}]},
        "e": 'é😀\u2028\x85"}\n---\n#',
    }
