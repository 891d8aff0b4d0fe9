"""Strings are quoted exactly as by Talos's YAML encoder."""

import pytest

from talos_stacks.machinery.yaml.emit import format_scalar


@pytest.mark.parametrize(
    "value",
    [
        *("2379-2380", "::1", "fe80::1/64", "2024-13-02", "0b12", "0xzz", "08x", "1e400", "tRue", "nan", "_1"),
        *("a,b", "a]", "$x", "?a", ":a", "-a", "a{b}", "a'b", 'a"b', "1.5.6", "10:61", "é", "日本"),
        "0xffffffffffffffffffff",
        "99999:99a",
    ],
)
def test_unambiguous_strings_are_not_quoted(value: str) -> None:
    assert format_scalar(value, "    ") == value


@pytest.mark.parametrize(
    "value",
    [
        *("0000:18:00.0", "12:30:45", "2024-01-02", "2024-1-2", "2024-01-02T03:04:05Z", "08", "0o17", "0x1f", "1_000"),
        *("99999999999999999999", "1e3", ".5", "+.inf", ".NaN", "yes", "Off", "n", "null", "~", "", "<<", "true"),
    ],
)
def test_strings_that_resemble_other_types_are_double_quoted(value: str) -> None:
    assert format_scalar(value, "    ") == f'"{value}"'


@pytest.mark.parametrize(
    "value", ["- a", "#a", "a #b", "a: b", "a:", "!a", "{a}", "[a]", "*a", "|", "%a", "@a", " a", "---"]
)
def test_strings_with_yaml_indicators_are_single_quoted(value: str) -> None:
    assert format_scalar(value, "    ") == f"'{value}'"


@pytest.mark.parametrize(
    ("value", "written"),
    [
        ("a\nb", "|-\n    a\n    b"),
        ("a\n\nb\n", "|\n    a\n\n    b"),
        ("a\n\n", "|+\n    a\n"),
        ("a \nb", '"a \\nb"'),
        ("\n", '"\\n"'),
        ("a\tb", '"a\\tb"'),
        ("\x7f\x85\U0001f600\r", '"\\x7F\\N\\U0001F600\\r"'),
    ],
)
def test_multiline_strings_become_blocks_where_possible(value: str, written: str) -> None:
    assert format_scalar(value, "    ") == written
