"""Compare the deployed nodes and their machine configs with the desired ones, for the commands and the preview."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Flag, auto
from functools import partial

from talos_stacks.core.secrets.masking import known_secrets, mask
from talos_stacks.findings import Path
lazy from talos_stacks.lifecycle.updates.pending import PendingChanges, compare_nodes
lazy from talos_stacks.machineconfig import Plan
lazy from talos_stacks.machineconfig.diff import ComparableConfig, comparable_pair
lazy from talos_stacks.machineconfig.final_config import argument_sources, generate_args, placeholder_config
lazy from talos_stacks.machineconfig.placeholder import machine_secrets, resolve_patch_secrets
lazy from talos_stacks.machineconfig.provenance.lookup import OriginsTable, cause_finder
lazy from talos_stacks.machineconfig.provenance.origins import origins_table, trace_origins
lazy from talos_stacks.machineconfig.provenance.trace import Origin
lazy from talos_stacks.machineconfig.value_changes import ValueChange, node_effects, value_changes
lazy from talos_stacks.machinery import Bundle
lazy from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.state.differences import ChangedValue, Differences
lazy from talos_stacks.topology import Node, Topology

type _Plan = Plan
type _Bundle = Bundle


class Aspect(Flag):
    """What can differ about a node."""

    NOTHING = 0
    ADDRESS = auto()
    ROLE = auto()
    ENTRY = auto()
    """The node is deployed, and the stack file has no entry for it."""
    ALL = ADDRESS | ROLE | ENTRY


@dataclass(frozen=True)
class Difference:
    """One difference about a node. The message names both values and the fix."""

    aspect: Aspect
    node: str
    is_control_plane: bool
    """Whether the stack file or the state has the node as a control plane."""
    message: str


@dataclass(frozen=True)
class Requirements:
    """What a command requires to be the same in the stack file, the state and the cluster."""

    targets: Collection[str] = ()
    """The nodes that the command changes. Nothing about them may differ, and their machines must be these nodes."""
    control_planes: Aspect = Aspect.NOTHING
    workers: Aspect = Aspect.NOTHING
    cluster_name: bool = False
    """Whether the stack file must have the deployed cluster's name."""
    identity: bool = True
    """Whether the machines at the addresses of the control planes must be those nodes."""
    besides: Collection[str] = ()
    """The nodes whose deployed machines the user has declared lost."""
    release: bool = True
    """Whether the state must not be from a newer release. Only a command that changes nothing may do without that."""

    def rejects(self, difference: Difference) -> bool:
        if difference.node in self.besides:
            return False
        if difference.node in self.targets:
            return True
        return difference.aspect in (self.control_planes if difference.is_control_plane else self.workers)


READ_ONLY = Requirements(identity=False, release=False)
"""For a command that reports on the deployed nodes, and must work whatever is wrong."""


def compare(topology: Topology, state: DeployedState) -> Iterator[Difference]:
    """Yield how the nodes of a stack file differ from the deployed ones."""
    nodes = {node.name: node for node in (*topology.nodes, *topology.retiring)}
    owners = {address: name for name, address in state.locations.items()}
    for node in nodes.values():
        yield from _compare_node(node, state, owners.get(str(node.address), ""))
    for name, address in state.locations.items():
        if name not in nodes:
            role = state.role_of(name)
            message = f"{name} is deployed as a {role} at {address}, but is not in the stack file; restore its entry"
            yield Difference(Aspect.ENTRY, name, role == "controlplane", message)


def _compare_node(node: Node, state: DeployedState, owner: str) -> Iterator[Difference]:
    """``owner`` is the deployed node that has the node's address."""
    name = node.name
    address = state.locations.get(name)
    role = state.role_of(name)
    is_control_plane = node.is_controlplane or role == "controlplane"
    if role and role != node.machine_type:
        message = f"{name} has the role {node.role} in the stack file, but is deployed as a {role}; restore its role"
        yield Difference(Aspect.ROLE, name, is_control_plane, message)
    if address and address != str(node.address):
        taken = f", which belongs to {owner}," if owner else ""
        message = (
            f"{name} has the address {node.address}{taken} in the stack file, but is deployed at {address}; restore"
            f" {address}"
        )
        yield Difference(Aspect.ADDRESS, name, is_control_plane, message)
    elif owner and not address:
        message = f"{name} is not deployed, and its address {node.address} belongs to {owner}; correct its entry"
        yield Difference(Aspect.ADDRESS, name, is_control_plane, message)


