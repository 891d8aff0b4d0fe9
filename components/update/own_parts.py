"""Check the parts that a program has created itself, and let Pulumi take the steps of its own machines first.

The machine of a node that has joined is replaced only if the update names that node. Any other replacement is made to
create first, so it begins with a ``before_create`` hook. That hook stops it before Pulumi creates the new machine and
marks the old one for deletion (``CreateStep.Apply`` in pkg/resource/deploy/step.go).

A named replacement usually creates the new machine here. The rollout then removes the old node and joins the new one,
and Pulumi deletes the old machine last. A machine that is deleted first takes its Membership with it, which drains it.
"""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import cached_property, partial
from typing import Any
from urllib.parse import urlsplit

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.trees import walk
from talos_stacks.engine.invocation import is_partial_update, is_replacement_requested, is_targeted, replace_targets
from talos_stacks.findings import NOTHING, Finding, format_path, join_names
from talos_stacks.lifecycle.node_removal.spec import MACHINE_URN, has_lost_machine
from talos_stacks.lifecycle.rollout.health import HEAD_START
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.state import StateResource, reveal, urn_name
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_changes import DEFAULTS
from talos_stacks.state.own_program import machine_owners
from talos_stacks.state.public_addresses import stored_public_addresses
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.state.resource import MACHINE
from talos_stacks.topology import Node, Topology
lazy from talos_stacks.lifecycle.node_removal.order import machine_turn

from ..images import BootImages
from ..inputs.plan import RenderedStack, validation_error
from ..inputs.substitutes import as_list
from ..inputs.topology import GivenTopology
from ..machine_secrets import MachineSecrets
from ..nodes.hooks import Rejections
from ..runtime.held_registration import Request
from ..runtime.messages import ERASURE_MANUAL, as_run_error, log_note, name_list, replacement_hint
from ..runtime.registry import MANUAL, HeldMachine, HeldMachines, current_program
from ..runtime.sdk import is_dry_run
lazy from ..rollout.located_nodes import MachineUpdates

_REMOVAL_MANUAL = "docs/how-to/own-machines.md#remove-a-node"
_KEEP_MANUAL = "docs/how-to/own-machines.md#keep-a-machine"
_LABELS = frozenset(("annotation", "description", "labels", "metadata", "tags", "tagsAll"))
"""The inputs whose change stops no machine."""


def check_own_parts(plan: RenderedStack, secrets: MachineSecrets | None, images: BootImages | None) -> None:
    """Raise ``pulumi.RunError`` unless the parts were made for this topology."""
    errors = [*(_check_secrets(plan, secrets) if secrets else ()), *(_check_images(plan, images) if images else ())]
    if errors:
        raise validation_error(errors)


def with_own_parts(plan: RenderedStack, secrets: MachineSecrets | None, images: BootImages | None) -> RenderedStack:
    """Check the parts. Return the plan with the secrets' source, which may be a PKI that no topology names."""
    check_own_parts(plan, secrets, images)
    return replace(plan, secrets_source=secrets._args.source) if secrets else plan


def _check_secrets(plan: RenderedStack, secrets: MachineSecrets) -> Iterator[str]:
    fix = "create them with MachineSecretsArgs.from_topology(topology)"
    wanted, given = plan.secrets_source, secrets._args.source
    if wanted and not given:
        yield f"MachineSecrets: are generated, but the topology has secrets.importFrom; remove that key, or {fix}"
    # The guards of an import follow the topology, and a Talos CA that they do not know of may be a running cluster's.
    elif given and not (given.path == wanted.path if wanted else given.is_pki):
        yield f"MachineSecrets: are imported from a source that secrets.importFrom does not name; {fix}"
    if plan.topology.migration and not secrets._args.kubeadm_access:
        yield f"MachineSecrets: give no access to the machines in the section `kubeadm`; {fix}"


def _check_images(plan: RenderedStack, images: BootImages) -> Iterator[str]:
    topology, fix = plan.topology, "create them with BootImagesArgs.from_topology(topology)"
    if images.image_factory != topology.image_factory:
        yield f"BootImages: are from {images.image_factory}, but imageFactory is {topology.image_factory}; {fix}"
    lacking = {topology.node(name).image for name, it in plan.schematics.items() if it.id not in images.registered}
    if lacking:
        yield f"BootImages: lack the topology's image {join_names(sorted(lacking))}; {fix}"


