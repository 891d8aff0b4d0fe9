"""Compare what a node reports with the files, and put what an unfinished update has left on it into the state."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from talos_stacks.clients.kubernetes import Node as KubernetesNode
from talos_stacks.clients.talos.machine_config import images
from talos_stacks.lifecycle.inspection.node_marks import MarkChanges, marks_in
from talos_stacks.lifecycle.node.config_trial import MARK, trial_end
from talos_stacks.lifecycle.rollout.changes import ImageChange, TalosUpgrade, image_changes
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machineconfig.config_images import kubernetes_images, with_kubernetes_images
from talos_stacks.machinery.releases.compatibility import is_kubernetes_step
from talos_stacks.machinery.releases.versions import image_version, parse_tag
from talos_stacks.state.deployed import Ahead, DeployedState, InstalledTalos
from talos_stacks.state.report import FoundConfig, FoundTalos, FoundWork
from talos_stacks.state.update_records import Targets
from talos_stacks.topology import Node


def with_address(state: DeployedState, name: str, address: str) -> DeployedState:
    return replace(
        state,
        nodes={**state.nodes, name: replace(state.nodes[name], address=address)},
        member_addresses={**state.member_addresses, name: address},
        ahead=replace(state.ahead, addresses={**state.ahead.addresses, name: state.addresses[name]}),
    )


def with_talos(state: DeployedState, name: str, talos: InstalledTalos) -> DeployedState:
    ahead = replace(state.ahead, releases=state.ahead.releases | {name})
    return replace(state, releases={**state.releases, name: talos}, ahead=ahead)


def with_unbooted(state: DeployedState, name: str, talos: InstalledTalos) -> DeployedState:
    """Return the state with the Talos that a node's next boot runs."""
    return replace(state, ahead=replace(state.ahead, unbooted={**state.ahead.unbooted, name: talos}))


def with_config(state: DeployedState, name: str, text: str) -> DeployedState:
    applied = state.nodes[name]
    ahead = replace(state.ahead, configs=state.ahead.configs | {name})
    kubernetes = state.kubernetes
    images, stored = kubernetes_images(text), kubernetes_images(applied.text)
    if changed := {component for component, image in images.items() if image != stored.get(component)}:
        ahead = replace(ahead, components={**ahead.components, name: changed})
    if images not in (stored, kubernetes.get(name)):
        kubernetes = {**kubernetes, name: images}
        ahead = replace(ahead, has_kubernetes=True)
    return replace(state, nodes={**state.nodes, name: replace(applied, text=text)}, kubernetes=kubernetes, ahead=ahead)


def found_work(stored: DeployedState, caught_up: DeployedState) -> FoundWork:
    """Return the difference between a state and the result of ``catch_up``, without the text of any config."""
    ahead = caught_up.ahead
    return FoundWork(
        addresses={name: caught_up.addresses[name] for name in ahead.addresses},
        talos={name: FoundTalos(*caught_up.releases[name]) for name in ahead.releases},
        configs={name: _refer_to(caught_up.nodes[name].text, _stored_configs(stored, name)) for name in ahead.configs},
        unchecked=sorted(ahead.unchecked),
        unbooted={name: FoundTalos(*talos) for name, talos in ahead.unbooted.items()},
    )


def with_found_work(state: DeployedState, found: FoundWork) -> DeployedState:
    """Return the state that the program has planned with. Raises KeyError if the program had another state."""
    state = replace(state, ahead=Ahead(unchecked=frozenset(found.unchecked)))
    for name, address in found.addresses.items():
        state = with_address(state, name, address)
    for name, talos in found.talos.items():
        state = with_talos(state, name, InstalledTalos(talos.version, talos.schematic))
    for name, talos in found.unbooted.items():
        state = with_unbooted(state, name, InstalledTalos(talos.version, talos.schematic))
    for name, config in found.configs.items():
        state = with_config(state, name, _text_of(config, _stored_configs(state, name)))
    return state


def _stored_configs(state: DeployedState, name: str) -> dict[str, str]:
    """Return a node's applied config and its targets, by digest."""
    texts = (state.nodes[name].text, *state.begun.targets.get(name, Targets()).configs)
    return {hashlib.sha256(text.encode()).hexdigest(): text for text in texts}


def _refer_to(text: str, stored: dict[str, str]) -> FoundConfig:
    images = kubernetes_images(text)
    sources: dict[str, str] = {}
    for digest, candidate in stored.items():
        sources |= {name: digest for name, image in kubernetes_images(candidate).items() if images.get(name) == image}
    others = {name: image for name, image in images.items() if name not in sources}
    for digest in stored:
        for is_marked in (False, True):
            config = FoundConfig(digest, sources, others, is_marked)
            if _text_of(config, stored) == text:
                return config
    # The node has a target with edits under `machine.install`, which cost no drain and no reboot. The closest stored
    # config has the same effects, and the mark keeps the step that applies it.
    lines = set(text.splitlines())
    closest = min(stored, key=lambda digest: len(lines.symmetric_difference(stored[digest].splitlines())))
    return FoundConfig(closest, sources, others, is_marked=True)


