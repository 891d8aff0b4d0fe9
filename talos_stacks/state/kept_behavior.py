"""Let upgraded nodes keep a behavior that their new Talos minor version would change, until the user chooses."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig import Patch, Plan
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.derived_patches import with_resolver_document
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.version_changes.table import VERSION_CHANGES, VersionChange
from talos_stacks.machinery.releases.versions import Contract, parse_tag
from talos_stacks.topology import Node, Topology

if TYPE_CHECKING:  # the state module imports the Talos client, which is slow
    from talos_stacks.state.deployed import DeployedState

P = TypeVar("P", bound=Plan)


def with_kept_behavior(
    plan: P, state: "DeployedState", exempt: Mapping[str, Collection[str]] | None = None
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


def is_upgraded_to(topology: Topology, state: "DeployedState", node: Node, talos: Contract) -> bool:
    """Return whether a node has yet to get a Talos minor version that the stack file asks for."""
    installed = state.releases.get(node.name)
    running = parse_tag(installed.version) if installed and topology.installs(node) else None
    return running is not None and running.contract < talos <= topology.talos_of(node).contract


def waivable_finding(topology: Topology, node: Node, check: str, value: str = "") -> Finding:
    """Return the finding that a waiver must cover to accept a change of Talos on a node."""
    finding = Finding.at(topology.place_of_talos(node), NOTHING, "", "")
    return replace(finding, location=replace(finding.location, nodes=(node.name,)), check=check, value=value)


def _candidates(plan: Plan, state: "DeployedState", talos: Contract, row: VersionChange) -> list[Node]:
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
