"""Recognizing a project, and reading its lock file."""

import subprocess

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.project import is_project
from talos_stacks.project.lock import HISTORY_FILE, ProjectLock, digest, read_lock
from tests.checkout import ROOT
from tests.projects import write_files
from tools.release.file_history import LAST_COMMIT, history_text

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"Pulumi.yaml": b"name: talos-stacks # comment\n"}, True),
        ({"Pulumi.yaml": b"name: other\n", "patches/README.md": b""}, True),
        ({"Pulumi.yaml": b"name: other\n", "talos-stacks.json": b"{}"}, True),
        ({"Pulumi.yaml": b"name: talos-stacks-other\n"}, False),
        ({"Pulumi.yaml": b"name: talos-stacks\nmain: /elsewhere\n"}, False),
        ({"talos-stacks.json": b"{}", "patches/README.md": b""}, False),
    ],
)
def test_project_is_recognized_with_or_without_patches(files, expected, tmp_path):
    assert is_project(write_files(tmp_path, files)) is expected


def test_lock_file_round_trips(tmp_path):
    assert read_lock(tmp_path) is None
    lock = ProjectLock("1.2.3", False, {"all/a": "1"}, ["all/b"], {"Makefile": "2"}, ["a==1"])
    (tmp_path / "talos-stacks.json").write_text(lock.text())
    assert read_lock(tmp_path) == lock


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("{\n<<<<<<< HEAD\n", "talos-stacks.json:2: is not valid JSON"),
        ("[]", "talos-stacks.json: is not a JSON object"),
        ('{"files": {"a": 1}, "pins": "a"}', "talos-stacks.json: has an invalid value for files, pins"),
    ],
)
def test_invalid_lock_file_is_rejected(text, error, tmp_path):
    (tmp_path / "talos-stacks.json").write_text(text)
    with pytest.raises(FindingsError, match=f"^{error}; restore it from version control$"):
        read_lock(tmp_path)


def test_digest_ignores_crlf_line_endings():
    assert digest(b"a\r\nb\r\n") == digest(b"a\nb\n") != digest(b"a\nc\n")


def test_file_history_matches_the_git_history():
    if subprocess.run(["git", "cat-file", "-e", LAST_COMMIT], cwd=ROOT, capture_output=True).returncode:
        pytest.skip("needs the full Git history")
    assert HISTORY_FILE.read_text() == history_text()
