"""The input and the result of the functions that find what a change does to pods."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.immutable_fields import location_of_change
from talos_stacks.machineconfig.paths import ConfigPath, values_by_title
from talos_stacks.machinery import Configuration


@dataclass(frozen=True)
class PodImpact:
    """A changed setting, and what happens to pods. The texts never contain a value from a config."""

    location: ConfigPath
    consequence: str
    """Continues the sentence that starts with the location."""
    hint: str

    def __str__(self) -> str:
        return f"{self.location} {self.consequence}; {self.hint}"


@dataclass(frozen=True)
class ConfigPair:
    """The old and the new config of one node, each in any form."""

    old: Configuration
    new: Configuration

    @property
    def is_controlplane(self) -> bool:
        """Whether the node is a control plane node."""
        return bool(self.new.find("machine", "type") != "worker")

    def values(self, *field: str) -> tuple[Any, Any]:
        """Return the old and the new value of a v1alpha1 field."""
        return self.old.find(*field), self.new.find(*field)

    def maps(self, *field: str) -> tuple[Mapping[str, Any], Mapping[str, Any]]:
        """Return the old and the new value of a field that is a map. A missing one is empty."""
        old, new = self.values(*field)
        return old or {}, new or {}

    def impact(self, field: Path, consequence: str, hint: str) -> PodImpact:
        """Return an impact at the location that has a v1alpha1 field, or that had it."""
        location = location_of_change(field, values_by_title(self.old), values_by_title(self.new))
        return PodImpact(location, consequence, hint)


def as_list(value: Any) -> list[Any]:
    """Return a list from a free-form part of a config, which nothing has validated. Any other value is empty."""
    return value if isinstance(value, list) else []
