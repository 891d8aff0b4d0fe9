"""Tell the command that runs a preview how the nodes differ, so that it need not decrypt the state or render again."""

from collections.abc import Sequence
from typing import Any

import pulumi

from talos_stacks.lifecycle.updates.differences import DesiredConfigs, find_differences, unconfigured_members
from talos_stacks.lifecycle.updates.pending import PendingChanges, compare_nodes
from talos_stacks.machinery import ConfigError
from talos_stacks.state.differences import Differences
from talos_stacks.state.report import ProgramReport, is_report_requested, send

from ..inputs.stored_topology import topology_output
from .checks import CheckedChange
from .shared import SharedResources, config_of


def report_differences(change: CheckedChange, shared: SharedResources) -> None:
    """Report the differences once the configs are generated. The command can read only a stack file's topology."""
    plan, deployed = change.plan, change.deployed
    if not (pulumi.runtime.is_dry_run() and is_report_requested()):
        return
    if topology_output(plan):  # The next report replaces this one, unless a config stays unknown.
        cluster = compare_nodes(PendingChanges(plan.topology, deployed), unconfigured_members(deployed))
        send(ProgramReport(differences=Differences(cluster, has_configs=False)))
    if not deployed.nodes:
        return
    held = {node.name: config_of(node, plan, shared.secrets) for node in plan.topology.held}
    configs = {name: config for name, config in (held | dict(shared.configs)).items() if name in deployed.nodes}
    names = {name for patches in plan.patches.values() for patch in patches for name in patch.secrets}
    secrets = {name: plan.config.require_secret(name) for name in names}

    def report(values: Sequence[Any]) -> None:
        try:
            differences = find_differences(DesiredConfigs(plan, *values), deployed)
        except ConfigError:  # The command then compares the configs itself, and names the node.
            return
        send(ProgramReport(differences=differences))

    pulumi.Output.all(shared.secrets.bundle, secrets, configs).apply(report)
