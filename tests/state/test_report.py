"""The file that carries the program's report."""

import pytest

from talos_stacks.state.proxmox import VmMigration
from talos_stacks.state.report import ProgramReport, ReportError, report_file, send


@pytest.fixture
def file(monkeypatch):
    with report_file() as file:
        for name, value in file.environment.items():
            monkeypatch.setenv(name, value)
        yield file


def test_results_that_arrive_one_by_one_are_joined_with_their_types(file):
    live, offline = VmMigration("a", "b", is_live=True), VmMigration("b", "a", is_live=False)
    send(ProgramReport(growing=["w-1"], migrations={"w-1": live}))
    send(ProgramReport(growing=["w-2"], migrations={"w-2": offline}, deletion_obstacles=[]))
    expected = ProgramReport(growing=["w-1", "w-2"], migrations={"w-1": live, "w-2": offline}, deletion_obstacles=[])
    assert file.read() == expected


def test_only_a_failed_run_may_have_no_report(file):
    assert file.read(has_failed=True) == ProgramReport()
    with pytest.raises(ReportError, match="has written no report"):
        file.read()


def test_file_is_private_and_does_not_return_after_the_command_has_ended(monkeypatch):
    with report_file() as file:
        assert file.path.stat().st_mode & 0o077 == 0
    for name, value in file.environment.items():
        monkeypatch.setenv(name, value)
    send(ProgramReport(growing=["w-1"]))
    assert not file.path.exists()
