"""Compare a resource's state with its plan."""

from collections.abc import Collection

from pulumi.runtime.proto import provider_pb2 as proto

from talos_stacks.simulator.fake_providers.values import Properties, changed_properties


def diff_response(state: Properties, planned: Properties, replaced: Collection[str]) -> proto.DiffResponse:
    """Build a Diff response. Like the Talos provider, it leaves the detailed diff to Pulumi."""
    names = changed_properties(state, planned)
    kind = proto.DiffResponse.DIFF_SOME if names else proto.DiffResponse.DIFF_NONE
    return proto.DiffResponse(changes=kind, diffs=names, replaces=list(replaced))
