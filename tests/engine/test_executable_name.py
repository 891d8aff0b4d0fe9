"""The name of a process does not decide which operation Pulumi runs."""

from unittest.mock import Mock

import pytest

from talos_stacks.engine import invocation


@pytest.mark.parametrize(("line", "operations"), [("up destroy", ["destroy"]), ("watch stack ls", [])])
def test_executable_that_is_named_like_an_operation_is_not_taken_for_it(monkeypatch, line, operations):
    engine = Mock(cmdline=line.split, as_dict=lambda _: {"cwd": None, "environ": {}, "create_time": 0})
    host = Mock(cmdline="host 127.0.0.1:40000".split, parents=lambda: [engine], children=lambda **_: [])
    monkeypatch.setattr(invocation, "psutil", Mock(Process=lambda: host))
    assert [found.operation for found in invocation.invocations()] == operations
