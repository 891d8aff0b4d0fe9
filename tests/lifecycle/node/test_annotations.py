"""The marker with which an interrupted command resumes."""

import time

import pytest

from talos_stacks.lifecycle.node.annotations import CommandMarker, command_annotation, command_marker_in


@pytest.mark.parametrize(("hours", "resumes"), [(23, True), (25, False)])
def test_interrupted_command_resumes_only_within_a_day(hours: int, resumes: bool) -> None:
    marker = CommandMarker("reboot", "boot", time.time() - hours * 3600, was_ready=True, was_serving=True)
    assert (command_marker_in(command_annotation(marker, [])) == marker) is resumes
