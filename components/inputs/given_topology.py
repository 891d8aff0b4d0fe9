"""A topology as a program passes it: with Outputs among its values, and with the resources of its own machines."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import pulumi

from talos_stacks.core.trees import map_strings, put, walk
from talos_stacks.findings import NOTHING, Finding, Path, format_path
from talos_stacks.topology.loader import output_kinds
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.unknown_values import UnknownValues

from .plan import validation_error
from .resolved_output import MANUAL, resolve_output
from .substitutes import Substitutes

MACHINE = "machine"
"""The key of a node's entry with the resource of its machine. No stack file can have it."""
_NOT_PLAIN = "cannot be a Pulumi Output, because a preview needs it to list the resources"
_PLAIN_HINT = f"pass a plain value, list or mapping; addresses, host names and IDs in it can be Outputs ({MANUAL})"
_UNSHOWN_HINT = (
    "pass it in ClusterArgs.config_secrets and read it in a patch with secret(), or use pulumi.Output.unsecret"
    " if it may be shown"
)


@dataclass(frozen=True)
class Settings:
    """A topology in stack file form, with plain values."""

    values: Mapping[str, Any]
    unknown: UnknownValues = field(default_factory=UnknownValues)
    """The values that only substitute for an Output."""
    resources: frozenset[pulumi.Resource] = field(default=frozenset(), repr=False)
    """The resources that its Outputs come from."""


class GivenTopology:
    """Separates the Outputs and the machines from the plain values."""

    def __init__(self, given: Any) -> None:
        """Raise ``pulumi.RunError`` for a ``machine`` that is no resource, and for an Output that must be plain."""
        self._values: Any = map_strings(str, given)  # a copy of the dicts and lists
        self.machines: dict[str, pulumi.CustomResource] = {}
        """The program's own machines, by node name."""
        self.addresses: dict[str, Any] = {}
        """The `address` of each node with such a machine, as it was given."""
        errors = self._take_machines()
        self.outputs = {path: value for path, value in walk(self._values) if isinstance(value, pulumi.Output)}
        self._kinds = output_kinds(self._values, self.outputs)
        errors += (Finding.at(it, NOTHING, _NOT_PLAIN, _PLAIN_HINT) for it in self.outputs if it not in self._kinds)
        if errors:
            raise validation_error(errors)

    def _take_machines(self) -> list[Finding]:
        nodes = mapping(self._values).get("nodes")
        errors = []
        for index, node in enumerate(nodes if isinstance(nodes, list) else ()):
            if (machine := mapping(node).get(MACHINE)) is None:
                continue
            del node[MACHINE]
            if not isinstance(machine, pulumi.CustomResource) or "count" in node:
                hint = "give each node an entry without `count`, and the resource whose deletion ends its machine"
                errors.append(Finding.at(("nodes", index, MACHINE), NOTHING, "is not one provider's resource", hint))
            elif isinstance(name := node.get("name"), str):
                self.machines[name], self.addresses[name] = machine, node.get("address")
        return errors

    @property
    def is_plain(self) -> bool:
        """Whether the topology is complete before any resource is registered."""
        return not self.outputs and not self.machines

    def draft(self, stored: Mapping[str, Any] | None = None) -> Settings:
        """Return the topology with a substitute for every Output. ``stored`` is the topology of the last update."""
        return Settings(*self._fill({}, stored))

    async def resolve(self, stored: Mapping[str, Any] | None) -> Settings:
        """Wait for the Outputs. In a preview, those that are unknown get substitutes. Raises ``pulumi.RunError``."""
        known, resources, errors = {}, set[pulumi.Resource](), []
        for path, output in self.outputs.items():
            resolved = await resolve_output(output)
            resources |= resolved.resources
            if resolved.is_secret:
                errors.append(
                    f"{format_path(path)}: is a secret, which messages and inputs would show; {_UNSHOWN_HINT}"
                )
            elif resolved.problem:
                errors.append(f"{format_path(path)}: {resolved.problem}")
            elif resolved.value is not None:
                known[path] = resolved.value
        if errors:
            raise validation_error(errors)
        return Settings(*self._fill(known, stored), frozenset(resources))

    def _fill(self, known: Mapping[Path, str], stored: Mapping[str, Any] | None) -> tuple[Any, UnknownValues]:
        if not self.outputs:
            return self._values, UnknownValues()
        values = map_strings(str, self._values)
        for path in self.outputs:
            put(values, path, known.get(path))
        missing = {path: kind for path, kind in self._kinds.items() if path not in known}
        return values, Substitutes(values, stored).fill(missing) if missing else UnknownValues()
