"""Render templates strictly, in a sandbox in which an untrusted patch can be safely checked, rendered and previewed.

Jinja's own sandbox only blocks Python's internals. This one uses allowlists for syntax, attributes and calls
(``allowed_syntax``) and filters (``filters``), and counts every step (``limits``). The output never
depends on time, randomness, the environment or set order.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache, partial, reduce
from types import TracebackType
from typing import Any, override

from jinja2 import StrictUndefined, Template, TemplateError, TemplateSyntaxError, UndefinedError, nodes
from jinja2.ext import Extension
from jinja2.lexer import Token, TokenStream
from jinja2.runtime import Undefined
from jinja2.sandbox import ImmutableSandboxedEnvironment
from jinja2.utils import missing

from talos_stacks.findings import did_you_mean
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.templates.allowed_syntax import (
    ATTRIBUTES,
    ForbiddenSyntaxError,
    allowed_names,
    check_syntax,
)
from talos_stacks.machineconfig.templates.deprecated import find_variable
from talos_stacks.machineconfig.templates.filters import COUNTING, FILTERS, TESTS, finalize_output
from talos_stacks.machineconfig.templates.limits import (
    MAX_TEMPLATE_LENGTH,
    MeteredContext,
    TemplateRejectedError,
    check_arithmetic,
    join_output,
    secret_access_error,
)
from talos_stacks.machineconfig.templates.reuse import READ, Names, ReadRecorder, record_read
from talos_stacks.topology import Node, Topology, Zone

NAMES = ("node", "cluster", "facts", "secret", "include")
_MAX_LISTED = 12
_MAX_NAME_LENGTH = 60
_INDEXABLE: Any = (Mapping, list, tuple, range, str)
_NUMBER = re.compile("\ue000([0-9]+)\ue001")
_LEADING = re.compile("(?:\ue000[0-9]+\ue001)*\ue000([0-9]+)\ue001")
_SYNTAX_HINT = "fix the syntax, or put text for other tools between {% raw %} and {% endraw %}"
_MAX_LINE_LENGTH = 400
"""How many characters of a line are searched for the failing expression."""


class UnknownNameError(UndefinedError):
    """An undefined name. ``owner`` is the object that lacks it, or Jinja's ``missing`` for a top-level name."""

    def __init__(self, owner: object, name: object, message: str | None = None) -> None:
        """Discard Jinja's ``message``, which refers to Python types."""
        super().__init__("is undefined")
        self.owner, self.name = owner, str(name)

    def describe(self, line: str, variables: Mapping[str, object]) -> tuple[str, str]:
        """Return the message and the hint. ``line`` is the text of the template line that failed."""
        if self.owner is missing:
            # Other tools call the node `host`, or make each of its keys a variable.
            attribute = re.search(rf"\b{re.escape(self.name)}(?:\.data)?(?:\.|\[\s*['\"])(\w+)", line)
            suggestion = did_you_mean(self.name, NAMES)
            hint = _data_hint(self.name, variables)
            if attribute and not hint and not suggestion:
                hint = _node_hint(attribute[1], variables)
            return f"{self.name} is not defined{suggestion}", hint or f"available names: {', '.join(NAMES)}"
        expression = _owner_expression(line, self.name) or _owner_label(self.owner)
        message = f"{expression} has no {self.name}"
        if hint := _data_hint(self.name, {expression: self.owner}):
            return message, hint
        members = sorted(set(_members(self.owner)))
        return message + did_you_mean(self.name, members), _hint(expression, self.name, members)


class ExplainedUndefined(StrictUndefined):
    """An undefined value whose error names its owner and the most similar known name."""

    __slots__ = ()

    def __init__(
        self,
        hint: str | None = None,
        obj: object = missing,
        name: str | None = None,
        exc: type[UndefinedError] = UndefinedError,
    ) -> None:
        super().__init__(hint, obj, name, partial(UnknownNameError, obj, name))  # type: ignore[arg-type]


def _owner_expression(line: str, name: str) -> str:
    """Return the expression before a name, such as ``node.data`` in ``node.data.rack``, or "" if it is ambiguous."""
    word = re.escape(name)
    before = rf"(?<![\w.\]])([A-Za-z_](?:[\w.]|\[[^\]]*\])*?)(?:\.{word}\b|\[\s*['\"]{word}['\"]\s*\])"
    candidates = set(re.findall(before, line))
    return candidates.pop() if len(candidates) == 1 else ""


def _owner_label(owner: object) -> str:
    if isinstance(owner, Node | Topology):
        return "node" if isinstance(owner, Node) else "cluster"
    return "a map" if isinstance(owner, Mapping) else "a value"


def _data_hint(name: str, owners: Mapping[str, object]) -> str:
    """Return how to read a key that one of the owners has in its ``data``, or else ""."""
    for expression, owner in owners.items():
        if isinstance(owner, Node | Topology | Zone) and name in owner.data:
            return f"the stack file has {name} under data, so use {expression}.data.{name}"
    return ""


