"""Compare the settings of the Cilium that runs, which Argo CD or Flux may have installed, with the stack file."""

import asyncio
from collections.abc import Iterator

from talos_stacks.cli.commands.doctor.results import Diagnosis
from talos_stacks.cli.configs.rendered_configs import PreparedStack
from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.config_maps import find_in_any_namespace
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import Finding, Location, join_names, merge_by_node
from talos_stacks.health.probes import ONE_TRY
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machineconfig.checks.cilium import COMPARISONS
from talos_stacks.machineconfig.checks.cilium_mismatches import CiliumOnNode
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.cilium.settings import CONFIG_MAP, CiliumSettings
from talos_stacks.machineconfig.plan import Plan

_NAME = "Cilium"


def check_cilium(prepared: PreparedStack | None, deployed: DeployedState) -> list[Diagnosis]:
    """Check a running cluster whose CNI is not Talos's own."""
    if prepared is None or not deployed.admin_kubeconfig or prepared.plan.topology.network.cni != "none":
        return []
    return asyncio.run(diagnose_cilium(prepared.plan, deployed.credentials))


async def diagnose_cilium(plan: Plan, credentials: Credentials) -> list[Diagnosis]:
    """Return what `check` would find with the cluster's cilium-config. A cluster without it gets no diagnosis."""
    control_planes = [NodeRef.of(node) for node in plan.topology.controlplanes]
    try:
        async with any_api(control_planes, credentials, ONE_TRY) as client:
            cilium = CiliumSettings.first_in(await find_in_any_namespace(client, CONFIG_MAP))
    except (NotReady, KubernetesError):
        return [Diagnosis(_NAME, "notice", f"not checked: the Kubernetes API does not say whether {CONFIG_MAP} exists")]
    if cilium is None:
        return []
    findings = merge_by_node(finding for finding in _compare(plan, cilium) if not is_waived(plan.topology, finding))
    notices = [_notice(finding) for finding in findings]
    return notices or [Diagnosis(_NAME, "good", f"the settings in {CONFIG_MAP} fit the stack file")]


def _compare(plan: Plan, cilium: CiliumSettings) -> Iterator[Finding]:
    finals = [final for final in map(plan.final_config, plan.topology.nodes) if final]
    for check, comparison in COMPARISONS.items():
        for final in finals:
            for mismatch in comparison(CiliumOnNode(cilium, final, plan.cilium)):
                yield Finding(Location(nodes=(final.node.name,)), mismatch.message, mismatch.hint, check=check)


def _notice(finding: Finding) -> Diagnosis:
    nodes = join_names(finding.location.nodes, limit=3)
    return Diagnosis(_NAME, "notice", f"{nodes}: {finding.message}", finding.hint)
