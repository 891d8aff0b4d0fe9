"""Tables on a terminal and in a pipe."""

import pytest

from talos_stacks.core.console import terminal

ROWS = [{"name": "cp-1", "role": "controlplane", "version": "v1.14.9", "stage": "running"}]


@pytest.mark.parametrize(
    ("is_terminal", "lines"),
    [
        (False, ["NAME  ROLE          VERSION  STAGE", "cp-1  controlplane  v1.14.9  running"]),
        (True, ["NAME  ROLE          VERSION", "cp-1  controlplane  v1.14.9", "", "NAME  STAGE", "cp-1  running"]),
    ],
)
def test_columns_that_do_not_fit_a_terminal_follow_in_another_table(is_terminal, lines, monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setattr("sys.stdout.isatty", lambda: is_terminal)
    monkeypatch.setattr(terminal, "terminal_size", lambda stream: (27, 24))
    assert list(terminal.format_table(ROWS)) == lines
