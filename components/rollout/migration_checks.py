"""The checks of a kubeadm migration against the running cluster, which are loaded only for a migration."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime

import pulumi

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes.config_maps import read_kubeadm_objects
from talos_stacks.clients.talos import Credentials, NotReady, https
from talos_stacks.findings import FindingsError, Location, Severity, join_names
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.kubeadm_removal.successors import save_labels, wait_for_successor, wait_until_connected
from talos_stacks.lifecycle.node.kubernetes_node import any_api, has_ready_node, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.spec import SKIP, is_skipped
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.migration.kubeadm.objects import Object, from_api, security_group, served_certificate
from talos_stacks.migration.kubeadm.preflight import LISTS, MigrationTarget, Report, preflight, repeated_findings
from talos_stacks.migration.kubeadm.preflight_inputs import read_evidence
from talos_stacks.migration.kubeadm.static_pods import static_pods
from talos_stacks.topology import KubeadmNode, Migration, Node, Topology

from ..inputs.plan import validation_error
from ..inputs.project_folder import project_folder
from .context import ReadSecurityGroups, RolloutContext, RolloutPart

PASSED_ANNOTATION = "talos-stacks.dev/preflight"
"""Records on the kube-system namespace when the preflight passed. Most checks fail on a half-migrated cluster."""
_KUBE_SYSTEM = "/api/v1/namespaces/kube-system"
_WAIVERS = Location(path=("kubeadm", "waivers"))
_WAIT = WaitOptions(timeout=60)
"""The control planes share this timeout, and each share must be long enough for a slow one."""
_HINT = (
    "run `talos-stacks up --refresh` to record the reverted nodes and continue from there"
    " (docs/how-to/migrate-from-kubeadm.md#go-back); if the machine was only powered on again, power it off and delete"
    " its Node"
)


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
    return [*from_api(await read_kubeadm_objects(client, LISTS, pulumi.log.warn))]


async def _target(context: RolloutContext) -> MigrationTarget:
    target = MigrationTarget.of(context.topology, datetime.now(UTC), (await context.credentials()).access.token)
    texts = {node.name: await context.registry.config_of(node.name) for node in context.topology.controlplanes}
    return replace(target, configs={name: parse_shared(text, lenient=True) for name, text in texts.items() if text})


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


class SuccessorGate(RolloutPart):
    """Ends a step of a migration only when its Talos node can take pods. Methods raise NotReady and KubernetesError.

    Pulumi records a join even if the wait after it fails. So each removal waits again for the nodes before it, and so
    does the end of the update. A change of a node that has joined passes none of these waits, as it may be the repair.
    """

    def __init__(self, context: RolloutContext, migration: Migration) -> None:
        super().__init__(context)
        self._migration = migration
        self._connected: set[str] = set()  # the nodes whose pod network this update has checked

    def api_servers(self, node: Node) -> list[NodeRef]:
        """Return the control planes that are in the cluster when a node's step begins, those with Talos first."""
        earlier = self._earlier(node)
        replaced = {other.replaces for other in earlier}
        members: list[Node | KubeadmNode] = [other for other in earlier if other.is_controlplane]
        remaining = [old for old in self._migration.control_planes if old.name not in replaced]
        members += sorted(remaining, key=lambda old: old.name == node.replaces)  # That one may be off already.
        return [NodeRef.of(member) for member in members]

    async def save_labels(self, node: Node, old: KubeadmNode) -> bool:
        """Save the labels of the kubeadm Node that a node replaces. Return whether that Node still exists."""
        config = await self._registry.config_of(node.name)
        configured = parse_shared(config, lenient=True).find("machine", "nodeLabels") if config else None

        async def save(api: Client) -> bool:
            found = await nodes.node_at(api, str(old.address), old.name)
            if found is None or not found.is_foreign:
                return False
            await save_labels(api, found, node.name, configured or ())
            return True

        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            return await poll_api(client_pool, self.api_servers(node), NodeRef.of(old), self._wait_options, save)

    @contextlib.asynccontextmanager
    async def joining(self, node: Node) -> AsyncIterator[None]:
        """Label the Node as soon as it registers during the block, and wait for it afterward."""
        servers = self._api_servers_after(node)

        async def label_early() -> None:
            with contextlib.suppress(NotReady, KubernetesError):  # The wait after the block reports these.
                await self._wait([node], servers, replace(self._wait_options, report=lambda _: None))

        labeling = asyncio.create_task(label_early())
        try:
            yield
        finally:
            labeling.cancel()
            await asyncio.wait([labeling])
        await self._wait([node], servers, self._wait_options)

    async def wait_for_earlier(self, node: Node) -> None:
        """Wait for every node that comes before this one, whichever update has joined it.

        A machine that is down has no pod to move, so its removal does not need the pod network.
        """
        earlier, servers, old = self._earlier(node), self.api_servers(node), self._migration.replaced_by(node)
        await self._wait_unless_skipped(earlier, servers)
        if earlier and old and await has_ready_node(old, servers, await self._credentials()) is not False:
            await self._wait_until_connected(earlier, servers)

    async def wait_for_all(self) -> None:
        joined = self._migration.now
        servers = self._api_servers_after(joined[-1])
        await self._wait_unless_skipped(joined, servers)
        await self._wait_until_connected(joined, servers)

    def _earlier(self, node: Node) -> Sequence[Node]:
        names = [other.name for other in self._migration.order]
        return self._migration.order[: names.index(node.name)]

    def _api_servers_after(self, node: Node) -> list[NodeRef]:
        own = [NodeRef.of(node)] if node.is_controlplane else []
        return [*self.api_servers(node), *own]

    async def _wait_unless_skipped(self, joined: Sequence[Node], servers: Sequence[NodeRef]) -> None:
        if joined and is_skipped():
            names = join_names([node.name for node in joined], limit=3)
            warn(self._wait_options.report, f"not waiting for the Nodes of {names}, because {SKIP} is set")
            return
        await self._wait(joined, servers, self._wait_options)

    async def _wait_until_connected(self, joined: Sequence[Node], servers: Sequence[NodeRef]) -> None:
        unchecked = [NodeRef.of(node) for node in joined if node.name not in self._connected]
        if unchecked and self._topology.rollout.workload_check.enabled:
            async with self._wait_options.client_pool(await self._credentials()) as client_pool:
                await wait_until_connected(unchecked, servers, client_pool, self._wait_options)
            self._connected.update(node.name for node in unchecked)

    async def _wait(self, joined: Sequence[Node], servers: Sequence[NodeRef], wait_options: WaitOptions) -> None:
        async with wait_options.client_pool(await self._credentials()) as client_pool:
            for node in joined:
                await wait_for_successor(NodeRef.of(node), servers, client_pool, wait_options)


async def reject_reverted_nodes(
    removed: Sequence[KubeadmNode], control_planes: Sequence[Node | KubeadmNode], credentials: Credentials
) -> None:
    """Raise ``pulumi.RunError`` if any removed node has a Node again, because the state is then out of date.

    If no API server is ready, it only warns, because the update may be the repair.
    """
    machines = [NodeRef.of(node) for node in control_planes]
    try:
        async with any_api(machines, credentials, _WAIT) as client:
            non_talos = [node for node in await nodes.nodes(client) if node.is_foreign]
    except (NotReady, KubernetesError) as error:
        pulumi.log.warn(f"cannot check whether a migrated node has gone back to kubeadm: {error}")
        return
    if reverted := [old for old in removed if any(node.is_at(str(old.address), old.name) for node in non_talos)]:
        raise validation_error(
            f"{old.name} ({old.address}) is a kubeadm node again, but the state records it as migrated: {_HINT}"
            for old in reverted
        )
