"""Split Go source into its declarations and struct fields. This relies on the layout that gofmt enforces."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache

from tools.component_arguments.go_source import strip_comments

_DECLARATION = re.compile(r"^(?=(?:func|type|var|const) )", re.MULTILINE)
_NAME = re.compile(r"\w+ (?:\((?:\w+ )?\*?(\w+)[^)]*\) )?(\w+)")
_GROUP_ENTRY = re.compile(r"^\t(?=\w)", re.MULTILINE)
_STRUCT = re.compile(r"^type (\w+)(?:\[.*\])? struct \{.*\n((?:.*\n)*?)\}", re.MULTILINE)
_FIELD = re.compile(r"((?:^\t//.*\n)*)^\t(?:(\w+) +)?(\S+) +`(.*)`", re.MULTILINE)
_TAG = re.compile(r'(\w+):"([^"]*)"')


@dataclass(frozen=True)
class Field:
    """A struct field that has tags."""

    name: str
    """The key in YAML, or else the name in Go."""
    type: str
    tags: Mapping[str, str]
    is_deprecated: bool


@cache
def read_declarations(text: str) -> dict[str, str]:
    """Return the code of each top-level name, without comments and layout. A method is named ``Type.Method``."""
    declarations: dict[str, str] = {}
    for code in _DECLARATION.split(strip_comments(text))[1:]:
        keyword, _, rest = code.partition(" ")
        if keyword != "func" and rest.startswith("("):
            entries = _GROUP_ENTRY.split(rest.rstrip().removesuffix(")"))[1:]
            declarations |= {entry.split()[0]: " ".join([keyword, *entry.split()]) for entry in entries}
        elif name := _NAME.match(code):
            declarations[".".join(filter(None, name.groups()))] = " ".join(code.split())
    declarations.pop("_", None)
    return declarations


def read_behavior(text: str) -> dict[str, str]:
    """Return the declarations of a file, except its types."""
    return {name: code for name, code in read_declarations(text).items() if not code.startswith("type ")}


def read_values(text: str) -> dict[str, str]:
    """Return the expression of each constant and variable, without a conversion or a parser around a string."""
    return {
        name: re.sub(r'^[\w.]+\((".*")\)$', r"\1", code.partition(" = ")[2])
        for name, code in read_declarations(text).items()
        if code.startswith(("const ", "var "))
    }


@cache
def read_structs(text: str) -> dict[str, list[Field]]:
    """Return the tagged fields of each struct."""
    return {name: [_field(*match) for match in _FIELD.findall(body)] for name, body in _STRUCT.findall(text)}


def _field(comment: str, name: str, type_name: str, tag_text: str) -> Field:
    tags = dict(_TAG.findall(tag_text))
    key = tags.get("yaml", "").partition(",")[0]
    return Field(
        name=key or name or type_name.rpartition(".")[2],
        type=type_name,
        tags=tags,
        is_deprecated="Deprecated:" in comment,
    )
