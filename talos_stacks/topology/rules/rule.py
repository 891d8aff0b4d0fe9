"""A rule: a function that checks the relations between values in a parsed model."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from talos_stacks.findings import Finding, Path


@dataclass(frozen=True)
class Rule[M]:
    """A validation function for a model such as a topology, and the conditions for running it."""

    check: Callable[[M], Iterator[Finding]]
    warning: bool = False
    """Whether the findings are warnings rather than errors."""
    reads: tuple[Path, ...] = ()
    """The paths that the rule depends on. It is skipped if any of them is invalid. ``*`` matches any entry."""
    only_warns_if: Callable[[M], bool] = lambda _: False
    """Recognizes the models for which the rule's errors are warnings."""
