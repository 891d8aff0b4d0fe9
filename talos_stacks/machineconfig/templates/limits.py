"""Limits on a template's steps, output size and integer size. They are enforced at run time, so rendering ends."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any

from jinja2 import TemplateError
from jinja2.runtime import Context, Undefined

from talos_stacks.machineconfig.placeholder import has_placeholder

MAX_OUTPUT_LENGTH = 4 * 2**20
"""The maximum length of a rendered file, in characters. No node accepts a larger config."""
MAX_TEMPLATE_LENGTH = 128 * 2**10
"""The maximum length of a template, in characters. Compiling a template is much slower than reading a file."""
MAX_STEPS = 1_000_000
"""The maximum number of evaluation steps in one rendering, which takes under a second."""
_MAX_INTEGER_BITS = 10_000
_CHARACTERS_PER_STEP = 64
_UNCHANGED_HINT = "store it in the form that you need, and output it unchanged: directly, with | flow, or joined with ~"
_NESTED = (list, tuple, set, frozenset)


class TemplateRejectedError(TemplateError):
    """A template produced a value that is not allowed, or included a file that it may not.

    ``always`` means that the error does not depend on the values, so other nodes need not be tried.
    """

    def __init__(self, message: str, hint: str, *, always: bool = False) -> None:
        """``message`` is shown after the failing expression."""
        super().__init__(message)
        self.hint, self.always = hint, always


class MeteredContext(Context):
    """The context of one rendering, which tracks the remaining steps."""

    def __init__(self, *arguments: Any, **kwargs: Any) -> None:
        super().__init__(*arguments, **kwargs)
        self._remaining = MAX_STEPS
        self.holds_secrets = False
        """Whether the template has referenced a secret."""

    def charge(self, *values: object, steps: int = 0, reads: bool = True) -> None:
        """Charge ``steps``, plus the cost of reading ``values`` recursively. Raise TemplateRejectedError at the limit.

        ``reads`` means that the result depends on the values' content, which is an error if one contains a secret.
        """
        self._remaining -= steps
        pending = list(values)
        while pending and self._remaining >= len(pending):
            value = pending.pop()
            self._remaining -= 1
            if isinstance(value, str):
                self._remaining -= len(value) // _CHARACTERS_PER_STEP
                if self.holds_secrets and reads and has_placeholder(value):
                    raise secret_access_error()
            elif isinstance(value, _NESTED):
                pending += value
            elif isinstance(value, range):
                self._remaining -= len(value)
            elif isinstance(value, Mapping):
                pending += [*value.keys(), *value.values()]
        if pending or self._remaining < 0:
            raise _too_many_steps()

    def loop_items(self, value: Any, weight: int = 1) -> Any:
        """Return a loop's items, charging ``weight`` steps for each. Sets are sorted."""
        if isinstance(value, Undefined):
            return value  # raises on first use, with its name in the error
        if isinstance(value, str):
            self.charge(value)
        weight = max(weight, 1)
        items = list(islice(in_order(value), self._remaining // weight + 1))
        self.charge(steps=1 + len(items) * weight)
        return items


def in_order(value: Any) -> Iterator[Any]:
    """Iterate over a value in a deterministic order."""
    return iter(sorted(value, key=str) if isinstance(value, set | frozenset) else value)


def join_output(pieces: Iterable[str]) -> str:
    collected: list[str] = []
    size = 0
    for piece in pieces:
        size += len(piece)
        if size > MAX_OUTPUT_LENGTH:
            raise output_too_large()
        collected.append(piece)
    return "".join(collected)


def check_arithmetic(operator: str, left: Any, right: Any) -> None:
    """Reject % formatting, and arithmetic whose result would be unreasonably large."""
    if operator == "%" and isinstance(left, str):
        raise TemplateRejectedError("uses % formatting", "concatenate the parts with ~")
    if _is_too_large(operator, left, right):
        raise output_too_large()


def output_too_large() -> TemplateRejectedError:
    return TemplateRejectedError(
        f"produces more than the patch limit of {MAX_OUTPUT_LENGTH} characters", "make it smaller"
    )


def secret_access_error() -> TemplateRejectedError:
    return TemplateRejectedError("inspects or modifies the value of a secret", _UNCHANGED_HINT)


def _too_many_steps() -> TemplateRejectedError:
    hint = "shorten its loops and strings, or put computed values under data in the stack file"
    return TemplateRejectedError(f"takes more than the template limit of {MAX_STEPS} steps", hint, always=True)


def _is_too_large(operator: str, left: Any, right: Any) -> bool:
    if isinstance(left, int) and isinstance(right, int):
        bits = left.bit_length() * max(right, 0) if operator == "**" else left.bit_length() + right.bit_length()
        return operator in ("*", "**") and bits > _MAX_INTEGER_BITS
    if operator != "*":
        return False
    text, times = (left, right) if isinstance(right, int) else (right, left)
    return isinstance(text, str | list | tuple) and isinstance(times, int) and len(text) * times > MAX_OUTPUT_LENGTH
