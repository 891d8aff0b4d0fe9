"""Show what updates erase. Every plan and preview starts with this, and no format shortens it."""

from collections.abc import Mapping

from talos_stacks.cli.output.terminal import colorize
from talos_stacks.state.erasures import Descriptions, describe_erasures

ErasureLists = Mapping[str, Descriptions]
"""What each stack's update erases. The only key is "" if the output is about one stack."""


def format_erasures(lists: ErasureLists) -> list[str]:
    """Return the lines for a terminal. An update that is known to erase nothing has none."""
    lines = []
    for stack, descriptions in lists.items():
        if descriptions is None or descriptions:
            title, *rows = describe_erasures(descriptions, stack)
            lines += [colorize(title, "bold"), *rows]
    return lines


def leading_erasures(lists: ErasureLists) -> list[str]:
    """Return the same lines with a blank one, which sets them apart from the text that follows."""
    lines = format_erasures(lists)
    return [*lines, ""] if lines else []