def check_machines(
    given: GivenTopology, held: HeldMachines | None, topology: Topology, deployed: DeployedState
) -> None:
    """Raise ``pulumi.RunError`` unless the cluster can gate every change of the program's machines."""
    nodes = (*topology.nodes, *topology.retiring)
    errors: list[Finding | str] = []
    for name in sorted((deployed.own_machines & deployed.nodes.keys()) - {node.name for node in nodes}):
        message = f"{name} is missing, but is a node of this cluster, and Pulumi would delete its machine"
        hint = f'restore its entry; to erase it, add `"retire": True` there and run `up` ({_REMOVAL_MANUAL})'
        errors.append(Finding.at(("nodes",), NOTHING, message, hint))
    for node in nodes:
        resource, path = given.machines.get(node.name), (*topology.place_of(node), "machine")
        if resource is None and node.name in deployed.own_machines and not node.retire:
            message = f"is missing, so Pulumi could delete the machine of {node.name} without a drain"
            errors.append(Finding.at(path, NOTHING, message, f"restore it ({MANUAL})"))
        elif resource and (problem := _find_problem(resource, given, held, topology)):
            errors.append(Finding.at(path, resource.pulumi_resource_name, problem[0], f"{problem[1]} ({MANUAL})"))
    errors += (
        f"{unused.pulumi_resource_type} {unused.pulumi_resource_name}: has machine_options(), but is no node's machine,"
        f" so it could be changed without a drain; give it to its node as `machine`, or remove it ({MANUAL})"
        for unused in (held.machines if held else ())
        if unused not in given.machines.values()
    )
    if errors:
        raise validation_error(errors)


def _find_problem(
    resource: pulumi.CustomResource, given: GivenTopology, held: HeldMachines | None, topology: Topology
) -> tuple[str, str] | None:
    machine = held.machines.get(resource) if held else None
    if topology.platform.kind != "bare-metal" or topology.kubeadm:
        return "needs the platform bare-metal, and no section `kubeadm`", "remove it, or change the topology"
    if machine is None:
        return "could be changed or replaced without a drain", "create it with opts=talos_stacks.machine_options()"
    if machine.opts.replace_with:
        return "has replace_with, so Pulumi could delete several machines at once", "remove that option"
    if list(given.machines.values()).count(resource) > 1:
        return "is also the machine of another node", "give each node its own"
    return None


