"""An inline program finds its patches, or stops."""

import pulumi
import pytest
from talos_stacks.components.inputs import project_folder as folders
from talos_stacks.components.runtime.registry import ProgramRegistry

from talos_stacks.engine.invocation import Invocation


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Start a run in one of the folders ``a`` and ``b``, which have patches, or in their parent ``.``."""
    for name in "ab":
        (tmp_path / name / "patches").mkdir(parents=True)

    def run(cwd, work_dir, folder=None):
        program = ProgramRegistry()
        monkeypatch.setattr(folders, "current_program", lambda: program)
        monkeypatch.setattr(folders, "is_inline_program", lambda: True)
        monkeypatch.setattr(folders, "invocations", lambda _: [Invocation(["up"], tmp_path / work_dir)])
        monkeypatch.chdir(tmp_path / cwd)
        folders.use_project_folder(folder)
        return folders.project_folder().name

    return run


def test_each_run_has_its_own_folder(start):
    assert [start("a", "a"), start("b", "."), start("b", "a", "../a")] == ["a", "b", "a"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((".", "a"), "the working directory of this inline program is .* neither patches/"),
        (("b", "a"), "its work_dir .* has other patches"),
        (("a", "a", "typo"), "folder is .*typo, which has neither patches/"),
        (("a", "a", "patches"), "folder is .*patches, which has neither patches/"),
    ],
)
def test_uncertain_folder_stops_the_run(start, arguments, message):
    with pytest.raises(pulumi.RunError, match=message):
        start(*arguments)
