"""Keep an update from deleting a VM or a volume that is guarded, that its plan did not list, or that is being imported.

A program has no hook before a deletion (ADR 61). So a replacement is made to create first, where a hook stops it. And
Pulumi deletes what the program has not registered only if the program succeeds.
"""

import shlex
from collections.abc import Iterator, Sequence

import pulumi

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_partial_update, option_values
from talos_stacks.state import Resource, StateIndex, StateResource, urn_type
from talos_stacks.state.erasures import describe_unconfirmed, has_storage, may_erase, storage_key
from talos_stacks.state.scaleway import successor_name

from .replacements import with_sources


class ErasureGuard:
    """Guards the VMs and volumes in the state that the user has not agreed to lose."""

    def __init__(self, state: Sequence[Resource], guarded: Sequence[StateResource] = ()) -> None:
        """``guarded`` has the resources of ``GuardedData``. No confirmation of a plan lets an update delete those."""
        self._guarded = {item.urn for item in guarded}
        self._state = StateIndex(state)
        self._storage = [item for item in self._state if has_storage(item)]
        self._registered: set[tuple[str, str]] = set()
        unconfirmed = [item for item in self._storage if item.exists and not may_erase(storage_key(item))]
        if unconfirmed and option_values("--plan"):  # Pulumi enforces a saved plan, and rejects other resource options
            unconfirmed = []
        self._unconfirmed = {(item.type, item.name): item for item in unconfirmed}
        live = {item.urn: item for item in self._state if item.exists}
        sources = with_sources([item.urn for item in unconfirmed], live)
        self._sources = {(item.type, item.name) for item in sources if not has_storage(item)}
        """The resources that would take an unconfirmed one with them if they were deleted first."""
        self._hooks = [pulumi.ResourceHook("erasure check", self._reject_replacement)] if unconfirmed else []

    def transform(self, args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        """Note a registration, and make an unconfirmed replacement fail before it deletes anything."""
        key = (args.type_, args.name)
        self._registered.add(key)
        if key not in self._unconfirmed and key not in self._sources:
            return None
        options = pulumi.ResourceOptions.merge(args.opts, pulumi.ResourceOptions(delete_before_replace=False))
        if key in self._unconfirmed:
            guard = pulumi.ResourceHookBinding(before_create=[*self._hooks])
            options.hooks = pulumi.ResourceHookBinding.merge(guard, args.opts.hooks)
        return pulumi.ResourceTransformationResult(args.props, options)

    def check_deletions(self) -> None:
        """Raise ``pulumi.RunError`` if Pulumi would delete a guarded resource. Call this once all are registered."""
        errors = list(dict.fromkeys(self._deletion_errors()))
        if errors and not is_partial_update(pulumi.get_stack()):
            raise pulumi.RunError("\n".join(errors))

    def _deletion_errors(self) -> Iterator[str]:
        is_first_update = not self._state.only(tokens.KUBECONFIG)
        for item in self._storage:
            if item.exists and (item.type, item.name) in self._registered:
                continue
            if item.is_protected and is_first_update:
                urn = item.urn if (urn_type(item.parent), item.node_name) in self._registered else item.parent
                command = f"talos-stacks pulumi state delete {shlex.quote(urn)} --force --target-dependents"
                yield (
                    f"{_describe(item)} is in the state, but no longer in the stack file; restore its entry, or leave"
                    f" it as it is and remove it from the state with `{command} --stack {pulumi.get_stack()}`"
                )
            elif item.exists and item.urn in self._guarded and not self._has_successor(item):
                yield (
                    f"{_describe(item)} was not deleted, because it may hold data; restore its entry in the stack file,"
                    " and to delete the node with its volumes, set `retire: true` there"
                )
            elif not may_erase(storage_key(item)):
                yield describe_unconfirmed(_describe(item), "deleted")

    def _has_successor(self, resource: StateResource) -> bool:
        """A new Scaleway Instance gets the next generation of its volume for /var."""
        return resource.is_volume and (resource.type, successor_name(resource)) in self._registered

    async def _reject_replacement(self, args: pulumi.ResourceHookArgs) -> None:
        raise pulumi.RunError(describe_unconfirmed(_describe(self._unconfirmed[args.type, args.name]), "replaced"))


def _describe(resource: StateResource) -> str:
    kind = f"volume {resource.name}" if resource.is_volume else "VM"
    return f"{resource.node_name}: its {kind} with the ID {resource.id}"
