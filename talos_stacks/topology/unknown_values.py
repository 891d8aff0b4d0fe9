"""The values of a topology that a program's other resources produce, and that a preview may not know yet.

A substitute takes the place of each. It is the value of the last update, or else an invented one that nothing else has.
Whatever is derived from the topology is therefore unknown if it contains the text of a substitute.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property

from talos_stacks.findings import Finding, Path, format_path


class OutputKind(Enum):
    """Marks a type or a key whose value can be a Pulumi Output. The outermost mark counts."""

    ADDRESS = auto()
    ADDRESS_PER_FAMILY = auto()
    PUBLIC_ADDRESS = auto()
    LINK_ADDRESS = auto()
    NODE_NETWORK = auto()
    NETWORK = auto()
    HOST = auto()
    URL = auto()
    ID = auto()
    NAME = auto()
    DATA = auto()


@dataclass(frozen=True)
class UnknownValues:
    """The unknown values of one topology. They do not count when topologies are compared."""

    paths: Mapping[Path, OutputKind] = field(default_factory=dict, compare=False)
    texts: frozenset[str] = field(default=frozenset(), compare=False)
    """The substitutes, as they appear in configs, inputs and messages."""
    invented_texts: Mapping[str, Path] = field(default_factory=dict, compare=False)
    """Those of them that never were real, each with its location."""

    def __bool__(self) -> bool:
        return bool(self.paths)

    @cached_property
    def invented(self) -> UnknownValues:
        """The same values, recognized only by substitutes that never were real. Nothing may connect to those."""
        return UnknownValues(self.paths, frozenset(self.invented_texts), self.invented_texts)

    def is_in(self, value: object) -> bool:
        """Return whether the text of a value contains a substitute."""
        if not self.texts:
            return False
        text = str(value)
        if text not in self._results:  # Nodes share most of their patches and inputs.
            self._results[text] = text in self.texts or any(
                _pattern(it).search(text) for it in self.texts if it in text
            )
        return self._results[text]

    def affects(self, finding: Finding | str) -> bool:
        """Return whether a finding is about an unknown value, so that only the update can confirm it."""
        if isinstance(finding, Finding) and not finding.location.document:
            paths = (finding.location.path, *finding.also)
            if not self._locations.isdisjoint(paths) or any(path[:4] in self._links for path in paths):
                return True
        return self.is_in(finding)

    def certain[F: Finding | str](self, findings: Iterable[F]) -> list[F]:
        return [finding for finding in findings if not self.affects(finding)]

    def mask(self, text: str) -> str:
        """Return a message or a name that has the location of each invented value, such as ``<endpoint>``."""
        # The longest goes first, because a URL contains its host.
        for substitute in sorted((it for it in self.invented_texts if it in text), key=len, reverse=True):
            text = f"<{format_path(self.invented_texts[substitute])}>".join(_pattern(substitute).split(text))
        return text

    @cached_property
    def _results(self) -> dict[str, bool]:
        return {}

    @cached_property
    def _locations(self) -> set[Path]:
        """A rule may name a list in place of its entry, or the first entry in place of a single value."""
        lists = (path[:-1] if isinstance(path[-1], int) else (*path, 0) for path in self.paths)
        return {*self.paths, *lists}

    @cached_property
    def _links(self) -> set[Path]:
        """The routes of a link depend on its addresses."""
        return {path[:4] for path, kind in self.paths.items() if kind is OutputKind.LINK_ADDRESS}


def _pattern(substitute: str) -> re.Pattern[str]:
    """Return a pattern that matches no part of a longer address or name."""
    return re.compile(rf"(?<![\w.]){re.escape(substitute)}(?!\.?\w)")


ALL_KNOWN = UnknownValues()
