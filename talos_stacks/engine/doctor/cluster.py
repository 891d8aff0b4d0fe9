"""Check a deployed cluster's nodes, unfinished work, Longhorn and Cilium, over the route of other commands."""

import asyncio
from collections.abc import Iterator

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.config_maps import find_in_any_namespace
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.core.errors import CliError
from talos_stacks.core.macos_hints import with_local_network_hint
from talos_stacks.engine import stack_state
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.cluster.context import accepted_credentials
from talos_stacks.engine.cluster.node_ports import reaching_nodes
from talos_stacks.engine.cluster.unfinished import find_open_records
from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice, passed
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding, Location, join_names, merge_by_node
from talos_stacks.lifecycle.health.polling import ONE_TRY
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.losses import describe_erased_disks
from talos_stacks.lifecycle.node.open_records import combine_per_node
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.machineconfig.checks.cni import COMPARISONS, CiliumOnNode
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.cilium import CONFIG_MAP, CiliumSettings
from talos_stacks.machineconfig.plan import Plan
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

_NAME = "nodes"
_UNFINISHED = "unfinished work"
_CILIUM = "Cilium"


def check_deployed_cluster(subject: CheckTarget) -> Iterator[Finding]:
    """Call each deployed node with the stack's credentials, and then check the workload."""
    if subject.stack is None or subject.topology is None or find_tool(PULUMI) is None:
        return
    try:
        deployed = stack_state.read(subject.stack)
    except stack_state.NotDeployedError:
        return
    except CliError:  # `check_backend` reports why
        yield notice(_NAME, "not checked: the stack has no readable state")
        return
    use_routes(subject.topology)
    try:
        with reaching_nodes(subject.stack, subject.topology):
            yield from _probe_nodes(subject.topology, deployed)
            yield from _check_open_records(subject.topology, deployed)
            yield from _check_longhorn(subject.topology, deployed)
            yield from _check_cilium(subject.prepared, deployed)
    except CliError as error:
        message, _, hint = str(error).partition("\n")
        yield failure(_NAME, message, hint)


def _check_open_records(topology: Topology, deployed: DeployedState) -> Iterator[Finding]:
    """These are notices, because the next update is often their repair."""
    records = find_open_records(deployed, topology)
    if isinstance(records, Unknown):
        yield notice(_UNFINISHED, "not checked: the Kubernetes API is unreachable")
        return
    for record in combine_per_node(records):
        yield notice(_UNFINISHED, f"{record.node}: {record.cause}", record.way_out)


def _check_longhorn(topology: Topology, deployed: DeployedState) -> Iterator[Finding]:
    """Report the erased disks that Longhorn no longer uses."""
    if not deployed.admin_kubeconfig:
        return
    control_planes = [NodeRef.of(node) for node in topology.controlplanes]
    for message, hint in asyncio.run(describe_erased_disks(control_planes, deployed.credentials)):
        yield notice("Longhorn", message, hint)


def _probe_nodes(topology: Topology, deployed: DeployedState) -> Iterator[Finding]:
    nodes = [node for node in topology.nodes if node.name in deployed.nodes]
    if not nodes:
        return
    addresses = deployed.addresses
    moving = {node.name: addresses[node.name] for node in nodes if addresses[node.name] != str(node.address)}
    answers = running_configs.fetch_at_either_address(nodes, moving, accepted_credentials(nodes, deployed))
    failed = [answer for answer in answers if answer.error and not answer.in_maintenance]
    if not failed:
        yield passed(_NAME, f"{len(nodes)} of {len(nodes)} deployed nodes answer")
        return
    names = join_names([answer.node.name for answer in failed], limit=5)
    message = f"{len(failed)} of {len(nodes)} deployed nodes do not answer: {names}"
    hint = f"{failed[0].node.name}: {failed[0].error}"
    if len(failed) == len(nodes):
        hint = with_local_network_hint(hint)
    is_expected = len(failed) < len(nodes) and all(answer.node.hold for answer in failed)
    yield notice(_NAME, message, hint) if is_expected else failure(_NAME, message, hint)


def _check_cilium(prepared: PreparedStack | None, deployed: DeployedState) -> list[Finding]:
    """Compare the settings of the Cilium that runs, which Argo CD or Flux may have installed, with the stack file."""
    if prepared is None or not deployed.admin_kubeconfig or prepared.plan.topology.network.cni != "none":
        return []
    return asyncio.run(diagnose_cilium(prepared.plan, deployed.credentials))


async def diagnose_cilium(plan: Plan, credentials: Credentials) -> list[Finding]:
    """Return what `check` would find with the cluster's cilium-config. A cluster without it gets no result."""
    control_planes = [NodeRef.of(node) for node in plan.topology.controlplanes]
    try:
        async with any_api(control_planes, credentials, ONE_TRY) as client:
            cilium = CiliumSettings.first_in(await find_in_any_namespace(client, CONFIG_MAP))
    except NotReady, KubernetesError:
        return [notice(_CILIUM, f"not checked: the Kubernetes API does not say whether {CONFIG_MAP} exists")]
    if cilium is None:
        return []
    findings = merge_by_node(
        finding for finding in _compare_cilium(plan, cilium) if not is_waived(plan.topology, finding)
    )
    notices = [_describe_mismatch(finding) for finding in findings]
    return notices or [passed(_CILIUM, f"the settings in {CONFIG_MAP} fit the stack file")]


def _compare_cilium(plan: Plan, cilium: CiliumSettings) -> Iterator[Finding]:
    finals = [final for final in map(plan.final_config, plan.topology.nodes) if final]
    for check, comparison in COMPARISONS.items():
        for final in finals:
            for mismatch in comparison(CiliumOnNode(cilium, final, plan.cilium)):
                yield Finding(Location(nodes=(final.node.name,)), mismatch.message, mismatch.hint, check=check)


def _describe_mismatch(finding: Finding) -> Finding:
    nodes = join_names(finding.location.nodes, limit=3)
    return notice(_CILIUM, f"{nodes}: {finding.message}", finding.hint)
