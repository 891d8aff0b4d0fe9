"""Reject a revision that upgrades Talos together with the Cilium that the new version needs first.

An update decides this from its state. `check` has only the files of the deployed revision.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace

from talos_stacks.findings import Finding, merge_by_node
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.cilium_version import describe_upgrade
from talos_stacks.machineconfig.pod_network import network_parts, oldest_broken_cilium
from talos_stacks.machineconfig.version_changes.table import CILIUM_KERNEL
from talos_stacks.machinery.releases.talos_features import uses_linux_7
from talos_stacks.state.kept_settings import waivable_finding


def check_upgrade_order(plan: Plan, read_deployed: Callable[[], Plan | None]) -> Iterator[Finding]:
    """Yield the errors. The deployed revision is read only if it matters, because that doubles the time of a check."""
    topology = plan.topology
    nodes = [node for node in topology.nodes if uses_linux_7(topology.talos_of(node)) and not node.hold]
    deployed = read_deployed() if nodes and topology.network.cni == "none" else None
    if deployed is None:
        return
    old = deployed.topology
    configs = filter(None, map(deployed.final_config, old.controlplanes))
    broken = oldest_broken_cilium(part for config in configs for part in network_parts(config.configuration))
    if broken is None:
        return
    behind = {node.name for node in old.nodes if not uses_linux_7(old.talos_of(node))}
    message = f"{CILIUM_KERNEL.effect} ({describe_upgrade(broken)})"
    findings = (waivable_finding(topology, node, CILIUM_KERNEL.id) for node in nodes if node.name in behind)
    unwaived = (finding for finding in findings if not is_waived(topology, finding))
    yield from merge_by_node(replace(finding, message=message, hint=CILIUM_KERNEL.advice) for finding in unwaived)
