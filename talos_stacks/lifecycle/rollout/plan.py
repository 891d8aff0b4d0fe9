"""Plan what an update does to each node, and in which order. Makes no calls.

A node that stays takes these steps, as far as it needs them:

1. Its machine is changed.
2. Talos is upgraded.
3. Kubernetes is upgraded, on all nodes together and one component at a time.
4. Its config is applied.

The steps that take it down share one drain, so a config that needs a reboot moves ahead of the Kubernetes upgrade.
Nodes with a new address move before all that, one at a time. A move includes the changes of machine and config.
A replaced node is removed and joins again. Retiring nodes are removed last.

Control planes go one at a time, then the workers zone by zone and in batches. What only the running cluster knows can
change that order: unhealthy and half-done nodes go first, and the control plane with the VIP is the last to go down.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace

from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.rollout.steps import RolloutPlan, Step, StepKind
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig.config_images import differ_by_images_only, kubernetes_images, with_kubernetes_images
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import Effect, Impact, effects, with_apply_mode
from talos_stacks.machineconfig.network_changes import network_changes, reason_not_to_try
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery import ConfigError, parse_configuration, validate
from talos_stacks.releases.versions import parse_tag
from talos_stacks.topology import Topology

_ETCD = ("cluster", "etcd")


@dataclass(frozen=True)
class NodeState:
    """What a node has, or is to have. A part that is empty on either side is not compared."""

    address: str = ""
    talos: tuple[str, str] | None = None
    """The version and the schematic ID."""
    kubernetes: Mapping[str, str] = field(default_factory=dict)
    """The image of each component."""
    config: str = field(default="", repr=False)
    edited_config: str = field(default="", repr=False)
    """The config that the node runs instead, if that is known. Reverting it alone shares no drain."""
    has_data: bool = True
    """False for a node that was reset, or whose old machine has already been removed."""
    is_kubeadm: bool = False


@dataclass(frozen=True)
class Desired:
    """The cluster that an update is to leave. Without a ``topology``, no configs are compared."""

    nodes: Mapping[str, NodeState]
    topology: Topology | None = None
    replaced: Set[str] = frozenset()
    """The nodes that are removed and join again."""
    machines: Mapping[str, bool] = field(default_factory=dict)
    """The nodes whose VMs change, and whether that powers them off. Only the platform's provider knows them."""


def plan_rollout(deployed: Mapping[str, NodeState], desired: Desired) -> RolloutPlan:
    """Return each node's steps."""
    topology = desired.topology
    order = RolloutOrder.of(topology) if topology else RolloutOrder(())
    names = dict.fromkeys((*order.positions, *sorted(desired.nodes), *sorted(deployed)))
    steps = {name: tuple(_steps_of(name, deployed.get(name), desired)) for name in names}
    held = {
        node.name: tuple(step.kind for step in steps.pop(node.name, ())) for node in (topology.held if topology else ())
    }
    evicts = topology is None or bool(topology.rollout.drain.timeout)
    return RolloutPlan({name: node_steps for name, node_steps in steps.items() if node_steps}, order, held, evicts)


def upgrades_kubernetes(old: NodeState, new: NodeState) -> bool:
    """Return whether a node gets another image of any Kubernetes component."""
    return bool(old.kubernetes and new.kubernetes) and old.kubernetes != new.kubernetes


def early_config(old: NodeState, new: NodeState) -> str:
    """Return the config that a node gets in a shared drain. It leaves the Kubernetes images to their own upgrade."""
    return with_kubernetes_images(new.config, old.kubernetes or kubernetes_images(old.config))


