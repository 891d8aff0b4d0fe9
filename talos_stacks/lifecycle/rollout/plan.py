"""Plan what an update does to each node, and in which order. Makes no calls.

A node that stays takes these steps, as far as it needs them:

1. Its machine is changed. Talos fills a larger disk at the next boot, which may be that of a later step.
2. Talos is upgraded.
3. Kubernetes is upgraded, on all nodes together and one component at a time.
4. Its config is applied.

The steps that take it down share one drain, so a config that needs a reboot moves ahead of the Kubernetes upgrade.
Nodes with a new address move before all that, one at a time. A move includes the changes of machine and config.
A replaced node is removed and joins again, before all others if its machine is gone. Retiring nodes are removed last.

Control planes go one at a time, then the workers zone by zone and in batches. What only the running cluster knows can
change that order: unhealthy and half-done nodes go first, and the control plane with the VIP is the last to go down.
"""

from collections.abc import Container, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace

from talos_stacks.lifecycle.rollout.difference import NodeState as NodeState
from talos_stacks.lifecycle.rollout.difference import TalosUpgrade, image_changes
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.rollout.steps import RolloutPlan, Step, StepKind
from talos_stacks.machineconfig.config_images import differ_by_images_only, kubernetes_images, with_kubernetes_images
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import Effect, Impact, effects, with_apply_mode
from talos_stacks.machineconfig.network_changes import network_changes, reason_not_to_try
from talos_stacks.machineconfig.paths import is_within
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration, validate
from talos_stacks.releases.versions import parse_tag
from talos_stacks.topology import Topology

_ETCD = ("cluster", "etcd")


@dataclass(frozen=True)
class Desired:
    """The cluster that an update is to leave. Without a ``topology``, no configs are compared."""

    nodes: Mapping[str, NodeState]
    topology: Topology | None = None
    replaced: Set[str] = frozenset()
    """The nodes that are removed and join again."""
    machines: Mapping[str, bool] = field(default_factory=dict)
    """The nodes whose VMs change, and whether that powers them off. Only the platform's provider knows them."""
    is_partial: bool = False
    """Whether the update has ``--target`` or ``--exclude``. No step then runs in the drain of another."""
    selected: Container[tuple[str, StepKind]] | None = None
    """The nodes and kinds of steps that Pulumi runs, or None if that is unknown."""
    growing: Set[str] = frozenset()
    """The nodes that need a reboot to fill a larger disk."""

    def grows(self, name: str) -> bool:
        """Return whether a node reboots for a larger disk. A partial update does that only with a machine's update."""
        return name in self.growing and (name in self.machines or not self.is_partial)

    def includes(self, name: str, kind: StepKind) -> bool:
        """Return whether a node takes a step of this kind if it needs one."""
        return self.selected is None or (name, kind) in self.selected

    @property
    def shares_drains(self) -> bool:
        """Whether the steps that take a node down share one drain. A migration has its own order."""
        is_migration = self.topology is not None and self.topology.migration is not None
        return not self.is_partial and not is_migration


def plan_rollout(deployed: Mapping[str, NodeState], desired: Desired) -> RolloutPlan:
    """Return each node's steps."""
    topology = desired.topology
    order = RolloutOrder.of(topology) if topology else RolloutOrder(())
    held_names = {node.name for node in topology.held} if topology else set()
    steps = {}
    held = {}
    for name in dict.fromkeys((*order.positions, *sorted(desired.nodes), *sorted(deployed))):
        if name in held_names:  # Pulumi selects nothing of what it misses.
            missed = _steps_of(name, deployed.get(name), replace(desired, selected=None))
            held[name] = tuple(step.kind for step in missed)
        elif node_steps := tuple(_steps_of(name, deployed.get(name), desired)):
            steps[name] = node_steps
    evicts = topology is None or bool(topology.rollout.drain.timeout)
    return RolloutPlan(steps, order, held, evicts)


def early_config(old: NodeState, new: NodeState) -> str:
    """Return the config that a node gets in a shared drain. It leaves the Kubernetes images to their own upgrade."""
    return with_kubernetes_images(new.config, old.kubernetes or kubernetes_images(old.config))


def _steps_of(name: str, old: NodeState | None, desired: Desired) -> list[Step]:
    new = desired.nodes.get(name)
    if old and new and old.has_data and name not in desired.replaced:
        changes = list(_changes(name, old, new, desired))
        if not desired.machines.get(name) and desired.grows(name) and any(step.shares_drain for step in changes):
            changes[0] = replace(changes[0], reboots=False)
        return changes
    steps = []
    if old:
        steps.append(_removal(name, old, desired))
    if new:
        steps.append(Step(StepKind.JOIN))
    return [step for step in steps if desired.includes(name, step.kind)]


