"""YAML syntax errors caused by a tab or a misaligned line are reported as such."""

import pytest

from talos_stacks.machinery.yaml.indentation import indentation_error

MISALIGNED = "the indentation does not match the lines above"


@pytest.mark.parametrize(
    ("text", "line", "fault"),
    [
        ("a:\n\tb: 1\n", 2, "the line is indented with a tab, but YAML allows only spaces"),
        ("a:\n  b: 1\n   c: 2\n", 3, MISALIGNED),
        ("a:\n    b: 1\n  c: 2\n", 3, MISALIGNED),
        ("a:\n  - b: 1\n   c: 2\n", 3, MISALIGNED),
        ("a:\n  - b: 1\n    c: ]\n", 3, None),
        ("a:\n  - b: 1\n  - c: ]\n", 3, None),
        ("a:\n  b: |\n    x\n   y\n  c: ]\n", 5, None),
        ("a:\n  b: 1\nc: ]\n", 3, None),
        ("a: [1,\n      ]]\n", 2, None),
        ("a: 1\n  # a comment\nb: ]\n", 3, None),
        ("]\n", 1, None),
        ("a: [\n", 7, None),
        ("a: [\n", None, None),
    ],
)
def test_indentation_errors_are_diagnosed(text: str, line: int | None, fault: str | None) -> None:
    assert indentation_error(text, line) == fault
