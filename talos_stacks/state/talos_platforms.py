"""Let each existing machine keep the Talos platform that it runs, where new machines get another one."""

from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

from talos_stacks.machineconfig import NodeFacts, Plan
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.topology.node import Platform

if TYPE_CHECKING:  # the state module imports the Talos client, which is slow
    from talos_stacks.state.deployed import DeployedState

P = TypeVar("P", bound=Plan)


def on_machine_platforms(plan: P, state: "DeployedState", replaced: Collection[str] = ()) -> P:
    """Return a plan in which each node has the boot image and the installer of its machine's Talos platform.

    The ``replaced`` nodes get new machines in this update.
    """
    settings = plan.topology.platform
    if not settings.kept_talos_platforms:
        return plan
    platforms = {name: _running_platform(settings, state, name) for name in state.boot_images}
    topology = plan.topology.with_talos_platforms(platforms | dict.fromkeys(replaced, settings.talos_platform))
    patches = dict(plan.patches)
    for node in topology.nodes:
        if node.name in patches and topology.talos_platform_of(node) != plan.topology.talos_platform_of(node):
            old = NodeFacts(plan.topology, node).installer
            new = NodeFacts(topology, node).installer
            patches[node.name] = tuple(
                replace(patch, text=patch.text.replace(old, new)) for patch in patches[node.name]
            )
    return replace(plan, topology=topology, patches=patches)


def _running_platform(settings: Platform, state: "DeployedState", name: str) -> str:
    """The installer comes before the boot image, because an upgrade may have changed the platform."""
    installer = FactoryInstaller.parse(state.nodes[name].images.installer) if name in state.configured else None
    for evidence in (installer.name if installer else "", state.boot_images[name]):
        for platform in settings.kept_talos_platforms:
            if platform in evidence.split("-"):
                return platform
    return settings.image_platform
