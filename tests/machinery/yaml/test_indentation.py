"""YAML syntax errors caused by a tab or a misaligned line are reported as such."""

import pytest

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import indentation_error, parse_entries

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


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        ("a:\n  b: 1\n<<<<<<< HEAD\n  c: 2\n=======\n  c: 3\n>>>>>>> main\n", 3, "Git conflict marker"),
        ("a:\n  b: 1\n  c: 3\n>>>>>>> main\n  d: 4\n", 4, "Git conflict marker"),
        ("a:\n  b:\n\u00a0\u00a0\u00a0\u00a0c: 1\n    d: 2\n", 3, "no-break"),
        ("a:\n  b:\n    c: 1\n  \u2003\u2003d: 2\n    e: 3\n", 4, "no-break"),
    ],
)
def test_merged_or_pasted_text_is_named_as_the_cause(text, line, cause):
    with pytest.raises(ConfigError) as caught:
        parse_entries(text)
    (problem,) = caught.value.problems
    assert problem.line == line and cause in problem.message
