"""Only the exact name confirms. These commands change files; those that change machines have tests of their own."""

import io

import pytest

from talos_stacks.cli.commands import raise_contract, update
from talos_stacks.cli.options import Options
from talos_stacks.cli.output.confirm import confirm
from talos_stacks.core.errors import CliError
from talos_stacks.engine.project_update.impact import UpdateImpact
from talos_stacks.engine.project_update.plan import UpdatePlan
from talos_stacks.engine.stack_file import read
from talos_stacks.project.environment_update import EnvironmentAction
from talos_stacks.project.managed_files import FileChange
from tests.cli.answers import assert_declined
from tests.cli.raise_contract.support import make_project, stack_text
from tests.cli.updates import Keyboard
from tests.pipelines.gitlab import clone
from tests.pipelines.pull_request import propose
from tests.projects import read_files


@pytest.mark.parametrize("answer", ["y", "PROD", "pro", "rod", "prod prod", "not prod", " "])
def test_answer_that_only_resembles_the_name_declines(monkeypatch, answer):
    monkeypatch.setattr("sys.stdin", Keyboard(f"{answer}\n"))
    with pytest.raises(CliError):
        confirm(Options(), "w-1 is erased", "prod")


def test_description_and_question_are_visible_before_the_answer_is_read(monkeypatch):
    screen = io.BytesIO()
    shown = []
    monkeypatch.setattr("sys.stderr", io.TextIOWrapper(screen, "utf-8", line_buffering=True))
    monkeypatch.setattr("sys.stdin", Keyboard(" prod \r\n", lambda: shown.extend(screen.getvalue().splitlines())))
    confirm(Options(), "w-1 is erased", "prod")
    assert b"w-1" in shown[0] and b"prod" in shown[1]


@pytest.fixture
def assert_needs_name(run, monkeypatch):
    """Assert that a command changes a project's files only once the user has typed a name."""

    def check(project, *words, name):
        arguments = [*words, "--project", str(project)]
        before = read_files(project)
        assert_declined(run, monkeypatch, arguments, name=name, observe=lambda: read_files(project))
        monkeypatch.setattr("sys.stdin", Keyboard(f"{name}\n"))
        assert run(*arguments)[0] == 0 and read_files(project) != before

    return check


def test_raise_contract_needs_the_name_of_the_stack(assert_needs_name, tmp_path, monkeypatch):
    make_project(tmp_path, {"main": stack_text("v1.11", "v1.13.9")}, {})
    plan = raise_contract.plan_raise(stack := read("main", tmp_path), raise_contract.target_contract(stack, None), [])
    monkeypatch.setattr(raise_contract, "plan_raise", lambda *_: plan)  # The proof is too slow to repeat.
    assert_needs_name(tmp_path, "raise-contract", "--stack", "main", name="main")


def test_take_needs_the_name_of_the_project(assert_needs_name, tmp_path):
    project = make_project(tmp_path / "clusters", {}, {})
    clone(project)
    propose(project, {"patches/all/70-new.yaml": b"{}"})
    assert_needs_name(project, "take", "request", name="clusters")


def test_update_needs_its_own_name(assert_needs_name, tmp_path, monkeypatch):
    files = [FileChange("Makefile", None, b"new")]
    plan = UpdatePlan("9.0.0", files, EnvironmentAction.KEEP, notes=[], impact=UpdateImpact(), conflicts=[])
    monkeypatch.setattr(update, "plan_update", lambda *_: plan)
    assert_needs_name(make_project(tmp_path, {}, {}), "update", name="update")
