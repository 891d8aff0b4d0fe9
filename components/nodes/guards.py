"""Stop a replacement or deletion that the user has not asked for, or a change that the platform rejects."""

import asyncio
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_partial_update, is_replacement_requested, option_values, replace_targets
from talos_stacks.findings import join_names
from talos_stacks.state import Resource, StateIndex, StateResource, reveal, urn_type
from talos_stacks.state.erasures import describe_unconfirmed, has_storage, may_erase, storage_key
from talos_stacks.state.machine_changes import DEFAULTS, diff_inputs
from talos_stacks.state.scaleway import successor_name

from .base import PlatformModule
from .hooks import Rejections

_MANUAL = "docs/how-to/failed-update.md#a-provider-wants-to-replace-a-machine"


class ReplacementGuard:
    """Guards the machines of the nodes that are in the cluster, and the resources whose IDs are among their inputs.

    The resources of a machine are deleted first only if the user asks for that node. Any other replacement would create
    first, and so starts with a ``before_create`` hook, which stops it while the node is still untouched.
    """

    def __init__(self, state: Sequence[Resource], replaced_by_stack_file: Collection[str]) -> None:
        """``replaced_by_stack_file`` names the nodes whose machines the stack file asks to replace."""
        index = StateIndex(state)
        live = {item.urn: item for item in index if item.exists}
        machines, targets = index.machines, replace_targets()
        self.requested = requested_replacements(state, replaced_by_stack_file)
        """The nodes whose machines this update replaces."""
        self._nodes: dict[tuple[str, str], str] = {}
        """The node of each guarded resource by type and name; empty for a resource that nodes share."""
        self._machines = machines
        self._machine_urns: set[str] = set()
        self._resources = {_key(item): item for item in live.values()}
        memberships = index.existing(tokens.MEMBERSHIP)
        for name, machine in machines.items():
            urns = _machine_urns(index, machine)
            parts = list(with_sources(urns, live))
            own = [item for item in parts if item.is_part_of_node(name)]
            targeted = [item.urn for item in own if is_replacement_requested(item, targets)]
            if name in memberships and name not in replaced_by_stack_file:
                self._nodes |= {_key(item): "" for item in parts if not item.is_part_of_node(name)}
                # A port or a volume outlives its machine, so the request for a new machine does not cover it.
                allowed = [*targeted, *urns] if targeted else []
                guarded = (item for item in own if item.urn not in allowed and not item.creation_error)
                self._nodes |= {_key(item): name for item in guarded}
            self._machine_urns.update(urns)
        for volume in live.values():  # It keeps its data while its machine is replaced or missing.
            is_used = volume.is_volume and volume.node_name in memberships and not volume.creation_error
            if is_used and not is_replacement_requested(volume, targets):
                self._nodes[_key(volume)] = volume.node_name
        self.rejoining = {
            name
            for name, item in memberships.items()
            if name in self.requested or is_replacement_requested(item, targets)
        }
        """The nodes that this update removes and joins again on request, with or without a new machine."""
        self.rejections = Rejections("a provider wants to replace machines, which would erase their nodes:")
        self._ignored: dict[tuple[str, str], Collection[str]] = {}
        options = pulumi.ResourceHookOptions(on_dry_run=True)
        self._hook = pulumi.ResourceHook("replacement check", self._reject, options)

    def transform(self, args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        """Guard a resource. A shared one may be replaced, but deleting it first would take the machines with it."""
        node = self._nodes.get((args.type_, args.name))
        if node is None:
            return None
        options = pulumi.ResourceOptions.merge(args.opts, pulumi.ResourceOptions(delete_before_replace=False))
        if node:
            self._ignored[args.type_, args.name] = args.opts.ignore_changes or ()
            guard = pulumi.ResourceHookBinding(before_create=[self._hook])
            options.hooks = pulumi.ResourceHookBinding.merge(guard, args.opts.hooks)
        return pulumi.ResourceTransformationResult(args.props, options)

    async def _reject(self, args: pulumi.ResourceHookArgs) -> None:
        key = (args.type, args.name)
        node, resource = self._nodes[key], self._resources[key]
        inputs = _differing_inputs(resource, args.new_inputs or {}, self._ignored[key])
        cause = f"differs in {join_names(inputs)}" if inputs else "has the same inputs, so the provider has changed"
        command = f"talos-stacks replace {node}"
        if resource.urn not in self._machine_urns:
            command = f"talos-stacks up --replace {shlex.quote(resource.urn)}"
        hint = f"undo that and run `talos-stacks up --refresh`, or accept it with `{command}` ({_MANUAL})"
        machine = self._machines.get(node)
        if resource.is_volume and machine and resource.urn in machine.input_sources:  # It cannot be detached.
            hint = (
                "undo that and run `talos-stacks up --refresh`, or retire the node and add it again, which erases it"
                f" and all its volumes ({_MANUAL})"
            )
        self.rejections.reject([f"{node}: its {resource.kind} {args.name} {cause}; {hint}"])


def requested_replacements(state: Sequence[Resource], replaced_by_stack_file: Collection[str]) -> set[str]:
    """Return the nodes whose machines this update replaces, for the stack file, a taint or ``--replace``."""
    index, targets = StateIndex(state), replace_targets()
    live = {item.urn: item for item in index if item.exists}
    requested = set()
    for name, machine in index.machines.items():
        own = [item for item in with_sources(_machine_urns(index, machine), live) if item.is_part_of_node(name)]
        if name in replaced_by_stack_file or any(is_replacement_requested(item, targets) for item in own):
            requested.add(name)
    return requested


def check_membership_links(state: StateIndex, requested: Collection[str], gone: Collection[str]) -> Iterator[str]:
    """Yield an error for each machine that Pulumi would delete before its node has left the cluster.

    Pulumi deletes a Membership first only if its ``replaceWith`` in the state names the machine. A transform removed
    that option in earlier releases, and any update stores it again. The machines that are ``gone`` need no drain.
    """
    targets, memberships = replace_targets(), state.existing(tokens.MEMBERSHIP)
    for name, machine in state.machines.items():
        if name not in memberships or name in gone or machine.urn in memberships[name].replace_with:
            continue
        # Without the option, `talos-stacks replace` names the Membership, and a NIC does not count as the machine.
        parts = [memberships[name], *(item for item in state if item.exists and item.is_part_of_node(name))]
        if name not in requested and not any(is_replacement_requested(item, targets) for item in parts):
            continue
        untaint = [f"`talos-stacks pulumi state untaint {shlex.quote(item.urn)}`" for item in parts if item.is_tainted]
        # `talos-stacks up` starts no update that has no steps.
        commands = join_names([*untaint, "`talos-stacks pulumi up`"])
        yield (
            f"{name}: cannot be replaced yet, because its Membership in the state does not name its VM in replaceWith,"
            f" so the node would not be drained; first run {commands} without this replacement, which repairs the"
            " state, and then replace the node"
        )


def _machine_urns(index: StateIndex, machine: StateResource) -> list[str]:
    membership = index.recorded(tokens.MEMBERSHIP).get(machine.name)
    return [machine.urn, *(membership.replace_with if membership and membership.exists else ())]


def _key(resource: StateResource) -> tuple[str, str]:
    return resource.type, resource.name


def with_sources(urns: Sequence[str], resources: Mapping[str, StateResource]) -> Iterator[StateResource]:
    """Yield resources, and all that they take inputs from. An ignored input cannot pass a replacement on."""
    pending, seen = list(urns), set[str]()
    while pending:
        if (urn := pending.pop()) in resources and urn not in seen:
            seen.add(urn)
            yield (resource := resources[urn])
            pending += resource.input_sources


def _differing_inputs(resource: StateResource, inputs: Mapping[str, Any], ignored: Collection[str]) -> list[str]:
    """Return the inputs that the platform does not have. Ignored ones count only if nothing else differs."""
    outputs = reveal(resource.outputs) or {}
    paths = [".".join(path) for path, _, _ in diff_inputs(outputs, inputs)]
    # The bridge may have added an input, or the default of an input is that it has no value.
    unset = {*inputs.get(DEFAULTS, ()), *resource.inputs.keys() - inputs.keys()} - {DEFAULTS}
    paths += [name for name in unset if bool(outputs.get(name)) != bool(inputs.get(name))]
    prefixes = tuple(f"{path.replace('[', '.').replace(']', '')}." for path in ignored)
    return sorted([path for path in paths if not f"{path}.".startswith(prefixes)] or paths)


class ErasureGuard:
    """Guards the VMs and volumes in the state that the user has not agreed to lose.

    A program has no hook before a deletion. So a replacement is made to create first, where a hook stops it.
    And Pulumi deletes what the program has not registered only if the program succeeds.
    """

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


class ObstacleCheck:
    """Checks updates and deletions of machines. It checks nothing on a platform that cannot be queried."""

    def __init__(self, module: PlatformModule, platform: pulumi.ComponentResource) -> None:
        """``platform`` is the module's ``Platform`` component."""
        self._module, self._platform = module, platform
        self.rejections = Rejections("these machines cannot be changed, so their nodes were left as they are:")
        options = pulumi.ResourceHookOptions(on_dry_run=True)
        self.hook = pulumi.ResourceHook("platform preflight", self.check_update, options)

    async def check_update(self, update: pulumi.ResourceHookArgs) -> None:
        """Reject an update that the platform would not accept, or that would detach a disk."""
        self.rejections.reject(await self._errors(update.name, update))

    async def to_deletion(self, names: Iterable[str]) -> list[str]:
        errors = await asyncio.gather(*(self._errors(name, None) for name in sorted(names)))
        return [error for group in errors for error in group]

    async def is_running(self, name: str) -> bool | None:
        return await self._module.is_running(self._platform, name)

    async def is_kept_running(self, name: str) -> bool:
        return await self._module.is_kept_running(self._platform, name)

    async def confirm_update(self, name: str) -> None:
        """Raise ``pulumi.RunError`` if the platform does not show what the provider has done to a node's machine."""
        if problem := await self._module.unconfirmed_change(self._platform, name):
            raise pulumi.RunError(f"{name}: {problem}")

    async def _errors(self, name: str, update: pulumi.ResourceHookArgs | None) -> list[str]:
        return [f"{name} {reason}" for reason in await self._module.obstacles(self._platform, name, update)]
