"""Check the parts that a program has created itself, and let Pulumi take the steps of its own machines first.

A replacement usually creates the new machine here. The rollout then removes the old node and joins the new one, and
Pulumi deletes the old machine last. A machine that is deleted first takes its Membership with it, which drains it.
"""

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.trees import walk
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.lifecycle.node_removal.spec import MACHINE_URN, has_lost_machine
from talos_stacks.lifecycle.rollout.health import HEAD_START
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.state import StateIndex, reveal, urn_name, urn_type
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_changes import DEFAULTS
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.state.resource import MACHINE
from talos_stacks.topology import Node, Topology

from ..images import BootImages
from ..inputs.plan import RenderedStack, validation_error
from ..inputs.substitutes import as_list
from ..inputs.topology import GivenTopology
from ..machine_secrets import MachineSecrets
from ..nodes.hooks import Rejections
from ..runtime.messages import as_run_error, log_note
from ..runtime.registry import MANUAL, Handler, HeldMachine, HeldMachines
from ..runtime.sdk import wait_for_dependencies

if TYPE_CHECKING:
    from ..rollout.located_nodes import MachineUpdates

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


def check_machines(given: GivenTopology, held: HeldMachines | None, topology: Topology, state: StateIndex) -> None:
    """Raise ``pulumi.RunError`` unless the cluster can gate every change of its nodes' machines."""
    owners, errors = _owners(state), []
    owned = set(owners.values())
    for node in (*topology.nodes, *topology.retiring):
        resource, path = given.machines.get(node.name), (*topology.place_of(node), "machine")
        if resource is None and node.name in owned and not node.retire:
            message = f"is missing, so Pulumi could delete the machine of {node.name} without a drain"
            errors.append(Finding.at(path, NOTHING, message, "restore it, or remove the node's whole entry"))
        elif resource and (owner := owners.get(_key(resource), node.name)) != node.name:
            hint = f"give it back to {owner}, and give {node.name} a machine of its own ({MANUAL})"
            errors.append(Finding.at(path, resource.pulumi_resource_name, f"is the machine that runs {owner}", hint))
        elif resource and (problem := _find_problem(resource, given, held, topology)):
            errors.append(Finding.at(path, resource.pulumi_resource_name, problem[0], f"{problem[1]} ({MANUAL})"))
    if errors:
        raise validation_error(errors)


def _key(resource: pulumi.Resource) -> tuple[str, str]:
    return resource.pulumi_resource_type, resource.pulumi_resource_name


def _owners(state: StateIndex) -> dict[tuple[str, str], str]:
    urns = {item.input(MACHINE_URN): name for name, item in state.recorded(tokens.MEMBERSHIP).items()}
    return {(urn_type(urn), urn_name(urn)): name for urn, name in urns.items() if urn}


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


def with_departed(
    values: Mapping[str, Any], stored: Mapping[str, Any] | None, state: DeployedState
) -> Mapping[str, Any]:
    """Return a topology with a retiring entry for each node that the program has dropped together with its machine."""
    if not (state.own_machines and stored):
        return values
    dropped = state.own_machines - {entry.get("name") for entry in values["nodes"]}
    entries = [{**entry, "retire": True, "hold": False} for entry in stored["nodes"] if entry.get("name") in dropped]
    for entry in entries:  # An unfinished replacement has stored the address of a machine that never joined.
        if (address := state.locations[entry["name"]]) not in as_list(entry["address"]):
            entry["address"] = address
    if not entries:
        return values
    # The program may have dropped what only those nodes used.
    sections = {key: {**stored[key], **values.get(key, {})} for key in ("images", "roles", "zones") if key in stored}
    return {**values, **sections, "nodes": [*values["nodes"], *entries]}


