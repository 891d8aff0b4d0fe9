"""Sort the findings that are errors only if they are new. The state or a Git revision says which ones are known."""

import hashlib
from collections.abc import Callable, Iterable
from dataclasses import replace

from talos_stacks.findings import Finding, merge_by_node
from talos_stacks.machineconfig.checks import SCOPES


def finding_key(finding: Finding) -> str:
    """Identify a finding about at most one node, whichever file causes it. The key reveals no value."""
    nodes = finding.location.nodes if SCOPES.get(finding.check) == "node" else ()
    return hashlib.sha256(" ".join((finding.check, *nodes, finding.message)).encode()).hexdigest()[:16]


def split_findings(
    findings: Iterable[Finding], is_known: Callable[[Finding], bool]
) -> tuple[list[Finding], list[Finding]]:
    """Return the errors, which are the new findings that block, and the warnings. ``is_known`` gets one node's."""
    errors: list[Finding] = []
    warnings: list[Finding] = []
    for finding in findings:
        new = [part for part in by_node(finding) if finding.blocks_if_new and not is_known(part)]
        errors += merge_by_node(new)
        if not new:
            warnings.append(finding)
    return errors, warnings


def by_node(finding: Finding) -> list[Finding]:
    """Return a finding once for each of its nodes, or as it is if it has none."""
    location = finding.location
    return [replace(finding, location=replace(location, nodes=(name,))) for name in location.nodes] or [finding]
