"""The commands, options and make targets that the manual names exist. cli.md includes the examples of `--help`."""

import argparse
import io
import itertools
import re
import shlex
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout, suppress
from functools import cache
from pathlib import PurePosixPath

import pytest

from talos_stacks.cli import main
from talos_stacks.simulator import cli as lab
from tests.checkout import ROOT
from tests.docs.pages import PAGES, blocks, code_spans
from tools.docs.cli import CHECKOUT_MAKEFILE, PROJECT_MAKEFILES, make_targets, pulumi_parsers
from tools.docs.help_text import subcommands

TARGETS = make_targets(CHECKOUT_MAKEFILE, *PROJECT_MAKEFILES)
_SUBSTITUTION = re.compile(r"[$<]\(([^()]*)\)")
_REDIRECTION = re.compile(r"(?<!\S)[<>]+ ?[\w~./-]+")
_PULUMI_UP_OPTIONS = ("--replace",)
_SEPARATORS = ("|", "||", "&&", ";")


@cache
def parsers() -> dict[str, argparse.ArgumentParser]:
    return {"talos-stacks": main.parser(), "talos-stacks-lab": lab.parser()}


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


def parse_error(parser: argparse.ArgumentParser, arguments: list[str]) -> str:
    with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()) as errors, suppress(SystemExit):
        parser.parse_args(arguments)
    return errors.getvalue()


def unknown_targets(arguments: list[str]) -> list[str]:
    return [word for word in arguments if re.fullmatch(r"[a-z][a-z-]*", word) and word not in TARGETS]


def script_errors(script: str) -> Iterator[str]:
    for program, *arguments in commands(script):
        error = ""
        if program in parsers():
            error = parse_error(parsers()[program], arguments)
        elif program == "talos-stacks-pulumi" and arguments[0] in pulumi_parsers():
            error = parse_error(pulumi_parsers()[arguments[0]], arguments[1:])
        elif program == "make" and (targets := unknown_targets(arguments)):
            error = f"no target {targets}"
        if error:
            yield f"{shlex.join([program, *arguments])}: {error}"


def unknown_words(mention: str) -> list[str]:
    """Return the unknown commands, options and targets in a mention, which may lack required arguments."""
    program, *words = mention.partition(" -- ")[0].split() or [""]
    if program == "make":
        return unknown_targets(words)
    if program not in parsers() or words[:1] == ["pulumi"]:  # Pulumi's own options follow
        return []
    parser = parsers()[program]
    while words and re.fullmatch(r"[a-z][a-z-]*", words[0]) and (known := subcommands(parser)):
        if words[0] not in known:
            return words[:1]
        _, parser = known[words.pop(0)]
    passed_on = () if parser.get_default("pulumi_options") is None else _PULUMI_UP_OPTIONS
    return [
        word for word in words if word.startswith("--") and word not in (*parser._option_string_actions, *passed_on)
    ]


def test_commands_in_console_blocks_parse():
    scripts = [block for page in PAGES for block in blocks(page, "console")]
    assert len(scripts) > 100
    assert [f"{block}: {error}" for block in scripts for error in script_errors(block.text)] == []


def test_commands_in_running_text_exist():
    assert [(page, span) for page in PAGES for span in code_spans(ROOT / page) if unknown_words(span)] == []


def test_readme_starts_with_the_lab_and_the_tests():
    assert blocks("README.md", "console")[0].text.splitlines() == ["make lab", "make test"]


@pytest.mark.parametrize(
    "script",
    [
        "talos-stacks check --stacks prod",
        "cat file | .venv/bin/talos-stacks comment # lacks its argument",
        'eval "$(talos-stacks completion sh)"',
        "talos-stacks-lab run demo -- talos-stacks state",
        "talos-stacks-lab power demo cp-1 \\\n  reboot",
        "talos-stacks-pulumi plan plan.json",
        "LAB_SPEED=1 make rehears STACK=demo",
    ],
)
def test_invalid_command_line_is_detected(script: str):
    assert len(list(script_errors(script))) == 1


@pytest.mark.parametrize("mention", ["make schema gold", "talos-stacks etcd backup", "talos-stacks wipe NODE --force"])
def test_invalid_mention_is_detected(mention: str):
    assert unknown_words(mention) == mention.split()[-1:]
