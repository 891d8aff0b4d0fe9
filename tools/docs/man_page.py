"""Write the man page, from the commands. `make man` runs this module."""

from collections.abc import Iterator

import click

from tools import ROOT
from tools.docs.help_text import all_commands, root_context, synopsis

FILE = ROOT / "docs/talos-stacks.1"


def page_text() -> str:
    """Return the man page, in roff."""
    lines = [".TH TALOS\\-STACKS 1", ".nh", ".ad l", ".SH NAME"]
    lines += [r"talos\-stacks \- Talos Linux clusters, from one stack file each", ".SH DESCRIPTION"]
    lines += [*_command_lines(root_context()), ".SH COMMANDS"]
    for ctx in all_commands():
        lines += [f".SS {_escape(ctx.command_path)}", *_command_lines(ctx)]
    return "\n".join(lines) + "\n"


def _command_lines(ctx: click.Context) -> Iterator[str]:
    yield from (".nf", _escape(synopsis(ctx)), ".fi")
    yield from _paragraphs(ctx.command.help or "")
    for term, meaning in filter(None, (param.get_help_record(ctx) for param in ctx.command.params)):
        yield from (".TP", rf"\fB{_escape(term)}\fR", _escape(meaning))
    yield from _paragraphs(ctx.command.epilog or "")


def _paragraphs(text: str) -> Iterator[str]:
    """Yield the paragraphs. One with indented lines, such as examples, is not filled."""
    for paragraph in text.split("\n\n"):
        yield ".PP"
        yield from (".nf", _escape(paragraph), ".fi") if "\n " in paragraph else (_escape(paragraph),)


def _escape(text: str) -> str:
    """Protect backslashes and hyphens, and the lines that roff would take for a request."""
    lines = text.replace("\\", r"\e").replace("-", r"\-").splitlines()
    return "\n".join(rf"\&{line}" if line.startswith((".", "'")) else line for line in lines)


if __name__ == "__main__":
    FILE.write_text(page_text(), encoding="utf-8")
