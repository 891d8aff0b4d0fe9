"""talhelper's variables, by the rules of joho/godotenv 1.5 and a8m/envsubst 1.4."""

import pytest

from talos_stacks.migration.sources.talhelper import names_in, parse_variables, substitute


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("A: v1.13.5   # a comment", "v1.13.5"),
        ("A: one#two", "one#two"),
        ("export A=one", "one"),
        ("A: '$FIRST # \\n'", "$FIRST # \\n"),
        ('A: "one\\ntwo \\"${FIRST}\\" three"', 'one\ntwo "first" three'),
        ("A: pa$UNSETword$lower\\$FIRST", "paword$lower$FIRST"),
    ],
)
def test_talenv_is_read_as_a_dotenv_file(line: str, value: str) -> None:
    assert parse_variables(f"---\n# B: no\nFIRST: first\n{line}\n") == {"FIRST": "first", "A": value}


def test_variables_are_substituted_at_any_depth() -> None:
    template = {"nodes": [{"ip": "${NET}.$HOST", "disk": "${DISK:-$OTHER}", "text": "$$NET ${NET:+set}", "mtu": 1500}]}
    node = {"ip": "10.1.0.11", "disk": "sda", "text": "$NET set", "mtu": 1500}
    assert substitute(template, {"NET": "10.1.0", "HOST": "11", "OTHER": "sda"}) == {"nodes": [node]}


def test_defaults_count_as_references_and_escapes_do_not() -> None:
    assert names_in("${A:-$B} $C $$D") == {"A", "B", "C"}
