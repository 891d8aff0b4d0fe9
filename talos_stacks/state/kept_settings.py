"""Let an existing machine keep what the stack file cannot change: its zone, its Talos platform and old behaviors."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding
lazy from talos_stacks.machineconfig import NodeFacts, Patch, Plan
lazy from talos_stacks.machineconfig.checks.waivers import is_waived
lazy from talos_stacks.machineconfig.derived_patches import with_resolver_document
lazy from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
lazy from talos_stacks.machineconfig.schematic import FactoryInstaller
lazy from talos_stacks.machineconfig.version_changes.table import VERSION_CHANGES, VersionChange
lazy from talos_stacks.machinery.releases.versions import Contract, parse_tag
lazy from talos_stacks.state.deployed import AppliedConfig, DeployedState
lazy from talos_stacks.topology import Node, Topology
lazy from talos_stacks.topology.node import Platform

_LABEL = "topology.kubernetes.io/zone"
_LABEL_PATCH = "all/42-zone."


def with_machine_zones(topology: Topology, state: DeployedState) -> Topology:
    """Return a topology whose rollout order knows where the machines are."""
    zones = {}
    for node in topology.nodes:
        if node.zone in topology.platform.zones and state.machine_zones.get(node.name, node.zone) != node.zone:
            zones[node.name] = state.machine_zones[node.name]
    return topology.with_machine_zones(zones) if zones else topology


def in_machine_zones[P: Plan](plan: P, state: DeployedState) -> P:
    """Return a plan in which no node gets the label of a zone that its machine is not in.

    A node that has such a label already keeps it, because volumes and pods may be bound to it. So does a node that is
    imported, which must not change.
    """
    topology = with_machine_zones(plan.topology, state)
    if topology is plan.topology:
        return plan
    patches = dict(plan.patches)
    for node in topology.nodes:
        zone = topology.machine_zone_of(node)
        if zone != (node.zone or "") and node.name in patches and not keeps_label(node, state.nodes.get(node.name)):
            patches[node.name] = tuple(_relabeled(patch, str(node.zone), zone) for patch in patches[node.name])
    return replace(plan, topology=topology, patches=patches)


def keeps_label(node: Node, applied: AppliedConfig | None) -> bool:
    """Return whether a node has its zone in the stack file as a label, wherever its machine is."""
    if applied is None:
        return node.is_imported
    return bool(applied.configuration.find("machine", "nodeLabels", _LABEL) == node.zone)


def _relabeled(patch: Patch, old: str, new: str) -> Patch:
    if not patch.source.startswith(_LABEL_PATCH):
        return patch
    return replace(patch, text=patch.text.replace(old, new))


def on_machine_platforms[P: Plan](plan: P, state: DeployedState, replaced: Collection[str] = ()) -> P:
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


def _running_platform(settings: Platform, state: DeployedState, name: str) -> str:
    """The installer comes before the boot image, because an upgrade may have changed the platform."""
    installer = FactoryInstaller.parse(state.nodes[name].images.installer) if name in state.configured else None
    for evidence in (installer.name if installer else "", state.boot_images[name]):
        for platform in settings.kept_talos_platforms:
            if platform in evidence.split("-"):
                return platform
    return settings.image_platform


def with_kept_behavior[P: Plan](
    plan: P, state: DeployedState, exempt: Mapping[str, Collection[str]] | None = None
) -> tuple[P, dict[str, list[str]]]:
    """Return the plan with the patches that keep old behavior, and the nodes that get each, by the id of the change.

    ``exempt`` names, by that id, the nodes for which the patch is not known to be what they do now.
    """
    kept: dict[str, list[str]] = {}
    for talos, rows in VERSION_CHANGES.items():
        for row in (row for row in rows if row.keeping_patches):
            patches = {}
            for node in _candidates(plan, state, talos, row):
                if node.name not in (exempt or {}).get(row.id, ()) and (extended := _with_patch(plan, node, row)):
                    patches[node.name] = extended
            if patches:
                kept[row.id] = sorted(patches)
                plan = replace(plan, patches={**plan.patches, **patches})
    return plan, kept


def is_upgraded_to(topology: Topology, state: DeployedState, node: Node, talos: Contract) -> bool:
    """Return whether a node has yet to get a Talos minor version that the stack file asks for."""
    installed = state.releases.get(node.name)
    running = parse_tag(installed.version) if installed and topology.installs(node) else None
    return running is not None and running.contract < talos <= topology.talos_of(node).contract


def waivable_finding(topology: Topology, node: Node, check: str, value: str = "") -> Finding:
    """Return the finding that a waiver must cover to accept a change of Talos on a node."""
    finding = Finding.at(topology.place_of_talos(node), NOTHING, "", "")
    return replace(finding, location=replace(finding.location, nodes=(node.name,)), check=check, value=value)


def _candidates(plan: Plan, state: DeployedState, talos: Contract, row: VersionChange) -> list[Node]:
    """Return the nodes that have kept the behavior or are being upgraded, and new nodes if all others keep it."""
    topology, recorded = plan.topology, state.record.kept.get(row.id, ())
    nodes = [node for node in topology.nodes if node.name in plan.patches and topology.talos_of(node).contract >= talos]
    keeping = [node for node in nodes if node.name in recorded or is_upgraded_to(topology, state, node, talos)]
    if keeping or recorded:
        others = [node for node in nodes if node not in keeping]
        if not any(node.name in state.nodes and _is_affected(plan, node, row) for node in others):
            keeping += [node for node in others if node.name not in state.nodes]
    return [node for node in keeping if not is_waived(topology, waivable_finding(topology, node, row.id))]


def _is_affected(plan: Plan, node: Node, row: VersionChange) -> bool:
    final = plan.final_config(node)
    return final is not None and row.applies(final)


def _with_patch(plan: Plan, node: Node, row: VersionChange) -> tuple[Patch, ...]:
    """Return the node's patches and the one that keeps the behavior, or none if it needs none or Talos rejects it."""
    if not _is_affected(plan, node, row):
        return ()
    for text in row.keeping_patches:
        patch = Patch(f"all/99-keep-{row.id}.yaml", f"{text}\n", is_built_in=True)
        patches = with_resolver_document(plan.topology, node, (*plan.patches[node.name], patch))
        final = build_shared_config(plan.topology, node, patches)
        if isinstance(final, FinalConfig) and not final.validated[0] and not row.applies(final):
            return patches
    return ()
