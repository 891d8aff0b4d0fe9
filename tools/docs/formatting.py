"""Build Markdown that both Git hosts and MkDocs render correctly."""

import re
from collections.abc import Iterable, Sequence

from talos_stacks.project.manual import anchor_of

_CODE_SPAN = re.compile(r"(`+[^`]+`+)")
_LOWERCASE_NAMES = ("containerd", "etcd", "kubeadm")
_LITERAL = re.compile(
    r"""
    [\w./-]*(?:<[^<>]+>(?:[\w./-]*[\w/])?-?)+   # a placeholder, which would be taken for an HTML tag
    | (?<![\w-])--[a-z][a-z-]*                  # an option
    | \$[A-Z_]+                                 # a variable, which would be taken for math
    """,
    re.VERBOSE,
)


def prose(text: str) -> str:
    """Convert plain text to one line of Markdown, in which options, variables and placeholders are code."""
    parts = _CODE_SPAN.split(" ".join(text.replace("``", "`").split()))
    return "".join(part if part.startswith("`") else _LITERAL.sub(r"`\g<0>`", part) for part in parts)


def sentence(text: str) -> str:
    """Convert a lowercase phrase, such as the help of an option, to a sentence."""
    start = text[0] if text.startswith(_LOWERCASE_NAMES) else text[0].upper()
    return prose(f"{start}{text[1:].removesuffix('.')}.")


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table. The cells are Markdown."""
    lines = (header, ["---"] * len(header), *rows)
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |" for line in lines)


def code_block(language: str, text: str) -> str:
    """Return a fenced code block."""
    return f"```{language}\n{text}\n```"


def link_to(heading: str, text: str, page: str = "") -> str:
    """Return a link to a heading, by default on the same page."""
    return f"[{text}]({page}#{anchor_of(heading)})"
