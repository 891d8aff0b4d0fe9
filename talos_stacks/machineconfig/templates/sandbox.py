"""The Jinja sandbox, in which an untrusted patch can be safely checked, rendered and previewed.

Jinja's own sandbox only blocks Python's internals. This one uses allowlists for syntax (``allowed_syntax``), attributes
and calls (``allowed_attributes``) and filters (``filters``), and counts every step (``limits``). The output never
depends on time, randomness, the environment or set order.
"""

from collections.abc import Mapping
from typing import Any

from jinja2 import nodes
from jinja2.runtime import Undefined
from jinja2.sandbox import ImmutableSandboxedEnvironment

from talos_stacks.machineconfig.placeholder import holds_placeholder
from talos_stacks.machineconfig.templates.allowed_attributes import names_of
from talos_stacks.machineconfig.templates.allowed_syntax import checked
from talos_stacks.machineconfig.templates.deprecated import find_variable
from talos_stacks.machineconfig.templates.filters import COUNTING, FILTERS, TESTS, written
from talos_stacks.machineconfig.templates.limits import Bounded, check_sum, looks_into_a_secret
from talos_stacks.machineconfig.templates.undefined import ExplainedUndefined

_MAX_NAME_LENGTH = 60
"""The maximum length of a name in a message."""

_INDEXABLE: Any = (Mapping, list, tuple, range, str)


class Sandbox(ImmutableSandboxedEnvironment):
    """A Jinja environment that permits only allowlisted operations."""

    intercepted_binops = frozenset(("+", "-", "*", "/", "//", "%", "**"))
    context_class = Bounded

    def __init__(self, **options: Any) -> None:
        """``options`` are Jinja's lexer and extension options."""
        super().__init__(undefined=ExplainedUndefined, finalize=written, optimized=False, **options)
        self.globals = {"range": range}
        self.filters = {**FILTERS, **COUNTING}
        self.tests = TESTS

    def _parse(self, source: str, name: str | None, filename: str | None) -> nodes.Template:
        return checked(super()._parse(source, name, filename))

    def getattr(self, obj: Any, attribute: str) -> Any:
        """Read an allowed attribute, or else the entry with that key."""
        if attribute in names_of(type(obj)):
            try:
                return getattr(obj, attribute)
            except AttributeError:
                return self.undefined(obj=obj, name=attribute)
        if variable := find_variable(obj, attribute):
            return variable.value(obj)
        return self._item(obj, attribute)

    def getitem(self, obj: Any, argument: Any) -> Any:
        """Read an entry of a map or list, or else an allowed attribute."""
        if isinstance(argument, str) and not isinstance(obj, Mapping):
            return self.getattr(obj, argument)
        return self._item(obj, argument)

    def _item(self, obj: Any, argument: Any) -> Any:
        if any(isinstance(operand, str) and holds_placeholder(operand) for operand in (obj, argument)):
            raise looks_into_a_secret()
        if isinstance(obj, _INDEXABLE) and isinstance(argument, str | int):
            try:
                return obj[argument]
            except (LookupError, TypeError):
                pass
        if isinstance(obj, Undefined):
            str(obj)  # raises, with the undefined name in the error
        # Show only strings and numbers in the message, since formatting anything else could take unbounded time.
        name = str(argument)[:_MAX_NAME_LENGTH] if isinstance(argument, str | int) else "such entry"
        return self.undefined(obj=obj, name=name)

    def call(self, context: Bounded, called: Any, *arguments: Any, **kwargs: Any) -> Any:  # type: ignore[override]
        """Make a call that the syntax check allowed, and charge for its arguments and result."""
        kwargs = {name: value for name, value in kwargs.items() if not name.startswith("_")}  # drop Jinja's internals
        receiver = getattr(called, "__self__", None)
        context.spend(*arguments, *kwargs.values(), receiver if isinstance(receiver, str) else None)
        result = called(*arguments, **kwargs)
        if isinstance(result, str) and holds_placeholder(result):
            context.holds_secrets = True
        context.spend(result, reads=False)
        return result

    def call_binop(self, context: Bounded, operator: str, left: Any, right: Any) -> Any:  # type: ignore[override]
        """Apply an operator, unless the result would be unreasonably large."""
        check_sum(operator, left, right)
        context.spend(left, right)
        result = super().call_binop(context, operator, left, right)
        context.spend(result, reads=False)
        return result
