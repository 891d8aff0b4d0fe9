"""The real programs that the import is tested with."""

from functools import cache
from pathlib import Path

import pytest

from talos_stacks.engine.tools import Tool, ToolError, ensure_tool
from tests.refused_modules import REASON, is_refused

TALHELPER = Tool(
    name="talhelper",
    package="github.com/budimanjojo/talhelper/v3",
    module="github.com/budimanjojo/talhelper/v3",
    oldest=(3, 1, 16),
    version_arguments=("--version",),
    folder=Path(__file__).parent / "talhelper",
    linker_flags="-X github.com/budimanjojo/talhelper/v3/cmd.version={version}",
    build_time="four minutes",
)


@cache
def find_talhelper():
    """Return talhelper's path, or None if one of its modules is refused. Raises ToolError."""
    try:
        return ensure_tool(TALHELPER)
    except ToolError as error:
        if not is_refused(error):
            raise
        return None


def talhelper():
    """Return talhelper's path, or skip the test."""
    return find_talhelper() or pytest.skip(f"talhelper: {REASON}")
