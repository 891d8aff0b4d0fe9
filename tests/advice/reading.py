"""Read from a message what it tells the user to do, so that a test fails if the message is wrong."""

import re
import shlex
from collections.abc import Iterable
from itertools import takewhile

from talos_stacks.state import Resource, StateIndex


def named_in(message: str, pattern: str) -> str:
    """Return the group of a pattern that the message must match."""
    match = re.search(pattern, message)
    assert match, f"{pattern} is not in: {message}"
    return match[1]


def arguments_of(message: str, command: str) -> list[str]:
    """Return the arguments of the first talos-stacks command in a message that starts with ``command``."""
    return shlex.split(named_in(message, rf"`talos-stacks ({command}\b[^`]*)`"))


def replaced_urns(message: str, state: Iterable[Resource]) -> list[str]:
    """Return the URNs that the `replace` or `up --replace` in a message passes to Pulumi."""
    command, *arguments = arguments_of(message, "(?:replace|up --replace)")
    if command == "replace":
        urns = StateIndex(state).replacement_urns()
        return [urn for name in takewhile(lambda word: not word.startswith("-"), arguments) for urn in urns[name]]
    assert set(arguments[::2]) == {"--replace"}, arguments
    return arguments[1::2]
