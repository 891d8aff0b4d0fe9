"""`talos-stacks update` renews the pipelines of a project that has set them up as the manual says."""

import re

import pytest

from talos_stacks.engine.project_update.release_files import release_lock
from talos_stacks.project import DATA
from talos_stacks.project.managed_files import plan_managed_files
from talos_stacks.project.missing_fixes import find_missing_fixes
from tests.projects import files_with_all_extras

pytestmark = pytest.mark.slow

APPLY = "pipelines/github/apply.yml"
COPY = ".github/workflows/apply.yml"
GITLAB = "pipelines/gitlab.yml"


def with_runner(content, runner):
    return re.sub(rb"runs-on:.*", b"runs-on:" + runner, content)


def update(project, source, target, edit, earlier=(b"exec pipelines", b"pipelines")):
    """Return the new file of the release, and the changes of a project with an edited version of the earlier one."""
    new = files_with_all_extras()[source]
    old = with_runner(new.replace(*earlier), b" ubuntu-24.04")
    for name, content in {source: old, target: edit(old)}.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_bytes(content)
    return new, plan_managed_files(project, {source: new}, release_lock(files_with_all_extras() | {source: old}))


@pytest.mark.parametrize(
    ("source", "target", "edit"),
    [
        (APPLY, COPY, lambda text: text),
        (APPLY, COPY, lambda text: text.replace(b"\n", b"\r\n")),
        (APPLY, COPY, lambda text: with_runner(text, b" [self-hosted, ours]")),
        (APPLY, COPY, lambda text: with_runner(text, b"\n      group: ours")),
        (APPLY, COPY, lambda text: text.replace(b"&state\n", b"&state\n          OUR_KEY: ours\n")),
        (GITLAB, GITLAB, lambda text: text.replace(b"[lab]", b"[east, west]")),
    ],
)
def test_users_settings_stay_in_the_new_pipeline(source, target, edit, tmp_path):
    new, changes = update(tmp_path, source, target, edit)
    assert [change.new for change in changes.files if change.name == target] == [edit(new)]


@pytest.mark.parametrize("runner", [b" ubuntu-24.04", b" self-hosted", b" [self-hosted, ours]", b"\n      group: ours"])
@pytest.mark.parametrize("has_guard", [False, True])
def test_own_runner_is_noted_when_the_workflow_begins_to_reject_it(runner, has_guard, tmp_path):
    source, target = "pipelines/github/validate.yml", ".github/workflows/validate.yml"
    earlier = (b"Require a", b"Need a") if has_guard else (b"DISPOSABLE_RUNNERS", b"OTHER")
    _, changes = update(tmp_path, source, target, lambda text: with_runner(text, runner), earlier)
    is_noted = any("now fail on a self-hosted runner" in note for note in changes.notes)
    assert is_noted == (not has_guard and b"ubuntu" not in runner)


def test_copy_with_a_conflict_is_kept_and_reported(tmp_path):
    _, changes = update(tmp_path, APPLY, COPY, lambda text: text.replace(b"--all", b"prod"))
    assert COPY not in [change.name for change in changes.files]
    assert f"{COPY} is your copy of {APPLY}; make the same changes to it" in changes.notes
    (finding,) = find_missing_fixes(tmp_path, changes.files)
    assert str(finding).startswith(f"{COPY}: may not pass a cancellation on")


@pytest.mark.parametrize("command", ['"$bin/talos-stacks" pulumi plan', '"$bin/talos-stacks-pulumi" apply'])
def test_edited_script_that_runs_a_removed_command_is_reported(command, tmp_path):
    script = tmp_path / "pipelines/run"
    script.parent.mkdir()
    script.write_text((DATA / "pipelines/run").read_text())
    assert list(find_missing_fixes(tmp_path, [])) == []
    script.write_text(f"{script.read_text()}{command} --stack prod plan.json\n")
    (finding,) = find_missing_fixes(tmp_path, [])
    assert "`preview --plans` and `up --plans`" in str(finding)
