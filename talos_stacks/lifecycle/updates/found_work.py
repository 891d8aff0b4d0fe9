"""Put what an unfinished update has left on a node into the state, and pass that from the program to the command."""

import hashlib
from dataclasses import replace

from talos_stacks.lifecycle.node.config_markers import MARK
from talos_stacks.machineconfig.config_images import kubernetes_images, with_kubernetes_images
from talos_stacks.state.deployed import Ahead, DeployedState, InstalledTalos
from talos_stacks.state.report import FoundConfig, FoundTalos, FoundWork
from talos_stacks.state.update_records import Targets


def with_address(state: DeployedState, name: str, address: str) -> DeployedState:
    """Return the state with a node at another address than Pulumi has stored."""
    return replace(
        state,
        nodes={**state.nodes, name: replace(state.nodes[name], address=address)},
        member_addresses={**state.member_addresses, name: address},
        ahead=replace(state.ahead, addresses={**state.ahead.addresses, name: state.addresses[name]}),
    )


def with_talos(state: DeployedState, name: str, talos: InstalledTalos) -> DeployedState:
    """Return the state with the Talos that a node runs."""
    ahead = replace(state.ahead, releases=state.ahead.releases | {name})
    return replace(state, releases={**state.releases, name: talos}, ahead=ahead)


def with_unbooted(state: DeployedState, name: str, talos: InstalledTalos) -> DeployedState:
    """Return the state with the Talos that a node's next boot runs."""
    return replace(state, ahead=replace(state.ahead, unbooted={**state.ahead.unbooted, name: talos}))


def with_config(state: DeployedState, name: str, text: str) -> DeployedState:
    """Return the state with the machine config that a node has."""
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
