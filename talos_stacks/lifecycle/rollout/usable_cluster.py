"""The last gate of a new cluster: its Nodes can run workloads, its endpoint answers, and its pods reach each other.

It waits only for what the stack installs. A CNI or a cloud controller manager that the user installs later needs the
kubeconfig, which this gate holds back.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes, pods
from talos_stacks.clients.kubernetes.addons import NOT_USABLE, NodeAddons, is_cloud_controller, is_cni
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.talos import Credentials, NotReady, TalosError, address_map
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.conditions import Condition
from talos_stacks.lifecycle.health.polling import NO_RETRY, WaitOptions, poll_until, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.pod_network import wait_for_pod_network
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.spec import SKIP, is_skipped
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.topology import Node, Topology

_WAITING_FOR = "the cluster to be able to run pods"
_RESUME = "then run `talos-stacks up` again"
_NO_KUBECONFIG = (
    f"the stack has no kubeconfig yet, so get one as {NOT_USABLE} shows, or set {SKIP}=1 to finish without this gate"
)
_MAX_PODS = 3
_MAX_NAMES = 5


async def wait_until_usable(
    topology: Topology, credentials: Credentials, wait_options: WaitOptions, unlisted: Sequence[Object] = ()
) -> None:
    """Wait for the Nodes, the endpoint and Flannel's pod network. Raises NotReady, which names the pods that fail.

    ``unlisted`` has the stack's objects that are in none of Talos's manifests.
    """
    found = await _wait_for_nodes(topology, credentials, wait_options, unlisted)
    probed = _nodes_to_probe(topology, found)
    if topology.network.cni == "flannel" and topology.rollout.workload_check.enabled and len(probed) > 1:
        servers, consequence = [*map(NodeRef.of, topology.controlplanes)], f"{_NO_KUBECONFIG}; fix the cause, {_RESUME}"
        async with wait_options.client_pool(credentials) as client_pool:
            await wait_for_pod_network(probed, servers, client_pool, wait_options, consequence, is_new_cluster=True)


def _nodes_to_probe(topology: Topology, found: Mapping[str, nodes.Node]) -> list[NodeRef]:
    """Return the working control planes, and one working node of each other role in each zone."""
    chosen: dict[object, NodeRef] = {}
    for node in topology.nodes:
        if (own := found.get(node.name)) and own.ready and own.is_initialized:
            chosen.setdefault(node.name if node.is_controlplane else (node.role, node.zone), NodeRef.of(node))
    return list(chosen.values())


async def _wait_for_nodes(
    topology: Topology, credentials: Credentials, wait_options: WaitOptions, unlisted: Sequence[Object] = ()
) -> Mapping[str, nodes.Node]:
    """Wait for the Nodes, and then for the endpoint. Return the Nodes by machine name."""
    if is_skipped():
        warn(wait_options.report, f"not waiting for the Nodes or the endpoint, because {SKIP} is set")
        return {}
    async with wait_options.client_pool(credentials) as client_pool:
        gate = _NodeGate(topology, client_pool, unlisted)
        found = await poll_api(client_pool, topology.controlplanes, topology.controlplanes[0], wait_options, gate.poll)
        if uninitialized := [name for name, node in found.items() if not node.is_initialized]:
            warn(
                wait_options.report,
                "these Nodes run no workload until you install a cloud controller manager that initializes them:"
                f" {join_names(uninitialized, limit=_MAX_NAMES)}",
            )
        await _check_endpoint(topology, client_pool, wait_options, can_run_pods=gate.expects_pods)
    return found


async def warn_unless_usable(topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
    try:
        await _wait_for_nodes(topology, credentials, replace(wait_options, backoff=NO_RETRY))
    except NotReady as error:
        warn(wait_options.report, str(error))


class _NodeGate:
    """Compares the Nodes with what the manifests install."""

    def __init__(self, topology: Topology, client_pool: ClientPool, unlisted: Sequence[Object] = ()) -> None:
        self._topology = topology
        self._unlisted = unlisted
        self._client_pool = client_pool
        self._addons: NodeAddons | None = None
        self._registers: dict[str, bool] = {}
        self.expects_pods = False
        """Whether the cluster has a CNI or a cloud controller manager, as of the latest poll."""

    async def poll(self, api: Client) -> Mapping[str, nodes.Node] | Unmet:
        """Return the Nodes by machine name, or what keeps them from running pods."""
        addresses = {node.name: str(node.address) for node in self._topology.nodes}
        found = nodes.match(addresses, list(await nodes.nodes(api)))
        try:
            addons = await self._read_addons()
            has_cni = addons.has_cni or any(node.ready for node in found.values())
            self.expects_pods = has_cni or addons.has_cloud_controller
            missing = [
                node for node in self._due_nodes() if node.name not in found and await self._is_registering(node)
            ]
        except TalosError as error:
            return Unmet(error.message, error.hint, _WAITING_FOR)
        if missing:
            names = join_names([node.name for node in missing], limit=_MAX_NAMES)
            hint = f"see `talosctl -n {missing[0].address} logs kubelet`, {_RESUME}"
            return Unmet(f"no Node is registered for {names}", hint, _WAITING_FOR)
        uninitialized = [node for node in found.values() if not node.is_initialized]
        if uninitialized and addons.has_cloud_controller:
            return await _explain_uninitialized(api, uninitialized)
        # A CNI can need the addresses and the pod CIDR that only a cloud controller manager sets.
        not_ready = [node for node in found.values() if node.is_initialized and not node.ready]
        if not_ready and has_cni:
            return await _explain_not_ready(api, not_ready)
        return found

    def _due_nodes(self) -> Sequence[Node]:
        """A worker needs the endpoint to register. Unless Talos serves that, a CNI that is installed later may."""
        topology = self._topology
        is_served_by_talos = _is_described(topology) and not topology.api_server.load_balancers
        return topology.nodes if self.expects_pods or is_served_by_talos else topology.controlplanes

    async def _read_addons(self) -> NodeAddons:
        if self._addons is None:
            client = await self._client_pool.client(self._topology.bootstrap)
            listed = await client.manifests()
            # The unlisted objects are not created either if the node lists no manifests, as in the default lab.
            objects = list(self._unlisted) if listed else []
            for manifest in listed.values():
                objects += manifest
            self._addons = NodeAddons.of(objects)
        return self._addons

    async def _is_registering(self, node: Node) -> bool:
        """Return whether a node's config lets its kubelet register."""
        if node.name not in self._registers:
            text = await (await self._client_pool.client(node)).machine_configuration()
            config = parse_shared(text, lenient=True)
            self._registers[node.name] = not config.find("machine", "kubelet", "skipNodeRegistration")
        return self._registers[node.name]


