"""A project has the manual that messages cite, and commits only its own pages."""

import os
import shutil
import subprocess
from unittest.mock import Mock

import pytest

from talos_stacks.engine.project_update.release_files import write_project
from talos_stacks.project import LOCK_FILE, manual
from tests.projects import files_added_by_git, read_files, write_files

CHANGELOG = "docs/reference/changelog.md"
OLD = {"docs/index.md": b"old", "docs/how-to/merged.md": b"old", CHANGELOG: b"old"}
NEW = {"docs/index.md": b"new", "docs/how-to/added.md": b"new", CHANGELOG: b"new"}
OWN = {"docs/ours.md": b"ours", "docs/how-to/ours.md": b"ours"}


@pytest.fixture
def install(tmp_path, monkeypatch):
    def pretend(version, pages):
        monkeypatch.setattr(manual, "DATA", write_files(tmp_path / version, pages))
        monkeypatch.setattr(manual, "installed_release", lambda: version)

    return pretend


@pytest.fixture
def project(tmp_path, install):
    install("1", OLD)
    write_project(tmp_path / "project")
    return write_files(tmp_path / "project", OWN)


def pages_in(project):
    return {name: content for name, content in read_files(project).items() if manual.is_page(name)}


def committed_docs(project):
    return {name for name in files_added_by_git(project) if name.startswith("docs/")} - {"docs/stack.schema.json"}


def test_only_own_pages_are_committed_and_a_command_restores_the_others(tmp_path, run):
    write_project(project := tmp_path / "project")
    assert committed_docs(write_files(project, OWN)) == OWN.keys()
    subprocess.run(["git", "clean", "-qdfx"], cwd=project, check=True)
    assert pages_in(project) == OWN
    run("update", "--dry-run", "--project", str(project))
    assert pages_in(project) == OWN
    run("stacks", "--project", str(project))
    assert pages_in(project) == manual.shipped_pages() | OWN and committed_docs(project) == OWN.keys()


@pytest.mark.parametrize("command", [["stacks"], ["update", "--yes"]])
def test_colleague_who_pulls_an_update_gets_its_manual(command, project, install, run, tmp_path):
    colleague = shutil.copytree(project, tmp_path / "colleague")
    install("2", NEW)
    run("update", "--yes", "--project", str(project))
    shutil.copy(project / LOCK_FILE, colleague)
    assert "your changes" not in run(*command, "--project", str(colleague))[1]
    assert pages_in(project) == pages_in(colleague) == NEW | OWN and committed_docs(colleague) == OWN.keys()


def test_committed_manual_changes_only_in_an_update_which_says_how_to_untrack_it(project, install, run):
    for path in project.glob("docs/.*"):
        path.unlink()
    assert committed_docs(project) == {*OLD, *OWN}
    install("2", NEW)
    manual.restore_manual(project)
    assert pages_in(project) == NEW | OLD | OWN
    assert "`git rm -rq --cached docs`" in run("update", "--yes", "--project", str(project))[1]
    files_added_by_git(project)
    subprocess.run(["git", "rm", "-rq", "--cached", "docs"], cwd=project, check=True)
    assert pages_in(project) == NEW | OWN and committed_docs(project) == OWN.keys()


def test_changed_page_is_kept_and_can_be_committed(project, install, run):
    changed = {"docs/index.md": b"ours", "docs/how-to/merged.md": b"ours"}
    os.utime(project / "docs/.manual-record", (0, 0))
    manual.restore_manual(write_files(project, changed))
    assert committed_docs(project) == {*OWN, *changed}
    install("2", NEW)
    assert "docs/index.md has your changes" in run("update", "--yes", "--project", str(project))[1]
    assert pages_in(project) == NEW | OWN | changed


def test_own_ignore_rules_are_extended_only_by_an_update(project, run, capsys):
    write_files(project, {"docs/.gitignore": b"/site", "docs/site/index.html": b""})
    (project / CHANGELOG).unlink()
    manual.restore_manual(project)
    assert (project / "docs/.gitignore").read_bytes() == b"/site"
    assert "`talos-stacks update`" in capsys.readouterr().err
    run("update", "--yes", "--project", str(project))
    assert committed_docs(project) == OWN.keys() and "/.gitignore" not in (project / "docs/.gitignore").read_text()


@pytest.mark.parametrize("name", ["docs", "docs/how-to"])
def test_nothing_is_written_through_a_link(name, project, tmp_path):
    shutil.rmtree(project / name)
    (tmp_path / "shared").mkdir()
    (project / name).symlink_to(tmp_path / "shared")
    manual.restore_manual(project)
    assert read_files(tmp_path / "shared") == {}


def test_current_copy_is_not_read_and_a_failure_stops_no_command(project, monkeypatch):
    monkeypatch.setattr(manual, "plan_manual", plan := Mock(side_effect=PermissionError))
    manual.restore_manual(project)
    assert not plan.called
    (project / CHANGELOG).unlink()
    manual.restore_manual(project)
    assert plan.called
