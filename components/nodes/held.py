"""Register the machine of a held node exactly as the state has it."""

from collections.abc import Sequence

import pulumi

from talos_stacks.state import Resource, StateIndex


class HeldMachine:
    """Rejects a stack file that would add a resource to the machine or delete one, such as a volume."""

    def __init__(self, name: str, state: Sequence[Resource]) -> None:
        self._name = name
        parts = (item for item in StateIndex(state) if item.exists and item.is_part_of_node(name))
        self._unregistered = {(item.type, item.name) for item in parts}

    def transform(self, args: pulumi.ResourceTransformationArgs) -> None:
        """Raise ``pulumi.RunError`` for a resource that the state does not have."""
        if isinstance(args.resource, pulumi.CustomResource) and (args.type_, args.name) not in self._unregistered:
            raise self._error("create", args.type_, args.name)
        self._unregistered.discard((args.type_, args.name))

    def require_all(self) -> None:
        """Raise ``pulumi.RunError`` if a resource of the state was not registered again."""
        if self._unregistered:
            raise self._error("delete", *min(self._unregistered))

    def _error(self, verb: str, token: str, name: str) -> pulumi.RunError:
        return pulumi.RunError(
            f"{self._name} is held, but this update would {verb} its {token.rpartition(':')[2]} {name}; undo that"
            " change for this node, or remove its `hold: true`"
        )
