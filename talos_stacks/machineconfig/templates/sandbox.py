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

from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.templates.allowed_attributes import ATTRIBUTES, allowed_names
from talos_stacks.machineconfig.templates.allowed_syntax import check_syntax
from talos_stacks.machineconfig.templates.deprecated import find_variable
from talos_stacks.machineconfig.templates.filters import COUNTING, FILTERS, TESTS, finalize_output
from talos_stacks.machineconfig.templates.limits import MeteredContext, check_arithmetic, secret_access_error
from talos_stacks.machineconfig.templates.undefined import ExplainedUndefined

_MAX_NAME_LENGTH = 60
"""The maximum length of a name in a message."""

_INDEXABLE: Any = (Mapping, list, tuple, range, str)


class Sandbox(ImmutableSandboxedEnvironment):
    """A Jinja environment that permits only allowlisted operations."""

    intercepted_binops = frozenset(("+", "-", "*", "/", "//", "%", "**"))
    context_class = MeteredContext

    def __init__(self, **options: Any) -> None:
        """``options`` are Jinja's lexer and extension options."""
        super().__init__(undefined=ExplainedUndefined, finalize=finalize_output, optimized=False, **options)
        self.globals = {"range": range}
        self.filters = {**FILTERS, **COUNTING}
        self.tests = TESTS

    def _parse(self, source: str, name: str | None, filename: str | None) -> nodes.Template:
        return check_syntax(super()._parse(source, name, filename))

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
            except (LookupError, TypeError):
                pass
        if isinstance(obj, Undefined):
            str(obj)  # raises, with the undefined name in the error
        # Show only strings and numbers in the message, since formatting anything else could take unbounded time.
        name = str(argument)[:_MAX_NAME_LENGTH] if isinstance(argument, str | int) else "such entry"
        return self.undefined(obj=obj, name=name)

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

    def call_binop(self, context: MeteredContext, operator: str, left: Any, right: Any) -> Any:  # type: ignore[override]
        """Apply an operator, unless the result would be unreasonably large."""
        check_arithmetic(operator, left, right)
        context.charge(left, right)
        result = super().call_binop(context, operator, left, right)
        context.charge(result, reads=False)
        return result
