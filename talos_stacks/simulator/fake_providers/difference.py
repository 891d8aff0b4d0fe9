"""Compare a resource's state with its plan."""

from collections.abc import Collection, Mapping

from pulumi.runtime.proto import provider_pb2 as proto

from talos_stacks.simulator.fake_providers.values import Properties, Value

_INTERNAL_KEYS = frozenset({"id", "__meta"})


def changed_properties(state: Mapping[str, Value], planned: Mapping[str, Value]) -> list[str]:
    """Return the sorted names of the properties that differ. A null property equals a missing one."""
    names = sorted((state.keys() | planned.keys()) - _INTERNAL_KEYS)
    return [name for name in names if state.get(name) != planned.get(name)]


def diff_response(state: Properties, planned: Properties, replaced: Collection[str]) -> proto.DiffResponse:
    """Build a Diff response. Like the Talos provider, it leaves the detailed diff to Pulumi."""
    names = changed_properties(state, planned)
    kind = proto.DiffResponse.DIFF_SOME if names else proto.DiffResponse.DIFF_NONE
    return proto.DiffResponse(changes=kind, diffs=names, replaces=list(replaced))
