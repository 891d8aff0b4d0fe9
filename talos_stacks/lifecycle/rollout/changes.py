"""Compare what each node has with what it is to have, whichever of these changes Pulumi will make. Makes no calls."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from talos_stacks.core.trees import is_within
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig.config_images import differ_by_images_only, kubernetes_images, with_kubernetes_images
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import Effect, effects, with_apply_mode
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import network_changes, reason_not_to_try
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration, validate
from talos_stacks.machinery.releases.versions import ImageRef, parse_tag
from talos_stacks.state.deployed import InstalledTalos
from talos_stacks.state.differences import ClusterDifference, ConfigChange, NodeDifference
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class NodeState:
    """What a node has, or is to have. A part that is empty on either side is not compared."""

    address: str = ""
    talos: InstalledTalos | None = None
    kubernetes: Mapping[str, str] = frozendict()
    """The image of each component."""
    config: str = field(default="", repr=False)
    has_data: bool = True
    """False for a node that was reset, or whose old machine has already been removed."""
    is_kubeadm: bool = False
    unbooted: InstalledTalos | None = None
    """The Talos that an unfinished upgrade has installed, and that the next boot runs."""


@dataclass(frozen=True)
class TalosUpgrade:
    """The installation of another Talos version or schematic on a node."""

    old: InstalledTalos
    new: InstalledTalos

    @classmethod
    def between(cls, old: InstalledTalos | None, new: InstalledTalos | None) -> TalosUpgrade | None:
        """Return None if the node needs no upgrade, or if either side is unknown."""
        if old is None or new is None or is_installed(new, old):
            return None
        return cls(InstalledTalos(*old), InstalledTalos(*new))


@dataclass(frozen=True)
class ImageChange:
    """Another image for one Kubernetes component on a node."""

    component: str
    old: str
    new: str

    @property
    def changes_tag(self) -> bool:
        """False if only the registry or the digest changes, so that the component keeps its version."""
        return ImageRef.parse(self.old).tag != ImageRef.parse(self.new).tag


def image_changes(old: Mapping[str, str], new: Mapping[str, str]) -> list[ImageChange]:
    """Return what the Kubernetes upgrade replaces. A component that is added or removed is a config change instead."""
    changes = []
    for component, image in new.items():
        if component in old and old[component] != image:
            changes.append(ImageChange(component, old[component], image))
    return changes


_ETCD = ("cluster", "etcd")


def compare_cluster(
    deployed: Mapping[str, NodeState], desired: Mapping[str, NodeState], topology: Topology
) -> ClusterDifference:
    order = RolloutOrder.of(topology)
    names = dict.fromkeys((*order.positions, *sorted(desired), *sorted(deployed)))
    return ClusterDifference(
        nodes={name: _compare_node(name, deployed.get(name), desired, topology) for name in names},
        platform=topology.platform.kind,
        groups=order.groups,
        soak=order.soak,
        held=[node.name for node in topology.held],
        evicts=bool(topology.rollout.drain.timeout),
        tries_moves=bool(topology.rollout.try_timeout),
        is_migration=topology.migration is not None,
    )


def compare_configs(name: str, old: NodeState, new: NodeState, topology: Topology) -> ConfigChange | None:
    """Return what a node's new config needs. New images are no change, because the upgrades roll them out."""
    if not (old.config and new.config) or differ_by_images_only(old.config, new.config):
        return None
    sides = parse_pair(old.config, with_kubernetes_images(new.config, kubernetes_images(old.config)))
    if sides is None:
        return ConfigChange()
    settings, minor = topology.rollout, topology.talos_of(topology.node(name)).minor
    changes = effects(*sides, minor)
    impacts = {effect.impact for effect in with_apply_mode(changes, settings.apply_mode, minor)}
    reboots = Impact.REBOOT in impacts
    upgrade = TalosUpgrade.between(old.talos, new.talos)
    return ConfigChange(
        reboots=reboots,
        restarts_etcd=Impact.ETCD_RESTART in impacts and not reboots,
        is_tried=bool(network_changes(*sides)) and not reason_not_to_try(settings, changes),
        may_need_new_kubernetes=_may_need_new_kubernetes(changes),
        boots_with_upgrade=reboots and upgrade is not None and _can_old_image_boot(upgrade, old, new, changes),
    )


def early_config(old: NodeState, new: NodeState) -> str:
    """Return the config that a node gets in a shared drain. It leaves the Kubernetes images to their own upgrade."""
    return with_kubernetes_images(new.config, old.kubernetes or kubernetes_images(old.config))


def _compare_node(
    name: str, old: NodeState | None, desired: Mapping[str, NodeState], topology: Topology
) -> NodeDifference:
    new = desired.get(name)
    if old is None:
        return NodeDifference(is_desired=new is not None)
    if new is None or not old.has_data:
        has_successor = bool(old.address) and any(other.address == old.address for other in desired.values())
        return NodeDifference(
            is_deployed=True,
            is_desired=new is not None,
            has_data=old.has_data,
            is_kubeadm=old.is_kubeadm,
            is_renamed=new is None and has_successor,
        )
    config = compare_configs(name, old, new, topology)
    must_boot = old.unbooted is not None and new.talos is not None
    return NodeDifference(
        is_deployed=True,
        is_desired=True,
        has_data=True,
        moves=bool(old.address and new.address) and old.address != new.address,
        upgrades_talos=must_boot or TalosUpgrade.between(old.talos, new.talos) is not None,
        upgrades_kubernetes=bool(image_changes(old.kubernetes, new.kubernetes)),
        config=config,
        running_config=config,
        boots_other_talos=TalosUpgrade.between(old.unbooted, new.talos) is not None,
    )


def _may_need_new_kubernetes(changes: Sequence[Effect]) -> bool:
    """A new flag or manifest may need the new Kubernetes version."""
    impacts = {effect.impact for effect in changes} - {Impact.ETCD_RESTART}
    return any(impact.may_restart or impact is Impact.MANIFESTS for impact in impacts)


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