def _steps_of(name: str, old: NodeState | None, desired: Desired) -> Iterator[Step]:
    new = desired.nodes.get(name)
    if old and new and old.has_data and name not in desired.replaced:
        yield from _changes(name, old, new, desired)
        return
    if old and old.is_kubeadm:
        yield Step(StepKind.KUBEADM_REMOVAL, drains=True, erases=True)
    elif old:
        is_renamed = not new and any(old.address == other.address != "" for other in desired.nodes.values())
        erases = old.has_data and not is_renamed
        yield Step(StepKind.REMOVAL, drains=erases, erases=erases)
    if new:
        yield Step(StepKind.JOIN)


def _changes(name: str, old: NodeState, new: NodeState, desired: Desired) -> Iterator[Step]:
    topology = desired.topology
    if old.address and new.address and old.address != new.address:
        yield Step(StepKind.MOVE, drains=True, reboots=True, is_tried=bool(topology and topology.rollout.try_timeout))
        yield Step(StepKind.CONFIG)  # records the config, and closes the firewall to the old addresses
        return
    can_share = not (topology and topology.migration)  # A migration has its own order.
    is_drained = powers_off = desired.machines.get(name, False)
    if name in desired.machines:
        yield Step(StepKind.MACHINE, drains=powers_off, reboots=powers_off)
    upgrades = bool(old.talos and new.talos and not is_installed(new.talos, old.talos))
    if upgrades:
        upgrade = Step(StepKind.UPGRADE, drains=True, reboots=True)
        yield _in_same_drain(upgrade) if is_drained and can_share else upgrade
        is_drained = True
    config, changes = _config_step(name, old, new, topology)
    if config and config.reboots and is_drained and can_share and _can_precede_kubernetes(old, new, changes):
        yield replace(_in_same_drain(config), reboots=not (upgrades and _can_boot_with_upgrade(old, new, changes)))
        config = None
    elif old.edited_config:
        config, _ = _config_step(name, replace(old, config=old.edited_config), new, topology)
    if upgrades_kubernetes(old, new):
        yield Step(StepKind.KUBERNETES)
    if config:
        yield config


def _in_same_drain(step: Step) -> Step:
    return replace(step, drains=False, shares_drain=True)


def _config_step(
    name: str, old: NodeState, new: NodeState, topology: Topology | None
) -> tuple[Step | None, Sequence[Effect]]:
    """Return the step and its effects. New images are no step, because the upgrades roll them out."""
    if not (topology and old.config and new.config) or differ_by_images_only(old.config, new.config):
        return None, ()
    sides = parse_pair(old.config, with_kubernetes_images(new.config, kubernetes_images(old.config)))
    if sides is None:
        return Step(StepKind.CONFIG), ()
    settings, minor = topology.rollout, topology.talos_of(topology.node(name)).minor
    changes = effects(*sides, minor)
    reboots = any(effect.impact is Impact.REBOOT for effect in with_apply_mode(changes, settings.apply_mode, minor))
    is_tried = bool(network_changes(*sides)) and not reason_not_to_try(settings, changes)
    return Step(StepKind.CONFIG, drains=reboots, reboots=reboots, is_tried=is_tried), changes


def _can_precede_kubernetes(old: NodeState, new: NodeState, changes: Sequence[Effect]) -> bool:
    """A new flag or manifest may need the new Kubernetes version."""
    needs_it = any(effect.impact in (Impact.SERVICE, Impact.MANIFESTS, Impact.IDENTITY) for effect in changes)
    return not (needs_it and upgrades_kubernetes(old, new))


def _can_boot_with_upgrade(old: NodeState, new: NodeState, changes: Sequence[Effect]) -> bool:
    """Return whether the old Talos version can boot the config too, as it does after a rollback.

    Another minor version may bring another etcd, and a config for that one must not reach the old one.
    """
    before, after = (parse_tag(state.talos[0]) if state.talos else None for state in (old, new))
    if before is None or after is None:
        return False
    if before.contract != after.contract and any(effect.overlaps(MAIN, _ETCD) for effect in changes):
        return False
    try:
        validate(parse_configuration(early_config(old, new), str(before)), "cloud", at_runtime=True)
    except ConfigError:
        return False
    return True
