"""Durations are formatted as by Go's time.Duration."""

import pytest

from talos_stacks.machinery.go_formats import format_go_duration


@pytest.mark.parametrize(("nanoseconds", "text"), [(0, "0s"), (1, "1ns"), (-1_500_000, "-1.5ms"), (60 * 10**9, "1m0s")])
def test_duration_is_formatted_like_go(nanoseconds: int, text: str) -> None:
    assert format_go_duration(nanoseconds) == text
