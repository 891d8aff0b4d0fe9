"""The manual is read from the package, and a project commits neither it nor the schema."""

import json
import shutil
import subprocess

import pytest

from talos_stacks.engine.project_update.release_files import write_project
from talos_stacks.project import DATA, LOCK_FILE, SCHEMA_FILE, ignored_files
from talos_stacks.project.lock import digest
from tests.projects import files_added_by_git, read_files, write_files

PAGES = {"docs/index.md": b"old", "docs/how-to/merged.md": b"old"}
OWN = {"docs/ours.md": b"ours", "docs/how-to/ours.md": b"ours"}
RULES = b"# The manual of talos-stacks, which writes these rules.\n/index.md\n/how-to/merged.md\n# End of the manual\n"


@pytest.fixture
def project(tmp_path):
    """A project with the copy of the manual that an earlier release wrote."""
    write_project(project := tmp_path / "project")
    digests = {name: digest(content) for name, content in PAGES.items()}
    lock = json.loads((project / LOCK_FILE).read_text())
    lock["files"] |= {**digests, SCHEMA_FILE: "0"}
    files = {LOCK_FILE: json.dumps(lock).encode(), "docs/.manual-record": json.dumps({"pages": digests}).encode()}
    return write_files(project, {**files, **PAGES, **OWN, "docs/.gitignore": RULES})


def docs_in(project):
    return {
        name: text for name, text in read_files(project).items() if name.startswith("docs/") and name != SCHEMA_FILE
    }


@pytest.mark.parametrize(
    "citation",
    ["docs/how-to/nodes.md#retire-a-node", "(docs/how-to/nodes.md#retire-a-node).", "../how-to/nodes.md#retire-a-node"],
)
def test_citation_prints_only_its_section(citation, run):
    code, out, _ = run("manual", citation)
    assert code == 0 and out.startswith("## Retire a node\n") and "\n## " not in out and "<!--" not in out


def test_repeated_heading_means_the_first(run, tmp_path, monkeypatch):
    (tmp_path / "page.md").write_text("## Limits\n\nfirst\n\n## Limits\n\nsecond\n")
    monkeypatch.setattr("talos_stacks.project.manual._FOLDER", tmp_path)
    assert run("manual", "page#limits")[1] == "## Limits\n\nfirst\n"


def test_index_and_pages_are_printed_outside_of_a_project(run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "how-to/upgrade.md" in run("manual")[1]
    assert run("manual", "upgrade") == run("manual", "how-to/upgrade.md") == run("manual", "docs/how-to/upgrade.md")


@pytest.mark.parametrize(
    ("citation", "error"),
    [
        ("upgrad", 'no page upgrad (did you mean "upgrade"?)'),
        ("../CONTRIBUTING.md", "no page"),
        ("nodes#retire-node", 'no section retire-node (did you mean "retire-a-node"?)'),
    ],
)
def test_unknown_page_or_section_is_an_error(citation, error, run):
    code, _, err = run("manual", citation)
    assert code == 1 and error in " ".join(err.split())


def test_schema_is_ignored_and_a_command_restores_it(tmp_path, run):
    write_project(project := tmp_path / "project")
    assert SCHEMA_FILE not in files_added_by_git(project) and docs_in(project) == {}
    subprocess.run(["git", "clean", "-qdfx"], cwd=project, check=True)
    run("update", "--dry-run", "--project", str(project))
    assert not (project / SCHEMA_FILE).exists()
    run("stacks", "--project", str(project))
    assert (project / SCHEMA_FILE).read_bytes() == (DATA / SCHEMA_FILE).read_bytes()


@pytest.mark.parametrize("command", [["stacks"], ["update", "--yes"]])
def test_colleague_who_pulls_an_update_loses_the_old_manual(command, project, run, tmp_path):
    colleague = shutil.copytree(project, tmp_path / "colleague")
    run("update", "--yes", "--project", str(project))
    shutil.copy(project / LOCK_FILE, colleague)
    run(*command, "--project", str(colleague))
    assert docs_in(project) == docs_in(colleague) == OWN


def test_files_that_may_be_committed_change_only_in_an_update(project, run):
    before = read_files(write_files(project, {SCHEMA_FILE: b"old"}))
    run("stacks", "--project", str(project))
    assert read_files(project) == before


def test_changed_page_and_own_ignore_rules_are_kept(project, run):
    write_files(project, {"docs/index.md": b"ours", "docs/.gitignore": b"/site\n" + RULES})
    run("update", "--yes", "--project", str(project))
    assert docs_in(project) == {**OWN, "docs/index.md": b"ours", "docs/.gitignore": b"/site\n"}


def test_nothing_is_written_through_a_link_and_a_failure_stops_no_command(tmp_path):
    write_project(project := tmp_path / "project")
    shutil.rmtree(project / "docs")
    (tmp_path / "shared").mkdir()
    (project / "docs").symlink_to(tmp_path / "shared")
    ignored_files.restore_ignored_files(project)
    assert read_files(tmp_path / "shared") == {}
    (project / "docs").unlink()
    (project / "docs").touch()
    ignored_files.restore_ignored_files(project)
