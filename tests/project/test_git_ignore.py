"""Credentials cannot be committed by `git add -A`, and the user's other files still can."""

import errno
import os
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.project.write_files import write_all
from tests.projects import files_added_by_git


@pytest.mark.parametrize("name", ["key", "a b ", "*", "[k]ey", "#key", "!key", "-key", ":key", "a\\b", "ké", "new/key"])
@pytest.mark.parametrize("rules", [b"", b"/other", b"/key\n!*\n", b"# \xff\r\n"])
def test_only_the_credentials_are_ignored(tmp_path: Path, name: str, rules: bytes) -> None:
    (tmp_path / ".gitignore").write_bytes(rules)
    (tmp_path / "mine").touch()
    files_added_by_git(tmp_path)
    keep_out_of_git(tmp_path / name)
    (tmp_path / name).touch()
    (tmp_path / "later").touch()
    assert files_added_by_git(tmp_path) == {"mine", "later"}
    assert (tmp_path / ".gitignore").read_bytes().startswith(rules)


def test_project_is_protected_before_it_is_a_repository(tmp_path: Path) -> None:
    (tmp_path / "Pulumi.yaml").touch()
    for _ in range(2):
        keep_out_of_git(tmp_path / "key")
    (tmp_path / "key").touch()
    assert files_added_by_git(tmp_path) == {"Pulumi.yaml"}
    assert (tmp_path / ".gitignore").read_text().count("/key") == 1


def test_ignored_path_needs_no_rule(tmp_path: Path) -> None:
    (tmp_path / ".gitignore").write_text("/out/\n")
    files_added_by_git(tmp_path)
    keep_out_of_git(tmp_path / "out" / "prod")
    assert list(tmp_path.rglob(".gitignore")) == [tmp_path / ".gitignore"]


@pytest.mark.parametrize("target", ["rendered", "rendered/key"])
def test_tracked_path_is_rejected(tmp_path: Path, target: str) -> None:
    (tmp_path / "rendered").mkdir()
    (tmp_path / "rendered" / "key").touch()
    files_added_by_git(tmp_path)
    with pytest.raises(OSError, match=f"Git tracks it.*/{target}'"):
        keep_out_of_git(tmp_path / "other", tmp_path / target)


def test_private_files_are_ignored_beside_other_files(tmp_path: Path) -> None:
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    files = {"secrets.yaml": "", "patches/cp/01.yaml": "", "patches/mine.yaml": ""}
    write_all(files, tmp_path, force=False, private=list(files)[:2])
    assert files_added_by_git(tmp_path) == {"patches/mine.yaml"}


def test_git_is_asked_once_for_all_files_of_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / ".gitignore").write_text("/3.yaml\n")
    files_added_by_git(tmp_path)
    files = {f"{folder}{number}.yaml": "" for number in range(5) for folder in ("", "nodes/")}
    with monkeypatch.context() as patches:
        patches.setattr(subprocess, "run", run := Mock(wraps=subprocess.run))
        write_all(files, tmp_path, force=False, private=files)
    assert [call.args[0].count("check-ignore") for call in run.call_args_list] == [0, 1, 0, 1]
    assert files_added_by_git(tmp_path) == set() and (tmp_path / ".gitignore").read_text().count("3.yaml") == 1


def test_interrupted_write_leaves_no_key_for_git(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    staged_at_a_kill = []

    def fill_disk(_: int) -> None:
        staged_at_a_kill.append(files_added_by_git(tmp_path))
        raise OSError(errno.ENOSPC, "No space left on device")

    (tmp_path / ".secrets.yaml.new").write_text("a key that an earlier release left")
    monkeypatch.setattr(os, "fsync", fill_disk)
    with pytest.raises(OSError, match=r"No space left on device: .*/secrets.yaml"):
        write_all({"secrets.yaml": "a key"}, tmp_path, force=False, private={"secrets.yaml"})
    assert staged_at_a_kill == [set()]
    assert {path.name for path in tmp_path.iterdir()} == {".git", ".gitignore"}
