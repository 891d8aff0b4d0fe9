"""Every help page, on a color terminal of 80 columns."""

import re
from functools import cache

import pytest

from talos_stacks.cli.main import main
from tests.checkout import ROOT
from tests.docs.command_lines import commands, script_errors
from tests.terminal import COLUMNS, layout_problems, on_terminal, plain
from tools.docs.help_text import all_commands


def show(arguments):
    with on_terminal() as screen:
        main(arguments)
    return screen.text


@cache
def pages():
    """Return each command, and what its --help shows."""
    found = {ctx.command_path: ctx.command for ctx in all_commands()}
    assert len(found) > 65
    return {path: (command, show([*path.split()[1:], "--help"])) for path, command in found.items()}


def blocks(command):
    return plain(pages()[command][1]).split("\n\n")


def examples_of(command):
    (section,) = (block for block in blocks(command) if block.startswith("Examples:\n"))
    return section.removeprefix("Examples:\n")


def test_only_examples_are_wider_than_the_terminal():
    wrong = []
    for command, (_, text) in pages().items():
        lines = [line for line in plain(text).splitlines() if line not in examples_of(command).splitlines()]
        wrong += [f"{command}: {line}" for line in lines if len(line) > COLUMNS]
        wrong += [problem for problem in layout_problems(text) if " columns: " not in problem]
    assert wrong == []


@pytest.mark.parametrize("arguments", [[], ["--help-all"], ["stauts"], ["etcd", "restore"], ["--stack", "prod", "up"]])
def test_lists_of_commands_and_usage_errors_fit_the_terminal(arguments):
    text = show(arguments)
    assert "--help" in text and layout_problems(text) == []


def test_help_follows_the_width_of_the_terminal(run, monkeypatch):
    monkeypatch.setenv("COLUMNS", "50")
    paragraph = run("up", "--help")[1].split("\n\n")[1]
    assert 40 < max(map(len, paragraph.splitlines())) <= 50


def test_help_has_one_short_paragraph_and_an_example():
    wrong = []
    for command in pages():
        paragraph, examples = blocks(command)[1], examples_of(command)
        if paragraph.count("\n") >= 4 or not paragraph.endswith("."):
            wrong.append(f"{command}: {paragraph}")
        if command not in examples:
            wrong.append(f"{command}: {examples}")
    assert wrong == []


def test_every_example_parses():
    scripts = [examples_of(command) for command in pages()]
    assert sum(words[0] == "talos-stacks" for script in scripts for words in commands(script)) > 140
    assert [error for script in scripts for error in script_errors(script)] == []


@pytest.mark.parametrize("command", ["destroy", "etcd rejoin", "etcd restore", "replace", "reset", "take", "wipe"])
def test_help_says_first_what_is_destroyed(command):
    assert re.match("  (Destroy|Erase|Overwrite|Wipe) ", blocks(f"talos-stacks {command}")[1])


def test_help_cites_the_section_that_has_the_whole_description():
    def words(text):
        return " ".join(re.findall(r"[a-z0-9]+", text.lower()))

    for command, (definition, _) in pages().items():
        page, anchor = blocks(command)[-1].split()[-1].split("#")
        sections = re.split(r"^#+ (talos-stacks .*)\n", (ROOT / page).read_text(), flags=re.MULTILINE)[1:]
        by_anchor = {title.replace(" ", "-"): text for title, text in zip(sections[::2], sections[1::2], strict=True)}
        for line in definition.help.splitlines():
            assert words(line) in words(by_anchor[anchor]), f"{command}: run `make reference`"