def _node_hint(name: str, variables: Mapping[str, object]) -> str:
    """Return how to read a key of the node or of ``data``, or else ""."""
    if name in _members(variables.get("node", {})):
        return f"use node.{name}"
    return _data_hint(name, variables)


def _hint(expression: str, name: str, members: list[str]) -> str:
    parent, _, last = expression.rpartition(".")
    if last == "data" and parent:
        owner = "zone" if ".zones" in f".{parent}" else parent
        return f"set it in the stack file (data: {{{name}: ...}} on the {owner})"
    more = ", ..." if len(members) > _MAX_LISTED else ""
    return f"available: {', '.join(members[:_MAX_LISTED])}{more}" if members else "it is empty"


def _members(value: object) -> Iterable[str]:
    if isinstance(value, Mapping):
        return map(str, value)
    return allowed_names(type(value))


class Sandbox(ImmutableSandboxedEnvironment):
    """A Jinja environment that permits only allowlisted operations."""

    intercepted_binops = frozenset(("+", "-", "*", "/", "//", "%", "**"))
    context_class = MeteredContext

    def __init__(self, **options: Any) -> None:
        """``options`` are Jinja's lexer and extension options."""
        super().__init__(undefined=ExplainedUndefined, finalize=finalize_output, optimized=False, **options)
        self.globals = {"range": range}
        self.filters = {**FILTERS, **COUNTING, READ: record_read}
        self.tests = TESTS

    @override
    def _parse(self, source: str, name: str | None, filename: str | None) -> nodes.Template:
        template = check_syntax(super()._parse(source, name, filename))
        ReadRecorder().generic_visit(template)
        return template

    @override
    def getattr(self, obj: Any, attribute: str) -> Any:
        """Read an allowed attribute, or else the entry with that key."""
        if attribute in allowed_names(type(obj)):
            try:
                return getattr(obj, ATTRIBUTES.get(attribute, attribute))
            except AttributeError:
                return self.undefined(obj=obj, name=attribute)
        if variable := find_variable(obj, attribute):
            return variable.value(obj)
        return self._item(obj, attribute)

    @override
    def getitem(self, obj: Any, argument: Any) -> Any:
        """Read an entry of a map or list, or else an allowed attribute."""
        if isinstance(argument, str) and not isinstance(obj, Mapping):
            return self.getattr(obj, argument)
        return self._item(obj, argument)

    def _item(self, obj: Any, argument: Any) -> Any:
        if any(isinstance(operand, str) and has_placeholder(operand) for operand in (obj, argument)):
            raise secret_access_error()
        if isinstance(obj, _INDEXABLE) and isinstance(argument, str | int):
            try:
                return obj[argument]
            except LookupError, TypeError:
                pass
        if isinstance(obj, Undefined):
            str(obj)  # raises, with the undefined name in the error
        # Show only strings and numbers in the message, since formatting anything else could take unbounded time.
        name = str(argument)[:_MAX_NAME_LENGTH] if isinstance(argument, str | int) else "such entry"
        return self.undefined(obj=obj, name=name)

    @override
    def call(self, context: MeteredContext, called: Any, *arguments: Any, **kwargs: Any) -> Any:  # type: ignore[override]
        """Make a call that the syntax check allowed, and charge for its arguments and result."""
        kwargs = {name: value for name, value in kwargs.items() if not name.startswith("_")}  # drop Jinja's internals
        receiver = getattr(called, "__self__", None)
        # Only include() takes `secrets`, and inserts them without reading them.
        read = [value for name, value in kwargs.items() if name != "secrets"]
        context.charge(*arguments, *read, receiver if isinstance(receiver, str) else None)
        context.charge(kwargs.get("secrets"), reads=False)
        result = called(*arguments, **kwargs)
        if isinstance(result, str) and has_placeholder(result):
            context.holds_secrets = True
        context.charge(result, reads=False)
        return result

    @override
    def call_binop(self, context: MeteredContext, operator: str, left: Any, right: Any) -> Any:  # type: ignore[override]
        check_arithmetic(operator, left, right)
        context.charge(left, right)
        result = super().call_binop(context, operator, left, right)
        context.charge(result, reads=False)
        return result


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

    @override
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


def read_variable(values: Mapping[str, object], names: Names) -> object:
    """Return what a template would get for a variable and its attributes, or the error that it would fail with."""
    try:
        return reduce(_environment().getattr, names[1:], values[names[0]])
    except Exception as error:  # rendering reports it, if the template gets that far
        return error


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
    parts = [part.strip() for part in re.findall(r"\{[{%]-?(.*?)-?[%}]\}", line)]
    if len(parts) > 1:
        return f"one of `{'` and `'.join(parts)}` "
    return f"{parts[0]} " if parts else ""