async def _explain_uninitialized(api: Client, uninitialized: Sequence[nodes.Node]) -> Unmet:
    names = join_names([node.name for node in uninitialized], limit=_MAX_NAMES)
    all_pods = await pods.all_pods(api)
    controllers = [pod for pod in all_pods if is_cloud_controller(pod["spec"])]
    seen = f"the cloud controller manager has not initialized {names}"
    unmet = _with_pods(seen, controllers, all_pods, absent="it has no pod")
    return replace(unmet, hint=f"{unmet.hint}; a pod that is running gets a corrected key only if you delete it")


async def _explain_not_ready(api: Client, not_ready: Sequence[nodes.Node]) -> Unmet:
    names = [node.name for node in not_ready]
    all_pods = await pods.all_pods(api)
    agents = [pod for pod in all_pods if is_cni(pod["spec"]) and pod["spec"].get("nodeName") in names]
    seen = f"these Nodes are not ready: {join_names(names, limit=_MAX_NAMES)}"
    return _with_pods(seen, agents, all_pods, absent="the CNI has no pod there")


def _with_pods(seen: str, suspects: Sequence[pods.Pod], all_pods: Sequence[pods.Pod], *, absent: str) -> Unmet:
    """Add the pods that are responsible, and those that fail on the host network, such as a CNI's operator."""
    others = [pod for pod in all_pods if pod["spec"].get("hostNetwork") and pods.failure(pod) and pod not in suspects]
    failing_first = sorted(suspects, key=lambda pod: not pods.failure(pod))
    shown = [*failing_first[:_MAX_PODS], *others[:_MAX_PODS]]
    details = [pods.describe(pod) for pod in shown]
    if not suspects:
        details.insert(0, absent)
    command = "kubectl get events -A"
    if shown:
        metadata = next(filter(pods.failure, shown), shown[0])["metadata"]
        command = f"kubectl -n {metadata['namespace']} logs {metadata['name']} --all-containers"
    return Unmet(
        "; ".join([seen, *details]), f"{_NO_KUBECONFIG}; see `{command}` and fix the cause, {_RESUME}", _WAITING_FOR
    )


