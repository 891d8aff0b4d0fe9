"""Read and substitute talhelper's variables, to find node addresses, schematics and secrets.

talhelper reads talenv.yaml as a dotenv file, with joho/godotenv, and substitutes with a8m/envsubst.
"""

import re
from collections.abc import Mapping
from typing import Any

_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>[\w.]+)[ \t]*[:=][ \t]*
    (?:'(?P<single>(?:\\'|[^'])*)'|"(?P<double>(?:\\"|[^"])*)"|(?P<plain>.*))""",
    re.MULTILINE | re.VERBOSE,
)
_COMMENT = re.compile(r"(.*)\s#.*")
_ESCAPE = re.compile(r"\\([^$])")
_EARLIER_VARIABLE = re.compile(r"(?P<escape>\\)?\$\(?\{?(?P<name>[A-Z0-9_]+)?\}?")
_REFERENCE = re.compile(r"\$(?:\$|(?P<bare>\w+)|\{(?P<name>\w+)(?:(?P<operator>:?[-=+])(?P<other>[^}]*))?\})")


def parse_variables(text: str) -> dict[str, str]:
    """Return the variables in a talenv file."""
    variables: dict[str, str] = {}

    def expand(match: re.Match[str]) -> str:
        if match["escape"]:
            return match[0][1:]
        return variables.get(match["name"], "") if match["name"] else match[0]

    for match in _ASSIGNMENT.finditer(text):
        if match["single"] is not None:
            value = match["single"].strip("'")
        elif match["double"] is not None:
            unescaped = _ESCAPE.sub(lambda escape: {"n": "\n", "r": "\r"}.get(escape[1], escape[1]), match["double"])
            value = _EARLIER_VARIABLE.sub(expand, unescaped)
        else:
            value = _EARLIER_VARIABLE.sub(expand, _COMMENT.sub(r"\1", match["plain"]).strip())
        variables[match["name"]] = value
    return variables


def names_in(text: str) -> set[str]:
    """Return the variables that a text refers to."""
    names = set()
    for match in _REFERENCE.finditer(text):
        names |= {match["bare"] or match["name"], *names_in(match["other"] or "")}
    return {name for name in names if name}


def substitute(value: Any, variables: Mapping[str, str]) -> Any:
    """Return a copy with the variables replaced in every string. An unset variable is talhelper's to report."""

    def replacement(match: re.Match[str]) -> str:
        name = match["bare"] or match["name"]
        if not name:
            return "$"
        current, other = variables.get(name, ""), str(substitute(match["other"] or "", variables))
        if (match["operator"] or "").endswith("+"):
            return other if name in variables else ""
        return current or other

    if isinstance(value, dict):
        return {key: substitute(item, variables) for key, item in value.items()}
    if isinstance(value, list):
        return [substitute(item, variables) for item in value]
    return _REFERENCE.sub(replacement, value) if isinstance(value, str) else value