class MachineSteps:
    """Releases the held machines. ``topology`` may have substitutes, so the gates use the addresses in the state."""

    def __init__(
        self, given: GivenTopology, held: HeldMachines, topology: Topology, deployed: DeployedState, state: StateIndex
    ) -> None:
        self._given, self._held, self._topology, self._deployed = given, held, topology, deployed
        self._memberships, self._owners = state.recorded(tokens.MEMBERSHIP), _owners(state)
        nodes = (*topology.nodes, *topology.retiring)
        self._members = [node for node in nodes if node.name in given.machines and node.name in self._memberships]
        self._gone = {node.name for node in self._members if has_lost_machine(self._memberships[node.name])}
        self._gone |= deployed.replaced_nodes
        self._replaced: set[str] = set()
        self._is_serial = any(map(self._is_deleted_first, self._members))
        self._turn = asyncio.Lock()
        self._rejections = Rejections("these machines cannot be changed, so their nodes were left as they are:")
        self._addresses = {
            node.name: asyncio.ensure_future(pulumi.Output.from_input(given.addresses[node.name]).future())
            for node in self._members
        }

    async def run(self) -> DeployedState:
        """Wait for the step of each member's machine, and add the new ones to the state. Raises ``pulumi.RunError``."""
        of_members = {self._given.machines[node.name] for node in self._members}
        abandoned = []
        for resource, machine in self._held.machines.items():
            if resource in of_members:
                continue
            if (owner := self._owners.get(_key(resource))) in self._deployed.joined - self._gone:
                self._held.handlers[_key(resource)] = self._freeze(str(owner))
                abandoned.append(resource)
            machine.release()
        running = [node for node in self._members if self._is_running(node)]
        has_gates = bool(running) and not pulumi.runtime.is_dry_run()
        with as_run_error(NotReady, OperationError):
            unhealthy = await self._updates.find_unhealthy(running) if has_gates else frozenset()
            first = [asyncio.create_task(self._take_step(node)) for node in self._members if node.name in unhealthy]
            if first:  # Their change may be their repair. But their machines may depend on the others.
                await asyncio.wait(first, timeout=HEAD_START)
            await asyncio.gather(*first, *(self._take_step(it) for it in self._members if it.name not in unhealthy))
            if has_gates:
                await self._updates.confirm()
        for resource in abandoned:
            await resource.urn.future()
        self._rejections.raise_any()
        replaced = frozenset(self._replaced)
        return replace(self._deployed, new_machines=replaced, lost_machines=replaced & self._gone)

    @cached_property
    def _updates(self) -> "MachineUpdates":
        from ..rollout.located_nodes import MachineUpdates  # not needed in a preview

        return MachineUpdates(self._topology, self._deployed, admin_candidates(self._deployed)[0], self._gone)

    def _machine(self, node: Node) -> HeldMachine:
        return self._held.machines[self._given.machines[node.name]]

    def _is_deleted_first(self, node: Node) -> bool:
        """A resource with another name replaces nothing, whatever its options are."""
        is_same = self._owners.get(_key(self._given.machines[node.name])) == node.name
        return is_same and self._machine(node).is_deleted_first

    def _freeze(self, name: str) -> dict[str, Handler]:
        """Return the hooks of a machine that the program no longer gives to the node that still runs on it."""

        def reject(step: pulumi.ResourceHookArgs) -> None:
            if not _changes_only_labels(step):
                problem = f"{name} still runs on the machine {step.name}, which would change without a drain"
                self._rejections.reject([f"{problem}; change it in the next update ({MANUAL})"])

        return {"before_create": reject, "before_update": reject}

    def _is_running(self, node: Node) -> bool:
        return self._deployed.is_bootstrapped and node.name in self._deployed.joined - self._gone

    async def _take_step(self, node: Node) -> None:
        resource, machine = self._given.machines[node.name], self._machine(node)
        stored = reveal(self._memberships[node.name].outputs)
        self._held.handlers[_key(resource)] = {
            "before_create": partial(self._before_create, node),
            "before_update": partial(self._before_update, node),
            "after_update": lambda _: self._updates.finish(node) if self._is_running(node) else None,
            "on_error": lambda _: self._updates.fail(node) if self._is_running(node) else None,
        }
        if self._is_serial:  # The turn must not go to a machine that waits for another.
            await wait_for_dependencies(machine.props, machine.opts)
        async with self._turn if self._is_serial else nullcontext():
            # A node that has lost its machine rejoins only after all machines have taken their steps.
            is_alone = not self._is_running(node) or not (self._replaced | self._gone) - {node.name}
            may_delete = self._is_deleted_first(node) and is_alone and not any(self._obstacles(node))
            with _machine_turn(stored) if may_delete else nullcontext():
                machine.release()
                current = await resource.id.future()
        if not (current or pulumi.runtime.is_dry_run()):
            raise pulumi.RunError(f"{node.name}: its machine has failed, so no further node was changed")
        if stored.get(MACHINE) not in (None, current):
            # An earlier update may have created it. Pulumi deletes the old machine after any program that succeeds.
            self._reject(node, self._obstacles(node))
            self._replaced.add(node.name)
        if pulumi.runtime.is_dry_run() and node.name in self._replaced:
            await self._addresses[node.name]  # It may be an output that repeats an input of the machine.
            self._reject(node, self._address_conflicts(node))

    def _before_create(self, node: Node, step: pulumi.ResourceHookArgs) -> None:
        if self._is_deleted_first(node):
            self._gone.add(node.name)
        else:
            self._reject(node, (*self._obstacles(node), *self._address_conflicts(node, step.new_inputs)))
        self._replaced.add(node.name)

    async def _before_update(self, node: Node, update: pulumi.ResourceHookArgs) -> None:
        if not self._is_running(node) or _changes_only_labels(update):
            return
        if key := _frozen_by(node):
            self._reject(node, [f"has `{key}`, but its machine would be updated; undo that change, or remove the key"])
        elif pulumi.runtime.is_dry_run():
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
        if is_partial_update(pulumi.get_stack()):
            yield "would get a new machine, which takes a whole update; omit --target and --exclude"
        is_endpoint = (
            urlsplit(deployed.nodes[node.name].configuration.endpoint).hostname == deployed.addresses[node.name]
        )
        if is_endpoint and not self._has_fixed_address(node):
            yield f"has the endpoint's address, which would go with its machine; {keep}, or first change `endpoint`"
        control_planes = {name for name, applied in deployed.nodes.items() if applied.is_controlplane}
        if control_planes == {node.name}:
            yield f"is the only control plane, and has all etcd data; {keep}, or first add another control plane"

    def _has_fixed_address(self, node: Node) -> bool:
        """An address that is known before the machine's step does not come from that machine."""
        address = self._addresses[node.name]
        given = address.result() if address.done() else None
        return self._deployed.addresses.get(node.name) in as_list(given)

    def _address_conflicts(self, node: Node, inputs: Any = None) -> Iterator[str]:
        if not self._is_running(node) or self._is_deleted_first(node):
            return
        requested = (value.partition("/")[0] for _, value in walk(inputs) if isinstance(value, str))
        if self._has_fixed_address(node) or self._deployed.addresses[node.name] in requested:
            yield (
                "keeps its address, so its old and its new machine cannot run together; keep the name, and use"
                " machine_options(ResourceOptions(delete_before_replace=True))"
            )

    def _reject(self, node: Node, reasons: Iterable[str]) -> None:
        self._rejections.reject(f"{node.name} {reason} ({MANUAL})" for reason in reasons)


def _changes_only_labels(step: pulumi.ResourceHookArgs) -> bool:
    old, new = step.old_inputs or {}, step.new_inputs or {}
    changed = {key for key in {*old, *new} - {DEFAULTS} if old.get(key) != new.get(key)}
    return bool(old and changed) and changed <= _LABELS


def _frozen_by(node: Node) -> str:
    """Return the key with which a node's machine must stay as it is, if it has one."""
    return "hold" if node.hold else "retire" if node.retire else ""


def _machine_turn(membership: Mapping[str, Any]) -> AbstractContextManager[None]:
    from talos_stacks.lifecycle.node_removal.order import machine_turn  # slow to import

    return machine_turn(membership)
