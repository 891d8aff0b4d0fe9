"""What a rule is: a named function that looks at a whole model and says what does not go together."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Generic, TypeVar

from talos_stacks.findings import Finding, Path

M = TypeVar("M")


@dataclass(frozen=True)
class Rule(Generic[M]):
    """A check of a model, such as a topology, and how it is taken."""

    check: Callable[[M], Iterator[Finding]]
    warning: bool = False
    """Whether what it finds is a warning instead of a fault."""
    reads: tuple[Path, ...] = ()
    """Parts of the file it needs whole: it is left out where one of them is faulty already. ``*`` is any entry."""