def _removal(name: str, old: NodeState, desired: Desired) -> Step:
    if old.is_kubeadm:
        return Step(StepKind.KUBEADM_REMOVAL, drains=True, erases=True)
    has_successor = bool(old.address) and any(other.address == old.address for other in desired.nodes.values())
    is_renamed = name not in desired.nodes and has_successor
    erases = old.has_data and not is_renamed
    return Step(StepKind.REMOVAL, drains=erases, erases=erases)


def _changes(name: str, old: NodeState, new: NodeState, desired: Desired) -> Iterator[Step]:
    """Yield the steps of a node that stays."""
    topology = desired.topology
    if old.address and new.address and old.address != new.address and desired.includes(name, StepKind.MOVE):
        yield Step(StepKind.MOVE, drains=True, reboots=True, is_tried=bool(topology and topology.rollout.try_timeout))
        yield Step(StepKind.CONFIG)  # records the config, and closes the firewall to the old addresses
        return

    goes_down = desired.machines.get(name, False) or desired.grows(name)
    if goes_down or name in desired.machines:
        yield Step(StepKind.MACHINE, drains=goes_down, reboots=goes_down)

    upgrade = TalosUpgrade.between(old.talos, new.talos) if desired.includes(name, StepKind.UPGRADE) else None
    if upgrade:
        step = Step(StepKind.UPGRADE, drains=True, reboots=True)
        yield _in_same_drain(step) if goes_down and desired.shares_drains else step

    has_open_drain = desired.shares_drains and (goes_down or upgrade is not None)
    upgrades_kubernetes = desired.includes(name, StepKind.KUBERNETES) and image_changes(old.kubernetes, new.kubernetes)
    config, changes = _config_step(name, old, new, desired)
    must_follow_kubernetes = upgrades_kubernetes and _may_need_new_kubernetes(changes)
    if config and config.reboots and has_open_drain and not must_follow_kubernetes:
        boots_with_upgrade = upgrade is not None and _can_old_image_boot(upgrade, old, new, changes)
        yield replace(_in_same_drain(config), reboots=not boots_with_upgrade)
        config = None
    elif old.edited_config:
        config, _ = _config_step(name, replace(old, config=old.edited_config), new, desired)

    if upgrades_kubernetes:
        yield Step(StepKind.KUBERNETES)
    if config:
        yield config


def _in_same_drain(step: Step) -> Step:
    return replace(step, drains=False, shares_drain=True)


def _config_step(name: str, old: NodeState, new: NodeState, desired: Desired) -> tuple[Step | None, Sequence[Effect]]:
    """Return the step and its effects. New images are no step, because the upgrades roll them out."""
    topology = desired.topology
    if not desired.includes(name, StepKind.CONFIG):
        return None, ()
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


def _may_need_new_kubernetes(changes: Sequence[Effect]) -> bool:
    """A new flag or manifest may need the new Kubernetes version."""
    return any(effect.impact.may_restart or effect.impact is Impact.MANIFESTS for effect in changes)


def _can_old_image_boot(upgrade: TalosUpgrade, old: NodeState, new: NodeState, changes: Sequence[Effect]) -> bool:
    """Return whether the old image can boot the config too, as it does after a rollback or a failed installation.

    Another minor version may bring another etcd, and a config for that one must not reach the old one.
    """
    before = parse_tag(upgrade.old.version)
    after = parse_tag(upgrade.new.version)
    if before is None or after is None:
        return False
    if before.contract != after.contract and any(is_within(effect.setting, _ETCD) for effect in changes):
        return False
    try:
        config = parse_configuration(early_config(old, new), str(before))
        validate(config, "cloud", at_runtime=True)
        return _extension_settings(parse_configuration(old.config)) <= _extension_settings(config)
    except ConfigError:
        return False


def _extension_settings(config: Configuration) -> set[tuple[str, str]]:
    """Return the service configs and kernel modules that the extensions of an image may wait for.

    An extension service can depend on its config, or on a device that a module creates. Talos finishes booting only
    once every service has started, and waits 70 minutes for that.
    """
    settings = {("service", document.name) for document in config.of_kind("ExtensionServiceConfig")}
    for module in config.find("machine", "kernel", "modules") or ():
        settings.add(("module", module["name"]))
    return settings