async def _check_endpoint(
    topology: Topology, client_pool: ClientPool, wait_options: WaitOptions, *, can_run_pods: bool
) -> None:
    """Wait for an endpoint that must answer by now. Try any other once, and warn if it does not answer."""
    url = topology.remote_access.kubernetes_url or topology.endpoint
    hint = _endpoint_hint(topology)

    async def check(pool: ClientPool, _: object) -> Unmet | None:
        context = await pool.kubernetes_context(topology.bootstrap)
        address = address_map.url(topology.endpoint.host, topology.endpoint.port)
        try:
            async with Client(address, context, timeout=pool.call_timeout) as api:
                is_ready = await api.ready()
        except KubernetesError as error:
            return Unmet(error.message, hint)
        return None if is_ready else Unmet("/readyz fails", hint)

    condition = Condition(f"the endpoint {url} to answer", check)
    is_due = can_run_pods and _is_described(topology) and _is_in_reach(topology)
    options = wait_options if is_due else replace(wait_options, backoff=NO_RETRY, report=lambda _: None)
    try:
        await poll_until(topology.bootstrap, lambda: condition.unmet(client_pool, topology.bootstrap), options)
    except NotReady as error:
        if is_due:
            raise
        warn(wait_options.report, f"the endpoint {url} is not verified, because it does not answer here: {error.seen}")


def _is_described(topology: Topology) -> bool:
    """Return whether the stack file says what serves the endpoint. Otherwise a later installation may, as kube-vip."""
    endpoint = topology.endpoint
    balancers = topology.api_server.load_balancers
    if balancers:
        return endpoint.address is None or endpoint.address in balancers
    if endpoint.port != KUBERNETES_API_PORT:
        return False
    if endpoint.address is None:
        return bool(topology.network.vips)
    return endpoint.address in [*topology.network.vips, *(node.address for node in topology.controlplanes)]


def _is_in_reach(topology: Topology) -> bool:
    """Return whether this computer should have a route to the endpoint."""
    endpoint = topology.endpoint
    if topology.remote_access.kubernetes_url or address_map.lookup(endpoint.host, endpoint.port):
        return True
    if endpoint.address and endpoint.address.is_global:
        return True
    if endpoint.address is None and topology.bootstrap.address.is_loopback:  # No public name leads there.
        return False
    address = str(topology.bootstrap.address)
    is_forwarded = address_map.lookup(address, KUBERNETES_API_PORT) or address in topology.public_addresses
    return not (is_forwarded or address_map.is_proxied(address))


def _endpoint_hint(topology: Topology) -> str:
    endpoint = topology.endpoint
    if topology.remote_access.kubernetes_url:
        cause = "check what forwards remoteAccess.kubernetesUrl to the control planes"
    elif endpoint.address is None:
        cause = f"check that {endpoint.host} resolves on this computer, and leads to the control planes"
    elif endpoint.address in topology.network.vips:
        cause = "check that the network lets the control planes announce the VIP, and that no other machine has it"
    else:
        cause = "check that the load balancer accepts this computer, and has the control planes as backends"
    return f"the API servers are ready, so {cause}, {_RESUME} ({NOT_USABLE})"
