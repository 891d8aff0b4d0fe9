"""The checker of terminal output finds what it should, and nothing else."""

import sys

import pytest

from tests.terminal import final_text, layout_problems, on_terminal

PROSE = "word " * 17


@pytest.mark.parametrize(
    "text",
    [
        PROSE,
        f"{PROSE}`talos-stacks up`",
        f"{PROSE}a/b",
        f"  talos-stacks up  {PROSE}",
        f"{'x' * 75} s3://BUCKET",
        "?[1mNAME?[0m",
        "\x1b[1mNAME\x1b[0\nm",
        "\x1b[31merror",
    ],
)
def test_problem_is_found(text):
    assert layout_problems(text)


@pytest.mark.parametrize(
    "text",
    [
        f"\x1b[1m{'x' * 80}\x1b[0m",
        f"  log  {'/folder' * 12}",
        f"  resume with   talos-stacks {PROSE}--all",
        f"  `kubectl {PROSE}`.",
        f"{'x' * 50}\r{'x' * 50}",
    ],
)
def test_commands_paths_and_redrawn_lines_are_accepted(text):
    assert layout_problems(text) == []


def test_erased_lines_are_not_in_the_final_text():
    assert final_text("a\n\r\x1b[Kclock\r\x1b[Krow\n\r\x1b[2K\x1b[1A\x1b[2K\x1b[1mb\x1b[0m\n") == "a\nb\n"


def test_both_streams_are_one_terminal():
    with on_terminal() as screen:
        sys.stdout.write(f"{sys.stdout.isatty()}\n")
        sys.stderr.write("x" * 100_000)
    assert screen.text == "True\n" + "x" * 100_000