@dataclass(frozen=True)
class DesiredConfigs:
    """The machine config of each deployed node that stays, and all that it was generated from."""

    plan: _Plan
    bundle: _Bundle = field(repr=False)
    secrets: Mapping[str, str] = field(repr=False)
    """The values of the secrets in the patches, by name."""
    texts: Mapping[str, str] = field(repr=False)


def find_differences(desired: DesiredConfigs, state: DeployedState) -> Differences:
    """Return the differences, without any secret. Raises ConfigError if a config in the state cannot be parsed."""
    topology = desired.plan.topology
    values, values_with_upgrade = {}, {}
    for node in topology.nodes:
        applied = state.configurations.get(node.name)
        if node.hold or applied is None or applied == desired.texts[node.name]:
            continue
        alone, with_upgrade = _changed_values(desired, node, applied)
        if alone or with_upgrade:
            values[node.name] = alone
        if with_upgrade != alone:
            values_with_upgrade[node.name] = with_upgrade
    pending = PendingChanges(topology, state, lambda node: desired.texts.get(node.name, ""))
    return Differences(
        cluster=compare_nodes(pending, replaced=unconfigured_members(state)),
        values=values,
        values_with_upgrade=values_with_upgrade,
        moving_back={name: [state.addresses[name], str(topology.node(name).address)] for name in state.ahead.addresses},
    )


def unconfigured_members(state: DeployedState) -> frozenset[str]:
    """Return the nodes that have a Membership and no config. Only Pulumi's steps say whether they are removed first."""
    return frozenset(state.memberships - state.nodes.keys())


def comparable_configs(
    plan: Plan, node: Node, bundle: Bundle, *, applied: str, desired: str
) -> tuple[ComparableConfig, ComparableConfig]:
    """Prepare a node's config in the state and its new one, in that order. Raises ConfigError."""
    return comparable_pair(
        applied,
        desired,
        with_placeholders=placeholder_config(plan.topology, node, plan.patches[node.name], bundle),
        version=str(plan.topology.talos_of(node)),
        secrets=[*known_secrets(), *(value for value, _ in machine_secrets(bundle))],
    )


def _changed_values(desired: DesiredConfigs, node: Node, applied: str) -> tuple[list[ChangedValue], list[ChangedValue]]:
    """Return a node's changed values without a Talos upgrade in the same update, and with one."""
    topology = desired.plan.topology
    old, new = comparable_configs(desired.plan, node, desired.bundle, applied=applied, desired=desired.texts[node.name])
    stack_keys = {_title_of(keys): keys for keys in argument_sources(topology, node).values()}
    cause = cause_finder(partial(_origins_table, desired, node), None)
    alone = node_effects(topology, node, old.documents, new.documents)
    with_upgrade = node_effects(topology, node, old.documents, new.documents, upgrades=True)
    rows = {
        predicted: [_for_report(change, stack_keys) for change in value_changes(old, new, predicted, cause)]
        for predicted in {tuple(alone), tuple(with_upgrade)}
    }
    return rows[tuple(alone)], rows[tuple(with_upgrade)]


def _origins_table(desired: DesiredConfigs, node: Node) -> OriginsTable:
    topology = desired.plan.topology
    patches = [resolve_patch_secrets(patch, desired.secrets) for patch in desired.plan.patches[node.name]]
    from_keys = {path: Origin("", title=_title_of(keys)) for path, keys in argument_sources(topology, node).items()}
    return origins_table(trace_origins(generate_args(topology, node, patches, desired.bundle), patches, from_keys))


def _title_of(keys: Sequence[Path]) -> str:
    return f"Pulumi stack file, {keys}"


def _for_report(change: ValueChange, stack_keys: Mapping[str, Sequence[Path]]) -> ChangedValue:
    """Mask the redacted change too, because the command that prints it may not know the secrets."""
    return ChangedValue(
        path=mask(change.path),
        text=mask(change.text),
        impact=change.impact.name,
        cause=mask(change.cause),
        setting=[mask(key) if isinstance(key, str) else key for key in change.setting],
        document=mask(change.document),
        stack_keys=stack_keys.get(change.cause, ()),
    )
