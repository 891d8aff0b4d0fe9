"""Look up the resources in a state."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.resource import Resource, StateResource, replace_strings, reveal


class _Entries(tuple[Resource, ...]):
    """Entries that are decoded only once. An update indexes the same ones in dozens of places, some for each node."""

    @cached_property
    def resources(self) -> tuple[StateResource, ...]:
        return tuple(map(StateResource.of, self))

    @cached_property
    def recorded(self) -> Mapping[str, Mapping[str, StateResource]]:
        recorded: dict[str, dict[str, StateResource]] = {}
        for resource in self.resources:
            for key in () if resource.is_superseded else (resource.type, resource.kind):
                recorded.setdefault(key, {})[resource.name] = resource
        return recorded


class StateIndex:
    """The resources in a state. A query takes a type token, or a kind such as ``Port``.

    A replacement that failed or was interrupted leaves one of two things, so a reader must choose its query:

    - If it creates first, the old resource stays beside its successor, with the same URN. Only iteration yields it.
      Iterate to learn what the stack owns, such as the IDs that are not orphans.
    - If it deletes first, the entry of the deleted resource stays. `recorded` has it, because Pulumi compares the next
      inputs with it. `existing` does not, because it holds no data, address or quota on the platform.
    """

    def __init__(self, entries: Iterable[Resource] = ()) -> None:
        self.entries = entries if isinstance(entries, _Entries) else _Entries(entries)
        """The resources as Pulumi has written them."""
        self._resources, self._recorded = self.entries.resources, self.entries.recorded

    @classmethod
    def of_deployment(cls, deployment: Mapping[str, Any]) -> StateIndex:
        return cls(deployment.get("resources") or ())

    def __iter__(self) -> Iterator[StateResource]:
        return iter(self._resources)

    def __len__(self) -> int:
        return len(self._resources)

    def recorded(self, kind: str) -> Mapping[str, StateResource]:
        """Return the resources of one type that Pulumi compares the program with, by name."""
        return self._recorded.get(kind, {})

    def existing(self, kind: str) -> Mapping[str, StateResource]:
        """Return the resources of one type that are in use on the platform, by name."""
        return {name: resource for name, resource in self.recorded(kind).items() if resource.exists}

    def only(self, kind: str) -> StateResource | None:
        """Return the recorded resource of a type that a cluster has at most once."""
        return next(iter(self.recorded(kind).values()), None)

    def outputs(self, kind: str) -> Mapping[str, Any]:
        """Return the revealed outputs of the only resource of a type, or nothing if there is none."""
        return reveal(resource.outputs) if (resource := self.only(kind)) else {}

    def of_package(self, package: str) -> StateIndex:
        return self._where(lambda resource: resource.package == package)

    @cached_property
    def cluster(self) -> StateIndex:
        """The state without what a program has declared beside its ``Cluster``, such as other Talos resources."""
        if (component := self.only(tokens.CLUSTER)) is None:
            return self
        secrets = [item for item in self if item.type == tokens.SECRETS]
        passed_in: set[str] = set()  # A cluster depends on the MachineSecrets that the program has given it.
        if not any(item.is_within(tokens.CLUSTER) for item in secrets):
            passed_in.update(*((item.urn, item.parent) for item in secrets if item.urn in component.dependencies))
        return self._where(lambda item: item.is_within(tokens.CLUSTER) or item.urn in passed_in)

    @cached_property
    def machines(self) -> Mapping[str, StateResource]:
        """The existing VM of each node that has one."""
        return {resource.name: resource for resource in self if resource.is_machine and resource.exists}

    @property
    def needs_refresh(self) -> bool:
        """Whether a failed update has left outputs that the platform may not have."""
        return any(resource.update_error for resource in self)

    def replacement_urns(self) -> dict[str, list[str]]:
        """Return, by node, the URNs to replace: the machine's resources, or its Membership if it has none.

        A VM whose creation failed has no Membership.
        """
        return {name: [machine.urn] for name, machine in self.machines.items()} | {
            name: list(item.replace_with) or [item.urn] for name, item in self.recorded(tokens.MEMBERSHIP).items()
        }

    def provider_inputs(self, resource: StateResource) -> Mapping[str, Any]:
        """Return the inputs of a resource's provider, in which Pulumi stores every plain value as a string."""
        return next((item.inputs for item in self if f"{item.urn}::{item.id}" == resource.provider), {})

    def with_strings_replaced(self, replacements: Mapping[str, str]) -> list[Any]:
        """Return the entries for the result of a state migration. Pulumi does not allow migrating a provider."""
        return [
            entry if resource.type.startswith(tokens.PROVIDER_PREFIX) else replace_strings(entry, replacements)
            for entry, resource in zip(self.entries, self, strict=True)
        ]

    def without(self, is_removed: Callable[[StateResource], bool]) -> list[Resource]:
        """Return the entries for a state that lacks some resources, and every dependency on them."""
        removed = {resource.urn for resource in self if is_removed(resource)}
        return [_without_dependencies(entry, removed) for entry in self.entries if entry["urn"] not in removed]

    def _where(self, is_kept: Callable[[StateResource], bool]) -> StateIndex:
        return StateIndex(entry for entry, resource in zip(self.entries, self, strict=True) if is_kept(resource))


def _without_dependencies(entry: Resource, removed: Collection[str]) -> Resource:
    def keep_others(urns: Iterable[str] | None) -> list[str]:
        return [urn for urn in urns or () if urn not in removed]

    result = {**entry}
    for key in entry.keys() & {"dependencies", "replaceWith"}:
        result[key] = keep_others(entry[key])
    if by_property := entry.get("propertyDependencies"):
        result["propertyDependencies"] = {name: keep_others(urns) for name, urns in by_property.items()}
    return result
