"""Require a clean preflight of the running kubeadm cluster before its first node is migrated, and before each step."""

import contextlib
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime

import pulumi

from talos_stacks.clients.kubernetes import Client, nodes
from talos_stacks.clients.kubernetes.config_maps import read
from talos_stacks.clients.talos import https
from talos_stacks.findings import FindingsError, Location, Severity
from talos_stacks.lifecycle.node.kubernetes_node import any_api, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.migration.kubeadm.objects import Object, from_api, security_group, served_certificate
from talos_stacks.migration.kubeadm.preflight import LISTS, MigrationTarget, Report, preflight, repeated_findings
from talos_stacks.migration.kubeadm.preflight_inputs import read_evidence
from talos_stacks.migration.kubeadm.static_pods import static_pods
from talos_stacks.topology import KubeadmNode, Topology

from ..inputs.plan import validation_error
from ..inputs.project_folder import project_folder
from .context import ReadSecurityGroups, RolloutContext

PASSED_ANNOTATION = "talos-stacks.dev/preflight"
"""Records on the kube-system namespace when the preflight passed. Most checks fail on a half-migrated cluster."""
_KUBE_SYSTEM = "/api/v1/namespaces/kube-system"
_WAIVERS = Location(path=("kubeadm", "waivers"))


@contextlib.asynccontextmanager
async def require_preflight(context: RolloutContext, control_planes: Sequence[NodeRef]) -> AsyncIterator[None]:
    """Run the block only if the preflight passes, and record the pass once the block has succeeded.

    A recorded pass skips the preflight only while the migration is under way. A cluster that went back to kubeadm may
    have changed since. Raises ``pulumi.RunError`` with all findings, NotReady and KubernetesError.
    """
    async with any_api(control_planes, await context.credentials(), context.wait_options) as client:
        has_passed = PASSED_ANNOTATION in ((await client.get(_KUBE_SYSTEM))["metadata"].get("annotations") or {})
        if has_passed and await _is_under_way(context.topology, client):
            yield
            return
        _enforce(await _run_preflight(context, client))
        yield
        annotations = {PASSED_ANNOTATION: f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        await client.merge(_KUBE_SYSTEM, {"metadata": {"annotations": annotations}})


async def repeat_preflight(context: RolloutContext, old: KubeadmNode, control_planes: Sequence[NodeRef]) -> None:
    """Repeat the checks that can fail after a pause, before a machine is replaced. Raises like `require_preflight`."""
    async with context.wait_options.client_pool(await context.credentials()) as client_pool:
        objects = await poll_api(client_pool, control_planes, NodeRef.of(old), context.wait_options, _read_objects)
    objects += await _read_groups(context.security_groups)
    kubeadm = context.topology.kubeadm
    try:
        findings = repeated_findings(objects, await _target(context), kubeadm.waived if kubeadm else {})
    except FindingsError as error:
        findings = error.findings
    if findings:
        heading = f"{old.name} was not removed, because the cluster no longer passes the preflight:"
        footer = "fix these findings or add them to kubeadm.waivers, and run the update again"
        raise pulumi.RunError("\n".join([heading, *(f"  {finding}" for finding in findings), footer]))


async def _read_objects(client: Client) -> list[Object]:
    return [*from_api(await read(client, LISTS, pulumi.log.warn))]


async def _target(context: RolloutContext) -> MigrationTarget:
    return MigrationTarget.of(context.topology, datetime.now(UTC), (await context.credentials()).access.token)


async def _read_groups(security_groups: ReadSecurityGroups | None) -> list[Object]:
    return [security_group(group) for group in await security_groups()] if security_groups else []


async def _is_under_way(topology: Topology, client: Client) -> bool:
    """Return whether a Talos node has joined, or a kubeadm machine is cordoned, down or gone."""
    registered = list(await nodes.nodes(client))
    if not all(node.is_foreign for node in registered):
        return True
    in_service = [node for node in registered if node.ready and not node.unschedulable]
    machines = topology.kubeadm.nodes if topology.kubeadm else ()
    return not all(any(node.is_at(str(old.address), old.name) for node in in_service) for old in machines)


async def _run_preflight(context: RolloutContext, client: Client) -> Report:
    topology, groups = context.topology, await _read_groups(context.security_groups)
    try:
        objects = await _read_objects(client)
        certificates = await https.certificates(pod.address for pod in static_pods(objects))
        objects += [served_certificate(address, certificate) for address, certificate in certificates.items()]
        objects += [*groups, *read_evidence(topology, project_folder())]
        waivers = topology.kubeadm.waived if topology.kubeadm else {}
        return preflight(objects, await _target(context), waivers, _WAIVERS)
    except FindingsError as error:
        raise validation_error(error.lines) from None


def _enforce(report: Report) -> None:
    for warning in report.with_severity(Severity.WARNING):
        pulumi.log.warn(str(warning))
    for waived in report.waived:
        pulumi.log.info(str(waived))
    if not report.is_clean:
        raise validation_error(
            str(finding)
            for severity in (Severity.ERROR, Severity.UNKNOWN)
            for finding in report.with_severity(severity)
        )
