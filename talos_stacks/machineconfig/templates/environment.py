"""Render templates strictly: undefined names, missing values and non-text values are errors."""

import re
from collections.abc import Iterator
from functools import lru_cache
from types import TracebackType

from jinja2 import Template, TemplateError, TemplateSyntaxError
from jinja2.ext import Extension
from jinja2.lexer import Token, TokenStream

from talos_stacks.machineconfig.templates.allowed_syntax import ForbiddenSyntaxError
from talos_stacks.machineconfig.templates.limits import MAX_TEMPLATE_LENGTH, TemplateRejectedError, join_output
from talos_stacks.machineconfig.templates.sandbox import Sandbox
from talos_stacks.machineconfig.templates.undefined import NAMES, UnknownNameError

_NUMBER = re.compile("\ue000([0-9]+)\ue001")
_LEADING = re.compile("(?:\ue000[0-9]+\ue001)*\ue000([0-9]+)\ue001")

_SYNTAX_HINT = "fix the syntax, or put text for other tools between {% raw %} and {% endraw %}"
_MAX_LINE_LENGTH = 400
"""How many characters of a line are searched for the failing expression."""


class TemplateRenderError(Exception):
    """An error in a template, with its line number.

    ``always`` means that the error occurs for every node, so the file need not be rendered again.
    """

    def __init__(self, line: int | None, message: str, hint: str, *, always: bool = False) -> None:
        """``line`` starts at 1. It is None if the error is not at a specific line."""
        super().__init__(message)
        self.line, self.message, self.hint, self.always = line, message, hint, always


class _LineNumbers(Extension):
    """Tags each line of a template's literal text with its number, to map rendered lines back to the template."""

    def filter_stream(self, stream: TokenStream) -> Iterator[Token]:
        for token in stream:
            if token.type == "data":
                parts = token.value.split("\n")
                numbered = (f"\ue000{token.lineno + index}\ue001{part}" for index, part in enumerate(parts))
                yield Token(token.lineno, "data", "\n".join(numbered))
            else:
                yield token


def render(source: str, name: str, values: dict[str, object]) -> tuple[str, tuple[int, ...]]:
    """Return the rendered text and, for each of its lines, the line number in the template.

    Raises TemplateRenderError. The output is literal: ``$VAR`` is not expanded, and nothing is quoted.
    """
    template = _template(source, name)
    try:
        numbered = join_output(template.root_render_func(template.new_context(values)))
    except Exception as error:  # a template can raise anything
        raise _to_template_error(error, _failing_line(template, name, error.__traceback__), source, values) from None
    return _without_numbers(numbered)


def _template(source: str, name: str) -> Template:
    if len(source) > MAX_TEMPLATE_LENGTH:
        message = f"is longer than the template limit of {MAX_TEMPLATE_LENGTH} characters"
        hint = "move long text to files and include them, or split the template into several patches"
        raise TemplateRenderError(None, message, hint, always=True)
    try:
        return _compile(source, name)
    except ForbiddenSyntaxError as error:
        raise TemplateRenderError(error.line, error.message or "", error.hint, always=True) from None
    except TemplateSyntaxError as error:
        raise TemplateRenderError(error.lineno, error.message or "", _SYNTAX_HINT, always=True) from None
    except Exception as error:  # Jinja itself crashes on some input, which must never end in a traceback
        message = f"is not a valid template ({type(error).__name__})"
        raise TemplateRenderError(None, message, "fix the template", always=True) from None


def _to_template_error(
    error: Exception, line: int | None, source: str, values: dict[str, object]
) -> TemplateRenderError:
    text = source.split("\n")[line - 1][:_MAX_LINE_LENGTH] if line else ""
    expressions = _expressions(text)
    if isinstance(error, TemplateRejectedError):
        return TemplateRenderError(line, f"{expressions}{error.message}", error.hint, always=error.always)
    if isinstance(error, UnknownNameError):
        return TemplateRenderError(line, *error.describe(text, values))
    if isinstance(error, TemplateError):
        return TemplateRenderError(line, str(error.message), f"available names: {', '.join(NAMES)}")
    # The error's message may quote a value, which may be a secret, so show only the error's type.
    return TemplateRenderError(line, f"{expressions}fails ({type(error).__name__})", "fix the template")


@lru_cache(maxsize=1024)
def _compile(source: str, name: str) -> Template:
    environment = _environment()
    code = environment.compile(source, name, name)
    return Template.from_code(environment, code, environment.globals)


@lru_cache(maxsize=1)
def _environment() -> Sandbox:
    return Sandbox(extensions=[_LineNumbers], trim_blocks=True, lstrip_blocks=True, keep_trailing_newline=True)


@lru_cache(maxsize=128)  # most templates render identically for most nodes
def _without_numbers(numbered: str) -> tuple[str, tuple[int, ...]]:
    text, lines, last = [], [], 1
    for line in numbered.split("\n"):
        match = _LEADING.match(line)
        last = int(match[1]) if match else last
        lines.append(last)
        rest = line[match.end() :] if match else line
        text.append(_NUMBER.sub("", rest) if "\ue000" in rest else rest)
    return "\n".join(text), tuple(lines)


def _failing_line(template: Template, name: str, trace: TracebackType | None) -> int | None:
    line = None
    while trace is not None:
        if trace.tb_frame.f_code.co_filename == name:
            line = template.get_corresponding_lineno(trace.tb_lineno)
        trace = trace.tb_next
    return line


def _expressions(line: str) -> str:
    """Return the expressions and statements on a line, to show what failed."""
    parts = [part.strip() for part in re.findall(r"\{[{%]-?(.*?)-?[%}]\}", line)]
    if len(parts) > 1:
        return f"one of `{'` and `'.join(parts)}` "
    return f"{parts[0]} " if parts else ""