class MachineSteps:
    """Releases the held machines. ``topology`` may have substitutes, so the gates use the addresses in the state."""

    def __init__(self, given: GivenTopology, held: HeldMachines, topology: Topology, deployed: DeployedState) -> None:
        self._given, self._held, self._topology, self._deployed = given, held, topology, deployed
        self._memberships = deployed.resources.recorded(tokens.MEMBERSHIP)
        self._owners = machine_owners(deployed.resources)
        nodes = [node for node in (*topology.nodes, *topology.retiring) if node.name in given.machines]
        self._members = [node for node in nodes if node.name in self._memberships]
        self._new_nodes = [node for node in nodes if node.name not in self._memberships]
        targets = replace_targets()
        self._named = {node.name for node in self._members if _is_named(self._memberships[node.name], targets)}
        self._gone = {node.name for node in self._members if has_lost_machine(self._memberships[node.name])}
        self._gone |= deployed.replaced_nodes
        self._is_replacing = any(node.name in self._named | self._gone for node in self._members)
        self._replaced: set[str] = set()
        self._created: set[str] = set()
        """Those of the replaced nodes whose new machines come from this update, and not from an unfinished one."""
        self._deleted_first: set[str] = set()
        """The nodes whose machines the program wants deleted first, and that keep their URNs."""
        self._is_serial = any(self._machine(it).is_deleted_first and not self._is_kept(it) for it in self._members)
        self._turn = asyncio.Lock()
        self._failure = ""
        self._rejections = Rejections("these machines cannot be changed, so their nodes were left as they are:")
        self._addresses = {
            node.name: [
                asyncio.ensure_future(pulumi.Output.from_input(it).future()) for it in given.addresses[node.name]
            ]
            for node in self._members
        }
        self._public_addresses = stored_public_addresses(deployed.resources)

    async def run(self) -> DeployedState:
        """Wait for the step of each member's machine, and add the new ones to the state. Raises ``pulumi.RunError``."""
        if self._is_replacing and any(map(self._is_kept, self._members)):
            log_note("this update replaces a machine, so changes to the other machines wait for the next update")
        running = [node for node in self._members if self._is_running(node)]
        has_gates = bool(running) and not is_dry_run()
        with as_run_error(NotReady, OperationError):
            unhealthy = await self._updates.find_unhealthy(running) if has_gates else frozenset()
            new = [asyncio.create_task(self._release_new(node)) for node in self._new_nodes]
            first = [asyncio.create_task(self._take_step(node)) for node in self._members if node.name in unhealthy]
            if first:  # Their change may be their repair. But their machines may depend on the others.
                await asyncio.wait(first, timeout=HEAD_START)
            healthy = (self._take_step(node) for node in self._members if node.name not in unhealthy)
            await asyncio.gather(*new, *first, *healthy)
            if has_gates:
                await self._updates.confirm()
        self._reject_unnamed()
        self._rejections.raise_any()
        replaced = frozenset(self._replaced)
        return replace(self._deployed, new_machines=replaced, lost_machines=replaced & self._gone)

    @cached_property
    def _updates(self) -> MachineUpdates:
        return MachineUpdates(self._topology, self._deployed, admin_candidates(self._deployed)[0], self._gone)

    def _machine(self, node: Node) -> HeldMachine:
        return self._held.machines[self._given.machines[node.name]]

    def _is_running(self, node: Node) -> bool:
        return self._deployed.is_bootstrapped and node.name in self._deployed.joined - self._gone

    def _has_run(self, node: Node) -> bool:
        """A node that was reset may have data disks. A removal that fails has dropped the config from the state."""
        targets = self._deployed.begun.targets.get(node.name)
        has_joined = node.name in self._deployed.nodes or (targets is not None and targets.is_leaving)
        return self._deployed.is_bootstrapped and has_joined and node.name not in self._gone

    def _is_kept(self, node: Node) -> bool:
        """Return whether this update must not replace a node's machine."""
        return self._has_run(node) and node.name not in self._named

    async def _wait_for_request(self, node: Node) -> Request:
        """Wait for the dependencies of a node's machine, which may be other machines. Only then is its URN known."""
        request = await self._machine(node).registration.request
        if (owner := self._owners.get(request.urn, node.name)) != node.name:
            path = (*self._topology.place_of(node), "machine")
            hint = f"give it back to {owner}, and give {node.name} a machine of its own ({MANUAL})"
            raise validation_error([Finding.at(path, urn_name(request.urn), f"is the machine that runs {owner}", hint)])
        return request

    async def _release_new(self, node: Node) -> None:
        await self._wait_for_request(node)
        machine = self._machine(node)
        machine.registration.release(delete_before_replace=machine.is_deleted_first)

    async def _take_step(self, node: Node) -> None:
        resource, machine = self._given.machines[node.name], self._machine(node)
        stored = reveal(self._memberships[node.name].outputs)
        request = await self._wait_for_request(node)
        if machine.is_deleted_first and request.urn in self._owners:  # A resource with another URN replaces nothing.
            self._deleted_first.add(node.name)
        async with self._turn if self._is_serial else nullcontext():
            if self._failure:
                raise pulumi.RunError(self._failure)
            may_delete = node.name in self._deleted_first and not self._is_kept(node) and not any(self._obstacles(node))
            self._held.handlers[request.urn] = {
                "before_create": partial(self._before_create, node, may_delete),
                "before_update": partial(self._before_update, node),
                "after_update": lambda _: self._updates.finish(node) if self._is_running(node) else None,
                "on_error": lambda _: self._updates.fail(node) if self._is_running(node) else None,
            }
            with machine_turn(stored) if may_delete else nullcontext():
                ignored = self._ignored_inputs(node, request)
                machine.registration.release(delete_before_replace=may_delete, ignore_changes=ignored)
                current = await resource.id.future()
            if not (current or is_dry_run()):
                self._failure = f"{node.name}: its machine has failed, so no further node was changed"
                raise pulumi.RunError(self._failure)
        if stored.get(MACHINE) not in (None, current):
            # An earlier update may have created it. Pulumi deletes the old machine after any program that succeeds.
            self._add_replacement(node, self._obstacles(node))
        if is_dry_run() and node.name in self._replaced:
            await asyncio.gather(*self._addresses[node.name])  # An output may repeat an input of the machine.
            self._reject(node, self._address_conflicts(node))

    def _ignored_inputs(self, node: Node, request: Request) -> list[str]:
        """Return the paths for ``ignore_changes``. A new machine gets the new values all the same.

        While one machine is replaced, the others keep their inputs, so a change to all can reach one per update. That
        cannot include an input from another resource, such as a disk, because Pulumi would delete the old one.
        """
        urls = current_program().boot_urls if self._has_run(node) else set()
        images = [format_path(path) for path, value in walk(request.inputs) if isinstance(value, str) and value in urls]
        return [*images, *(request.own_inputs if self._is_replacing and self._is_kept(node) else ())]

    def _before_create(self, node: Node, is_deleted: bool, step: pulumi.ResourceHookArgs) -> None:
        if is_deleted:
            self._gone.add(node.name)
        self._created.add(node.name)
        self._add_replacement(node, (*self._obstacles(node), *self._address_conflicts(node, step.new_inputs)))

    def _add_replacement(self, node: Node, obstacles: Iterable[str]) -> None:
        self._reject(node, obstacles)
        self._replaced.add(node.name)
        if self._is_kept(node) and not is_dry_run():  # A preview first collects all nodes.
            self._reject_unnamed()

    def _reject_unnamed(self) -> None:
        replaced = [it for it in self._members if it.name in self._replaced and self._has_run(it) and not it.retire]
        unnamed = [node.name for node in replaced if self._is_kept(node)]
        if not unnamed:
            return
        names = [node.name for node in replaced]
        noun, pronoun = ("machine", "its") if len(unnamed) == 1 else ("machines", "their")
        problem = f"a change would replace the {noun} of {name_list(unnamed)}, and erase {pronoun} disks"
        if self._created.isdisjoint(unnamed):
            problem = f"an unfinished update has created a new machine for {name_list(unnamed)}"
            hint = f"to finish it, which erases the old machine, run `talos-stacks replace {' '.join(names)}`"
        elif len(names) > 1 and self._deleted_first.intersection(names):
            commands = ", then ".join(f"`talos-stacks replace {name}`" for name in names)
            hint = f"undo that change; to erase {name_list(names)}, run {commands} ({ERASURE_MANUAL})"
        else:
            hint = replacement_hint(self._topology, names)
        self._rejections.reject([f"{problem}; {hint}", f"to keep a machine, see {_KEEP_MANUAL}"])

    async def _before_update(self, node: Node, update: pulumi.ResourceHookArgs) -> None:
        if not self._is_running(node) or _changes_only_labels(update):
            return
        if key := _frozen_by(node):
            self._reject(node, [f"has `{key}`, but its machine would be updated; undo that change, or remove the key"])
        elif is_dry_run():
            log_note(f"{node.name} is drained for the update of its machine, which may restart it")
            send(ProgramReport(machine_updates=[node.name]))
        else:
            await self._updates.begin(node)

    def _obstacles(self, node: Node) -> Iterator[str]:
        """Yield why a node cannot do without its machine in this update. It continues a sentence after the name."""
        if not self._is_running(node):
            return
        deployed, keep = self._deployed, "keep the machine, for example with ignore_changes"
        if node.name not in deployed.own_machines:
            yield "gets its `machine` and a new machine at once; add that key in an update of its own"
        if key := _frozen_by(node):
            yield f"has `{key}`, but its machine would be replaced; {keep}, or remove the key"
        # A node whose machine is deleted first rejoins only after all machines have taken their steps.
        if node.name in self._deleted_first and (others := (self._named | self._gone) - {node.name}):
            yield (
                f"has delete_before_replace, so it cannot get a new machine together with {name_list(sorted(others))};"
                " change and replace only one machine per update"
            )
        if is_partial_update(pulumi.get_stack()):
            yield "would get a new machine, which takes a whole update; omit --target and --exclude"
        is_endpoint = (
            urlsplit(deployed.nodes[node.name].configuration.endpoint).hostname == deployed.addresses[node.name]
        )
        if is_endpoint and deployed.addresses[node.name] not in self._fixed_addresses(node):
            yield f"has the endpoint's address, which would go with its machine; {keep}, or first change `endpoint`"
        control_planes = {name for name, applied in deployed.nodes.items() if applied.is_controlplane}
        if control_planes == {node.name}:
            yield f"is the only control plane, and has all etcd data; {keep}, or first add another control plane"

    def _fixed_addresses(self, node: Node) -> list[Any]:
        """An address that is known before the machine's step does not come from that machine."""
        return [address for given in self._addresses[node.name] if given.done() for address in as_list(given.result())]

    def _address_conflicts(self, node: Node, inputs: Any = None) -> Iterator[str]:
        if not self._is_running(node) or node.name in self._deleted_first:
            return
        requested = (value.partition("/")[0] for _, value in walk(inputs) if isinstance(value, str))
        address = self._deployed.addresses[node.name]
        if {address, self._public_addresses.get(address, address)} & {*self._fixed_addresses(node), *requested}:
            yield (
                "keeps its address, so its old and its new machine cannot run together; keep the name, and use"
                " machine_options(ResourceOptions(delete_before_replace=True))"
            )

    def _reject(self, node: Node, reasons: Iterable[str]) -> None:
        self._rejections.reject(f"{node.name} {reason} ({MANUAL})" for reason in reasons)


def _is_named(membership: StateResource, targets: Sequence[str]) -> bool:
    """Return whether the update names a node by its machine, or by its Membership, as a resumed `replace` does."""
    urn = membership.input(MACHINE_URN)
    return is_replacement_requested(membership, targets) or bool(urn and is_targeted(urn, targets))


def _changes_only_labels(step: pulumi.ResourceHookArgs) -> bool:
    old, new = step.old_inputs or {}, step.new_inputs or {}
    changed = {key for key in {*old, *new} - {DEFAULTS} if old.get(key) != new.get(key)}
    return bool(old and changed) and changed <= _LABELS


def _frozen_by(node: Node) -> str:
    """Return the key with which a node's machine must stay as it is, if it has one."""
    return "hold" if node.hold else "retire" if node.retire else ""
