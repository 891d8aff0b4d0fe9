"""Limits on a template's steps, output size and integer size. They are enforced at run time, so rendering ends."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any

from jinja2 import TemplateError
from jinja2.runtime import Context, Undefined

from talos_stacks.machineconfig.placeholder import holds_placeholder

LARGEST = 4 * 2**20
"""The maximum length of a rendered file, in characters. No node accepts a larger config."""
LONGEST = 128 * 2**10
"""The maximum length of a template, in characters. Compiling a template is much slower than reading a file."""
STEPS = 1_000_000
"""The maximum number of evaluation steps in one rendering, which takes under a second."""
_MAX_INTEGER_BITS = 10_000
_CHARACTERS_PER_STEP = 64
_UNCHANGED_HINT = "store it in the form that you need, and output it unchanged: directly, with | flow, or joined with ~"
_NESTED = (list, tuple, set, frozenset)


class RefusedError(TemplateError):
    """A template produced a value that is not allowed, or included a file that it may not.

    ``always`` means that the error does not depend on the values, so other nodes need not be tried.
    """

    def __init__(self, message: str, cure: str, *, always: bool = False) -> None:
        """``message`` is shown after the failing expression."""
        super().__init__(message)
        self.cure, self.always = cure, always


class Bounded(Context):
    """The context of one rendering, which tracks the remaining steps."""

    def __init__(self, *arguments: Any, **kwargs: Any) -> None:
        super().__init__(*arguments, **kwargs)
        self._remaining = STEPS
        self.holds_secrets = False
        """Whether the template has referenced a secret."""

    def spend(self, *values: object, steps: int = 0, reads: bool = True) -> None:
        """Charge ``steps``, plus the cost of reading ``values`` recursively. Raise RefusedError at the limit.

        ``reads`` means that the result depends on the values' content, which is an error if one contains a secret.
        """
        self._remaining -= steps
        pending = list(values)
        while pending and self._remaining >= len(pending):
            value = pending.pop()
            self._remaining -= 1
            if isinstance(value, str):
                self._remaining -= len(value) // _CHARACTERS_PER_STEP
                if self.holds_secrets and reads and holds_placeholder(value):
                    raise looks_into_a_secret()
            elif isinstance(value, range):
                self._remaining -= len(value)
            elif isinstance(value, Mapping):
                pending += [*value.keys(), *value.values()]
            elif isinstance(value, _NESTED):
                pending += value
        if pending or self._remaining < 0:
            raise _too_many_steps()

    def each(self, value: Any, weight: int = 1) -> Any:
        """Return a loop's items, charging ``weight`` steps for each. Sets are sorted."""
        if isinstance(value, Undefined):
            return value  # raises on first use, with its name in the error
        if isinstance(value, str):
            self.spend(value)
        weight = max(weight, 1)
        items = list(islice(in_order(value), self._remaining // weight + 1))
        self.spend(steps=1 + len(items) * weight)
        return items


def in_order(value: Any) -> Iterator[Any]:
    """Iterate over a value in a deterministic order."""
    return iter(sorted(value, key=str) if isinstance(value, set | frozenset) else value)


def joined(pieces: Iterable[str]) -> str:
    """Join the pieces of a rendering, enforcing the output limit."""
    collected: list[str] = []
    size = 0
    for piece in pieces:
        size += len(piece)
        if size > LARGEST:
            raise too_large()
        collected.append(piece)
    return "".join(collected)


def check_sum(operator: str, left: Any, right: Any) -> None:
    """Reject % formatting, and arithmetic whose result would be unreasonably large."""
    if operator == "%" and isinstance(left, str):
        raise RefusedError("uses % formatting", "concatenate the parts with ~")
    if _is_too_large(operator, left, right):
        raise too_large()


def too_large() -> RefusedError:
    """Return the error for output that exceeds the size limit."""
    return RefusedError(f"produces more than the patch limit of {LARGEST} characters", "make it smaller")


def looks_into_a_secret() -> RefusedError:
    """Return the error for an operation that depends on a secret's content."""
    return RefusedError("inspects or modifies the value of a secret", _UNCHANGED_HINT)


def _too_many_steps() -> RefusedError:
    cure = "shorten its loops and strings, or put computed values under data in the stack file"
    return RefusedError(f"takes more than the template limit of {STEPS} steps", cure, always=True)


def _is_too_large(operator: str, left: Any, right: Any) -> bool:
    if isinstance(left, int) and isinstance(right, int):
        bits = left.bit_length() * max(right, 0) if operator == "**" else left.bit_length() + right.bit_length()
        return operator in ("*", "**") and bits > _MAX_INTEGER_BITS
    if operator != "*":
        return False
    text, times = (left, right) if isinstance(right, int) else (right, left)
    return isinstance(text, str | list | tuple) and isinstance(times, int) and len(text) * times > LARGEST