def _text_of(config: FoundConfig, stored: dict[str, str]) -> str:
    text = stored[config.digest]
    images = {name: kubernetes_images(stored[digest])[name] for name, digest in config.image_sources.items()}
    images |= config.other_images
    if kubernetes_images(text) != images:
        text = with_kubernetes_images(text, images)
    return MARK + text if config.is_marked else text


_DOWNGRADE = "or downgrade the node with `talos-stacks up --refresh`"


@dataclass(frozen=True)
class NodeComparison:
    """One observation of a node. What was not read is empty, and is no evidence of a difference."""

    pending: PendingChanges
    node: Node
    talos: InstalledTalos | None
    active: str = field(repr=False)
    persistent: str = field(repr=False)
    found: KubernetesNode | None

    def actions(self) -> Iterator[str]:
        """Yield what `up` does about the node's versions, labels and taints."""
        if self.obstacle and not self.node.hold:
            return
        if upgrade := self._upgrade:
            is_same_version = upgrade.old.version == upgrade.new.version
            target = f"schematic {upgrade.new.schematic[:8]}" if is_same_version else upgrade.new.version
            yield f"install {target}"
        if self._image_changes:
            yield f"change Kubernetes to {self.pending.topology.versions.kubernetes}"
        yield from self._mark_actions

    @property
    def is_drift(self) -> bool:
        """Whether the node needs a step that the state does not show. The usual answer renders no config."""
        return self._has_other_talos or self._has_other_images or bool(self._mark_actions)

    @cached_property
    def obstacle(self) -> str:
        """Why `up` stops. A newer version may have converted its data, so only the user can ask for a downgrade."""
        name, topology = self.node.name, self.pending.topology
        if self._has_other_talos and (upgrade := self._upgrade):
            stored = self.pending.state.releases[name].version
            if _is_older(upgrade.new.version, upgrade.old.version) and not _is_older(upgrade.new.version, stored):
                key = ".".join(map(str, topology.place_of_talos(self.node)))
                return (
                    f"{name}: was upgraded to Talos {upgrade.old.version} outside Pulumi, and {key} is"
                    f" {upgrade.new.version}; set it to {upgrade.old.version}, give the node `hold: true`, {_DOWNGRADE}"
                )
        for change in self._image_changes:
            running, desired = image_version(change.old), image_version(change.new)
            if not (running and desired):
                continue
            fix = f"set versions.kubernetes to {running}"
            if not is_kubernetes_step(running, desired):
                return f"{name}: runs Kubernetes {running}, which `up` cannot change to {desired}; {fix}"
            if desired < running and self._stored_images.get(change.component, change.old) != change.old:
                return f"{name}: was upgraded to Kubernetes {running} outside Pulumi; {fix}, {_DOWNGRADE}"
        return ""

    def record_in(self, state: DeployedState) -> DeployedState:
        """Return a state that has the node's drift, so that undoing it is an ordinary change."""
        name = self.node.name
        if self.talos and self._has_other_talos:
            state = with_talos(state, name, self.talos)
        text = state.nodes[name].text
        if self._has_other_images:
            text = with_kubernetes_images(text, self._images)
        if self._mark_actions:  # The gate after a config sets them.
            text = MARK + text.removeprefix(MARK)
        return with_config(state, name, text) if self._has_other_images or self._mark_actions else state

    @cached_property
    def _upgrade(self) -> TalosUpgrade | None:
        return self.pending.talos_upgrade(self.node, self.talos) if self.talos else None

    @property
    def _has_other_talos(self) -> bool:
        stored = self.pending.state.releases.get(self.node.name)
        return bool(self._upgrade and TalosUpgrade.between(self.talos, stored))

    @property
    def _stored_images(self) -> Mapping[str, str]:
        return self.pending.state.kubernetes_images_of(self.node.name)

    @cached_property
    def _images(self) -> Mapping[str, str]:
        """Only a config in another format than the provider's needs the slow parser."""
        is_applied = self.active == self.pending.state.configurations.get(self.node.name)
        return kubernetes_images(self.active) if is_applied or not self.active else images(self.active)

    @cached_property
    def _image_changes(self) -> Sequence[ImageChange]:
        if not self.active or self.pending.config_of(self.node) in ("", self.active):
            return []
        return self.pending.kubernetes_changes(self.node, self._images)

    @property
    def _has_other_images(self) -> bool:
        return bool(image_changes(self._stored_images, self._images) and self._image_changes)

    @cached_property
    def _mark_actions(self) -> Sequence[str]:
        """The marks of a tried or a staged config are not due yet."""
        if self.found is None or self.found.is_foreign or not self.active or trial_end(self.active):
            return []
        if self.persistent not in ("", self.active) and marks_in(self.persistent) != marks_in(self.active):
            return []
        return MarkChanges.of(self.pending.topology, self.node, self.active, self.found).actions


def _is_older(version: str, other: str) -> bool:
    left, right = parse_tag(version), parse_tag(other)
    return left is not None and right is not None and left < right
