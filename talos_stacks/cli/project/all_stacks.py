"""Checks across all stacks of a project: patches that no stack uses, and machines that two stacks claim."""

import contextlib
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import combinations
from pathlib import Path

from talos_stacks.cli.project.stackfile import StackFile, read
from talos_stacks.core.errors import CliError
from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.layers import (
    check_copied_nodes,
    check_folder_names,
    check_stack_folders,
    layer_folders,
    patch_files_in,
)
from talos_stacks.machineconfig.model import project_path
from talos_stacks.migration.validation import find_conflicts
from talos_stacks.project import stack_names
from talos_stacks.topology import Topology, TopologyError, load
from talos_stacks.topology.claims import duplicate_claims
from talos_stacks.topology.stackfile import StackFileError

_TARGETS_NODES = re.compile(
    r"\.data\b|\b(?:node|cluster)\.(?:name|zone|image|address)\s*(?:[=!]=|\.|\b(?:not\s+)?in\b)"
)
"""Matches a template that reads user data or compares a name. Other templates are empty when an option is unset."""


def shared_findings(findings_by_stack: Iterable[Iterable[Finding]]) -> tuple[Finding, ...]:
    """Return the findings about files in patches/ that several stacks report and that concern no single node."""
    count: dict[Finding, int] = {}
    for findings in findings_by_stack:
        for finding in findings:
            if finding.location.file.startswith(project_path("")) and not finding.location.nodes:
                count[finding] = count.get(finding, 0) + 1
    return tuple(finding for finding, stacks in count.items() if stacks > 1)


def orphaned_patches(plans: Mapping[str, Plan | None], root: Path) -> Iterator[Finding]:
    """Report patches for stacks that do not exist and, if all stacks are valid, for nodes and zones that none has."""
    yield from check_stack_folders(root, plans.keys())
    topologies = [plan.topology for plan in plans.values() if plan is not None]
    if len(topologies) == len(plans):
        yield from check_folder_names(root, topologies)


def cross_stack_warnings(plans: Mapping[str, Plan | None], root: Path) -> Iterator[Finding]:
    """Report warnings across stacks. Invalid stacks have no plan and are left out."""
    valid = {name: plan for name, plan in plans.items() if plan is not None}
    topologies = {name: plan.topology for name, plan in valid.items()}
    for first, second in combinations(topologies.values(), 2):
        yield from duplicate_claims(first, second)
    for topology in topologies.values():
        yield from check_copied_nodes(root, topology, topologies.values())
    if len(valid) == len(plans):
        yield from _always_empty_patches(valid.values(), root)


def valid_topologies(folder: Path) -> dict[str, Topology]:
    """Return the topology of each stack that has a valid one, by stack name."""
    topologies = {}
    for name in stack_names(folder):
        with contextlib.suppress(CliError, StackFileError, TopologyError):
            topologies[name] = load(read(name, folder).cluster, stack=name)
    return topologies


def conflicts_with_other_stacks(stack: StackFile) -> Iterator[Finding]:
    """Report the machines and names that one stack shares with another. Invalid stacks are left out."""
    if topology := valid_topologies(stack.folder).get(stack.name):
        yield from find_conflicts(topology, stack.folder)


def _always_empty_patches(plans: Collection[Plan], root: Path) -> Iterator[Finding]:
    """Report patches that apply to some node but render empty for all. Skipped if any plan is incomplete."""
    if not all(plan.is_complete for plan in plans):
        return
    used = {patch.source for plan in plans for patches in (*plan.patches.values(), plan.withheld) for patch in patches}
    folders = {
        folder for plan in plans for node in plan.topology.nodes for folder in layer_folders(plan.topology, node)
    }
    for folder in sorted(folders):
        for path in patch_files_in(root, folder):
            source = path.relative_to(root).as_posix()
            if source not in used and _should_have_output(path):
                hint = "correct its condition, add the data to a stack file, or remove the patch"
                yield Finding(Location(project_path(source)), "is empty for every node of every stack", hint)


def _should_have_output(path: Path) -> bool:
    return path.suffix != ".j2" or _TARGETS_NODES.search(path.read_text(encoding="utf-8-sig")) is not None
