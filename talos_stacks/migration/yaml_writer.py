"""Write stack files and patch templates: values to fill in, references to secrets, expressions and notes."""

import json
import re
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.yaml.editing import WIDTH, Annotated, Excerpt, Inline, block_lines
from talos_stacks.machinery.yaml.emit import Verbatim
from talos_stacks.machinery.yaml.spans import Comments
from talos_stacks.topology.schema import CLUSTER_KEY

_TEMPLATE = re.compile(r"\{[{%#]")


@dataclass(frozen=True)
class Commented:
    """A value with comments above it."""

    value: Any
    notes: tuple[str, ...]


@dataclass(frozen=True)
class Blank:
    """A value that the user must fill in. It is written as null, which `check` rejects for a required key."""

    description: str
    placeholder: Any = None
    """The placeholder that lets the rest of the file be validated."""
    text: str = ""
    """The YAML to write instead of null, for an optional key."""


@dataclass(frozen=True)
class SecretReference:
    """A reference to a stack secret, written as a call of the template function ``secret``."""

    name: str
    is_number: bool = False
    """Whether the secret is written without quotes, as a numeric or Boolean field requires."""
    tag: str = ""
    """The YAML tag that gives the secret its type in a free-form map, such as ``!!int``."""


@dataclass(frozen=True)
class Expression:
    """A template expression. Its text must be usable as the operand of a filter."""

    text: str

    @classmethod
    def joining(cls, *terms: str) -> Expression:
        return cls(terms[0] if len(terms) == 1 else f"({' ~ '.join(terms)})")


def literal(text: str) -> str:
    """Return a string as it is written in a template expression."""
    return json.dumps(text, ensure_ascii=False)


def block(values: Mapping[str, Any], indent: str = "") -> Iterator[str]:
    return block_lines({_scalar(key): _plain(value, indent) for key, value in values.items()}, indent)


def stack_file(about: Iterable[str], cluster: Mapping[str, Any]) -> str:
    """Return the text of a stack file, with ``about`` as header comments."""
    head = [
        "# yaml-language-server: $schema=docs/stack.schema.json",
        *(line for text in about for line in comment(text)),
    ]
    return "\n".join([*head, *block({"config": {CLUSTER_KEY: cluster}})]) + "\n"


def comment(text: str, indent: str = "") -> Iterator[str]:
    start = f"{indent}# "
    yield from textwrap.wrap(text, WIDTH, initial_indent=start, subsequent_indent=start, break_on_hyphens=False)


def _plain(value: Any, indent: str) -> Any:
    """Translate a value to the types that ``block_lines`` writes. ``indent`` is that of its key or dash."""
    if isinstance(value, Commented):
        lines = (line.lstrip() for line in comment(" ".join(value.notes), indent))
        value = Annotated(value.value, Comments(tuple(lines)))
    if isinstance(value, Annotated):
        return Annotated(_plain(value.value, indent), value.comments)
    if isinstance(value, Mapping):
        entries = {_scalar(key): _plain(item, f"{indent}  ") for key, item in value.items()}
        return Inline(entries) if isinstance(value, Inline) else entries
    if isinstance(value, list | tuple):
        return [_plain(item, f"{indent}  ") for item in value]
    return _scalar(value)


def _scalar(value: Any) -> Any:
    if isinstance(value, Blank):
        written = f" {value.text}" if value.text else ""
        return Excerpt(f"{written} # fill in: {value.description}")
    if isinstance(value, SecretReference):
        call = f'{{{{ secret("{value.name}"){"" if value.is_number else " | flow"} }}}}'
        return Verbatim(f"{value.tag} {call}".lstrip())
    if isinstance(value, str) and _TEMPLATE.search(value):
        value = Expression(literal(value))
    return Verbatim(f"{{{{ {value.text} | flow }}}}") if isinstance(value, Expression) else value
