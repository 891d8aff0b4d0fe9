"""Find the commands in a shell script, and those of them that do not parse."""

import itertools
import re
import shlex
from collections.abc import Iterator
from pathlib import PurePosixPath

from tests.cli.parsers import usage_error
from tools.docs.cli import make_targets

TARGETS = make_targets()
_SUBSTITUTION = re.compile(r"[$<]\(([^()]*)\)")
_REDIRECTION = re.compile(r"(?<!\S)[<>]+ ?[\w~./-]+")
_SEPARATORS = ("|", "||", "&&", ";")


def commands(script: str) -> Iterator[list[str]]:
    """Yield the words of each simple command, including those in substitutions and those that run in a lab."""
    for line in script.replace("\\\n", " ").splitlines():
        for inner in _SUBSTITUTION.findall(line):
            yield from commands(inner)
        words = shlex.split(_REDIRECTION.sub("", _SUBSTITUTION.sub("FILE", line)), comments=True)
        for is_separator, group in itertools.groupby(words, lambda word: word in _SEPARATORS):
            command = list(itertools.dropwhile(re.compile(r"\w+=").match, group))
            if command and not is_separator:
                yield [PurePosixPath(command[0]).name, *command[1:]]
                if "--" in command:
                    yield command[command.index("--") + 1 :]


def unknown_targets(arguments: list[str]) -> list[str]:
    return [word for word in arguments if re.fullmatch(r"[a-z][a-z-]*", word) and word not in TARGETS]


def script_errors(script: str) -> Iterator[str]:
    for program, *arguments in commands(script):
        error = ""
        if program == "talos-stacks" and (invalid := usage_error(arguments or ["--help"])):
            error = invalid.format_message()
        elif program == "make" and (targets := unknown_targets(arguments)):
            error = f"no target {targets}"
        if error:
            yield f"{shlex.join([program, *arguments])}: {error}"
