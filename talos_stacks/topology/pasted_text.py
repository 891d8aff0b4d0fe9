"""Find the quotes and invisible characters that come with text from a web page or a word processor."""

from collections.abc import Iterator
from typing import Annotated

from pydantic import AfterValidator

from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding
from talos_stacks.topology.model import reject
from talos_stacks.topology.types import Interface, Text
from talos_stacks.topology.unknown_values import OutputKind

_QUOTES = tuple("\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb")
_FREE_TEXT = ("data", "reason")
_HINT = "type the value again, without quotes or with straight ones"


def warn_of_pasted_text(cluster: object) -> Iterator[Finding]:
    """Warn about such characters in any value. This is no error, because OpenStack, for one, allows them in names."""
    for path, value in walk(cluster):
        is_suspect = isinstance(value, str) and not value.isascii() and not any(key in path for key in _FREE_TEXT)
        if is_suspect and (problem := _describe(value)):
            yield Finding.at(path, value, problem, f"unless that is intended, {_HINT}")


def _describe(value: str) -> str:
    if value.startswith(_QUOTES) or value.endswith(_QUOTES):
        return "has curly quotes, which YAML reads as a part of the value"
    for character in value:
        if not character.isascii() and not character.isprintable():
            return f"has the invisible character U+{ord(character):04X}"
    return ""


def _require_ascii(value: str) -> str:
    for character in value:
        if not character.isascii():
            reject(_describe(value) or f"has the character U+{ord(character):04X}, which is not ASCII", _HINT)
    return value


AsciiName = Annotated[Text, AfterValidator(_require_ascii)]
"""A name on a platform that has only ASCII names, such as a Proxmox VE datastore or a Scaleway Instance type."""
Bridge = Annotated[Interface, AfterValidator(_require_ascii), OutputKind.NAME]
