"""Write YAML in the style of this project's stack files and patches: two-space indents, comments above their keys."""

import json
import re
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.yaml.emit import format_scalar
from talos_stacks.machinery.yaml.spans import Comments
from talos_stacks.topology.schema import CLUSTER_KEY

_WIDTH = 116
_TEMPLATE = re.compile(r"\{[{%#]")
_FLOW_SAFE = re.compile(r"[^,\[\]{}\n#]*")


@dataclass(frozen=True)
class Commented:
    """A value with comments above it."""

    value: Any
    notes: tuple[str, ...]


@dataclass(frozen=True)
class Annotated:
    """A value with comments that are written as they are."""

    value: Any
    comments: Comments


class Inline(dict[str, Any]):
    """A map that is written on one line if it fits."""


@dataclass(frozen=True)
class Blank:
    """A value that the user must fill in. It is written as null, which `check` rejects."""

    description: str
    placeholder: Any = None
    """The placeholder that lets the rest of the file be validated."""


@dataclass(frozen=True)
class SecretReference:
    """A reference to a stack secret, written as a call of the template function ``secret``."""

    name: str
    is_number: bool = False
    """Whether the secret is written without quotes, as a numeric field requires."""


@dataclass(frozen=True)
class Expression:
    """A template expression. Its text must be usable as the operand of a filter."""

    text: str

    @classmethod
    def joining(cls, *terms: str) -> "Expression":
        """Return the expression that concatenates others."""
        return cls(terms[0] if len(terms) == 1 else f"({' ~ '.join(terms)})")


def literal(text: str) -> str:
    """Return a string as it is written in a template expression."""
    return json.dumps(text, ensure_ascii=False)


def block(values: Mapping[str, Any], indent: str = "") -> Iterator[str]:
    """Yield the lines of a map."""
    for key, value in values.items():
        if isinstance(value, Commented):
            yield from comment(" ".join(value.notes), indent)
            value = value.value
        yield from _entry(f"{indent}{_scalar(key, '')}:", value, indent)


def stack_file(about: Iterable[str], cluster: Mapping[str, Any]) -> str:
    """Return the text of a stack file, with ``about`` as header comments."""
    head = [
        "# yaml-language-server: $schema=docs/stack.schema.json",
        *(line for text in about for line in comment(text)),
    ]
    return "\n".join([*head, *block({"config": {CLUSTER_KEY: cluster}})]) + "\n"


def comment(text: str, indent: str = "") -> Iterator[str]:
    """Yield the lines of a comment."""
    start = f"{indent}# "
    yield from textwrap.wrap(text, _WIDTH, initial_indent=start, subsequent_indent=start, break_on_hyphens=False)


def _entry(key: str, value: Any, indent: str) -> Iterator[str]:
    if isinstance(value, Annotated):
        yield from _annotated(value.comments, list(_entry(key, value.value, indent)), indent)
    elif isinstance(value, Blank):
        yield f"{key} # fill in: {value.description}"
    elif isinstance(value, Inline) and (line := _inline(key, value)):
        yield line
    elif isinstance(value, Mapping) and value:
        yield key
        yield from block(value, f"{indent}  ")
    elif isinstance(value, Sequence) and not isinstance(value, str) and value:
        yield from _list(key, value, indent)
    else:
        yield f"{key} {_scalar(value, f'{indent}  ')}"


def _annotated(comments: Comments, rows: list[str], indent: str) -> Iterator[str]:
    """Yield an entry with its comments. One beside a value of several lines would become part of that value."""
    beside = "" if "\n" in rows[0] or rows[0].lstrip().startswith("#") else comments.beside
    yield from (f"{indent}{line}" for line in (*comments.above, "" if beside else comments.beside) if line)
    yield f"{rows[0]} {beside}" if beside else rows[0]
    yield from rows[1:]


def _flow_texts(values: Iterable[Any]) -> list[str]:
    return ["{" if isinstance(one, Mapping | list | tuple | Annotated | Blank) else _scalar(one, "") for one in values]


def _inline(key: str, values: Mapping[str, Any]) -> str:
    texts = [f"{name}: {text}" for name, text in zip(values, _flow_texts(values.values()), strict=True)]
    line = f"{key} {{ {', '.join(texts)} }}"
    return line if len(line) <= _WIDTH and all(map(_FLOW_SAFE.fullmatch, texts)) else ""


def _list(key: str, values: Sequence[Any], indent: str) -> Iterator[str]:
    texts = _flow_texts(values)
    line = f"{key} [{', '.join(texts)}]"
    if len(line) <= _WIDTH and all(map(_FLOW_SAFE.fullmatch, texts)):
        yield line
        return
    yield key
    for item in values:
        value, comments = (item.value, item.comments) if isinstance(item, Annotated) else (item, Comments())
        is_block = isinstance(value, Mapping) and value
        rows = list(block(value, f"{indent}    ") if is_block else _entry("", value, f"{indent}  "))
        while rows[0].lstrip().startswith("#"):  # the comments above the first key
            comments = Comments((*comments.above, rows.pop(0).lstrip()), comments.beside)
        yield from _annotated(comments, [f"{indent}  - {rows[0].strip()}", *rows[1:]], f"{indent}  ")


def _scalar(value: Any, indent: str) -> str:
    if isinstance(value, SecretReference):
        return f'{{{{ secret("{value.name}"){"" if value.is_number else " | flow"} }}}}'
    if isinstance(value, Expression):
        return f"{{{{ {value.text} | flow }}}}"
    if isinstance(value, str) and _TEMPLATE.search(value):
        return _scalar(Expression(literal(value)), indent)
    if isinstance(value, Mapping | list | tuple):
        return "{}" if isinstance(value, Mapping) else "[]"
    return format_scalar(value, indent)
