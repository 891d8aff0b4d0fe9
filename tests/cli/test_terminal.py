import io

import pytest

from talos_stacks.core.console.terminal import (
    colorize,
    keep_whole,
    print_json,
    print_markup,
    print_progress,
    print_question,
    print_result,
    print_verbatim,
    warn,
)
from tests.terminal import COLUMNS, on_terminal, plain

WORDS = " ".join(["word"] * 30)


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize(
    ("stream", "variables", "colored"),
    [
        (Terminal(), {}, True),
        (io.StringIO(), {}, False),
        (Terminal(), {"NO_COLOR": "1"}, False),
        (Terminal(), {"NO_COLOR": ""}, True),
        (Terminal(), {"TERM": "dumb"}, False),
    ],
)
def test_color_is_used_only_on_terminals_that_allow_it(
    stream: io.StringIO, variables: dict[str, str], colored: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setenv("TERM", "xterm")
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert colorize("a", "red", stream) == ("\x1b[31ma\x1b[0m" if colored else "a")
    assert colorize("", "red", stream) == ""


@pytest.mark.parametrize("show", [print_result, print_progress, print_question, warn])
@pytest.mark.parametrize(
    "start", ["", "talos-stacks up: ", "a: talos-stacks needs more, ", "error: helm ", "  talos-stacks up  "]
)
def test_message_is_wrapped(show, start):
    with on_terminal() as screen:
        show(start + WORDS)
    assert max(map(len, plain(screen.text).splitlines())) <= COLUMNS and screen.text.count("word") == 30


@pytest.mark.parametrize(
    ("start", "command"),
    [
        ("  ", "talos-stacks reboot"),
        ("to continue, run: ", "talos-stacks up --message 'a, b: c'"),
        ("  resume with   ", "LAB_SPEED=2 .venv/bin/talos-stacks rehearse"),
        ("First run: ", 'export PATH=bin:"$PATH"'),
        ("  ", "kubectl uncordon"),
    ],
)
def test_command_at_the_end_of_a_line_can_be_pasted(start, command):
    with on_terminal() as screen:
        print_result(f"{start}{command} {WORDS}")
    assert screen.text.splitlines()[-1].strip() == f"{command} {WORDS}"


@pytest.mark.parametrize(
    "show", [print_json, print_markup, print_verbatim, lambda text: print_result(keep_whole(text))]
)
def test_data_is_not_wrapped(show):
    with on_terminal() as screen:
        show(WORDS)
    assert screen.text.strip('"\n') == WORDS
