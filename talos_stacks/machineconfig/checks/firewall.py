"""Check who may reach a node: the ingress firewall must admit the cluster's traffic, and not the whole Internet."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv6Address, IPv6Network

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.core.trees import once_per_object
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.addresses import parse_address
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import (
    DEFAULT_ACTION_KIND,
    RULE_KIND,
    RuleSet,
    Span,
    address_span,
    network_span,
)
from talos_stacks.machineconfig.ingress import FLANNEL_PORT
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machinery.values import get
from talos_stacks.topology import Topology
from talos_stacks.topology.access import NODE_PORTS, port_range
from talos_stacks.topology.addresses import is_private

NODE_PORTS_CHECK = "firewall-node-ports"
_EPHEMERAL_PORTS = range(32768, 61000)
"""The source ports that the kernel assigns to outgoing connections."""
_WIDE_RANGE = 256
"""A rule that covers this many ephemeral ports is not for a single service."""
_KERNEL_VXLAN = 8472
"""The port that Flannel uses if its config has none."""
_API_PORT = ("cluster", "controlPlane", "localAPIServerPort")
_FLANNEL_KIND = "KubeFlannelCNIConfig"
_OPERATORS = "operators (including talos-stacks)"
_HINT = "use the firewall section of the stack file instead, or allow this traffic"
_Clients = tuple[tuple[str, Span], ...]
"""Client networks, each with its display name."""
SECURITY_GROUPS, PORT_FORWARDS = "open-security-groups", "open-port-forwards"
_TALOS_API = ("firewall", "talosApi")
_UNIQUE_LOCAL = IPv6Network("fc00::/7")
_RISK = "can configure a new or reset node"


@dataclass(frozen=True)
class _Service:
    """A service on a node, and the clients that must reach it."""

    name: str
    ports: tuple[int, ...]
    protocol: str
    clients: _Clients
    is_for_operators: bool = False
    """Whether operators also need access, from networks that the stack file does not list."""

    @property
    def label(self) -> str:
        return f"{self.name} ({'-'.join(map(str, self.ports))}/{self.protocol})"


def check_required_ports(final: FinalConfig) -> Iterator[Finding]:
    """Reject a firewall that blocks nodes or operators from apid, trustd, etcd, the API server, kubelet or Flannel."""
    firewall = readable_firewall(final)
    if firewall is None:
        return
    without_rule: list[str] = []
    services = _services(
        final.topology,
        is_controlplane=final.node.is_controlplane,
        has_kubespan=bool(final.find("machine", "network", "kubespan", "enabled")),
        api_port=_api_port(final),
        flannel_port=_flannel_port(final),
    )
    for service in services:
        blocked = [name for name in _blocked_clients(firewall, service) if name != final.node.name]
        if blocked and (rules := firewall.rules_for(service.ports, service.protocol)):
            message = f"{rules[-1].title} blocks {join_names(blocked, limit=3)} from {service.label}"
            yield final.finding(message, _HINT, title=rules[-1].title, path=("ingress",))
        elif blocked:
            without_rule.append(f"{join_names(blocked, limit=3)} from {service.label}")
    if without_rule:
        message = f"the default action blocks {', '.join(without_rule)}, because no rule allows it"
        yield final.finding(message, _HINT, title=DEFAULT_ACTION_KIND, path=("ingress",))


def check_closed_node_ports(final: FinalConfig) -> Iterator[Finding]:
    """Reject a firewall that keeps a cloud's load balancers from all NodePorts, and warn in less certain cases."""
    has_load_balancers = final.find("cluster", "externalCloudProvider", "enabled")
    is_backend = not final.node.is_controlplane or final.topology.allow_scheduling_on_control_planes
    if not (has_load_balancers and is_backend and final.topology.network.kube_proxy):
        return
    firewall = readable_firewall(final)
    if firewall and closes_node_ports(firewall):
        message = f"the firewall blocks NodePorts in {NODE_PORTS}, which Services of type LoadBalancer need"
        hint = "add `workloads: { load-balancers: { tcp: [node-ports] } }` to firewall"
        finding = final.finding(message, hint, title=DEFAULT_ACTION_KIND, path=("ingress",))
        # Other cloud controller managers create no load balancers, and a Service can ask for a NodePort that is open.
        is_cloud = final.topology.platform.kind in ("openstack", "scaleway")
        yield replace(finding, is_guess=not is_cloud or _closed_node_ports(firewall) != set(port_range(NODE_PORTS)))


def closes_node_ports(firewall: RuleSet) -> bool:
    return firewall.blocks and bool(_closed_node_ports(firewall))


def _closed_node_ports(firewall: RuleSet) -> set[int]:
    opened = (ports for rule in firewall.rules if rule.protocol == "tcp" for ports in rule.ports)
    return set(port_range(NODE_PORTS)).difference(*opened)


def check_dropped_replies(final: FinalConfig) -> Iterator[Finding]:
    """Reject a firewall rule that drops replies to the node's outgoing connections by covering ephemeral ports.

    Talos does not track connections when the default action is accept.
    """
    firewall = readable_firewall(final)
    for rule in firewall.rules if firewall is not None and not firewall.blocks else ():
        closed = sum(
            len(range(max(ports.start, _EPHEMERAL_PORTS.start), min(ports.stop, _EPHEMERAL_PORTS.stop)))
            for ports in rule.ports
        )
        if closed >= _WIDE_RANGE and not rule.allows(network_span("0.0.0.0/0")):
            message = (
                f"{rule.title} drops replies to the node's outgoing {rule.protocol.upper()} connections (such as DNS,"
                " NTP and image pulls) from outside its subnets, because the default action is accept"
            )
            hint = "list only the ports of services, or set the default action to ingress: block, which allows replies"
            yield final.finding(message, hint, title=rule.title, path=("portSelector", "ports"))


@once_per_object
def _services(
    topology: Topology, *, is_controlplane: bool, has_kubespan: bool, api_port: int | None, flannel_port: int | None
) -> Sequence[_Service]:
    """Return the services that others must reach on a node. KubeSpan traffic bypasses the firewall."""
    settings = topology.firewall
    nodes = () if has_kubespan else tuple((node.name, address_span(node.address)) for node in topology.nodes)
    control_planes = (
        () if has_kubespan else tuple((node.name, address_span(node.address)) for node in topology.controlplanes)
    )
    operators = tuple(
        (f"operators in {network}", network_span(str(network))) for network in (settings.talos_api if settings else ())
    )
    services = [_Service("the Talos API", (TALOS_API_PORT,), "tcp", operators + control_planes, settings is None)]
    if is_controlplane:
        balancers = tuple(
            (f"the load balancer {address}", network_span(str(address)))
            for address in topology.api_server.load_balancers
        )
        services.append(_Service("trustd", (50001,), "tcp", nodes))
        services.append(_Service("etcd", (2379, 2380), "tcp", control_planes))
        if api_port:
            services.append(_Service("the Kubernetes API", (api_port,), "tcp", nodes + balancers))
    services.append(_Service("the kubelet", (10250,), "tcp", control_planes))
    if topology.network.cni == "flannel" and flannel_port:
        all_addresses = [(node.name, address_span(address)) for node in topology.nodes for address in node.addresses]
        services.append(
            _Service("the pod network", (flannel_port,), "udp", () if has_kubespan else tuple(all_addresses))
        )
    return services


@once_per_object
def _blocked_clients(firewall: RuleSet, service: _Service) -> Sequence[str]:
    """Return the clients that cannot reach a service, which may include the node itself."""
    blocks_operators = (
        firewall.blocks
        and service.is_for_operators
        and not any(rule.subnets for rule in firewall.rules_for(service.ports, service.protocol))
    )
    blocked = (
        name
        for name, client in service.clients
        if not all(firewall.accepts(client, port, service.protocol) for port in service.ports)
    )
    return [_OPERATORS] * blocks_operators + list(dict.fromkeys(blocked))


def readable_firewall(final: FinalConfig) -> RuleSet | None:
    """Return the node's firewall, or None if it has none or if part of it is a secret."""
    with_secrets = NodePatches(final.topology, final.node, [patch for patch in final.patches if patch.is_secret])
    if any(with_secrets.of_kind(RULE_KIND)):
        return None
    firewall = RuleSet.of(final.configuration)
    return firewall if firewall.rules or firewall.blocks else None


def _api_port(final: FinalConfig) -> int | None:
    """Return the port on which the API server listens, or None if it is a secret."""
    port: int | None = final.find(*_API_PORT)
    if not port:
        return KUBERNETES_API_PORT
    return None if final.is_secret_at(*final.locate(_API_PORT), port) else port


def _flannel_port(final: FinalConfig) -> int | None:
    """Return the UDP port of Flannel's VXLAN, or None if it has another backend. Workers assume the default."""
    for document in final.configuration.of_kind(_FLANNEL_KIND):
        if str(document.values.get("backendType")).lower() != "vxlan":
            return None
        override = get(document.values, "backendExtraConfig", "Port")
        return override if isinstance(override, int) else document.values.get("backendPort") or _KERNEL_VXLAN
    return FLANNEL_PORT


def check_public_access(final: FinalConfig) -> Iterator[Finding]:
    """Reject a node's public address, or an OpenStack floating IP or existing network, without a `firewall`."""
    platform, firewall = final.topology.platform, final.topology.firewall
    # Security groups follow only the stack file. Without them, rules in patches do all that `firewall` would do.
    if firewall is None and (platform.has_security_groups or not RuleSet.of(final.configuration).blocks):
        # Each exposure has its own message, so that one which is deployed does not make another one known.
        for key in platform.exposing_keys:
            yield _open_route(final, f"platform.{key}")
        for name in _name_public_addresses(final):
            finding = _open_route(final, name)
            yield replace(finding, location=replace(finding.location, nodes=(final.node.name,)))
    is_public = firewall is not None and any(network.prefixlen == 0 for network in firewall.kubernetes_api)
    if platform.public_load_balancer and not is_public:
        message = "is on a load balancer, which admits everyone to the Kubernetes API, whatever the firewall says"
        hint = "add 0.0.0.0/0 to firewall.kubernetesApi if you want that, or use network.vip instead of a load balancer"
        yield Finding.at(("platform", "floatingAddress"), platform.public_load_balancer, message, hint)


def _open_route(final: FinalConfig, target: str) -> Finding:
    hint = "set it and firewall.kubernetesApi to the networks that you and your pipelines connect from"
    effect = "the security groups admit everyone"
    if not final.topology.platform.has_security_groups:
        effect = "every port is open"
        hint += "; if a firewall of your provider or router protects the machines, waive this check"
    message = f"{_missing_sources(final)}, so {effect}, and anyone with a route to {target} {_RISK}"
    return Finding.at(_TALOS_API, NOTHING, message, hint)


def _name_public_addresses(final: FinalConfig) -> Iterator[str]:
    """Count a node's public addresses instead of quoting them. A machine's successor may well get another one."""
    node = final.node
    links = [link for link in link_settings(final.configuration) if not link.is_ignored]
    static = (address.ip for link in links for address in link.addresses)
    vips = filter(None, (parse_address(link.vip) for link in links))
    public = {address for address in (*node.addresses, *static, *vips) if address.is_global}
    if node.has_public_address and not _is_internal(node.reached_at):
        public.add(node.reached_at)
    for version, count in sorted(Counter(address.version for address in public).items()):
        yield f"a node's public IPv{version} address"
        yield from (f"a node's public IPv{version} address number {number}" for number in range(2, count + 1))


def _is_internal(address: IPv4Address | IPv6Address) -> bool:
    """Return whether a `publicAddress` is one of a VPN or another private network. An Output's substitute is not."""
    return is_private(address) or address in _UNIQUE_LOCAL or address.is_loopback


def check_port_forwards(final: FinalConfig) -> Iterator[Finding]:
    """Reject port forwards without a firewall, which alone limits who configures a node in maintenance mode."""
    if final.topology.platform.port_forward_mode and final.topology.firewall is None:
        message = f"{_missing_sources(final)}, so anyone on the Internet {_RISK} through the port forwards"
        hint = "set it and firewall.kubernetesApi to the public addresses that you connect from, as ADDRESS/32"
        finding = Finding.at(_TALOS_API, NOTHING, message, hint)
        yield replace(finding, location=replace(finding.location, nodes=(final.node.name,)))


def _missing_sources(final: FinalConfig) -> str:
    """Describe the missing key. Dropping a deployed firewall changes this text, and so is a new finding."""
    has_rules = RuleSet.of(final.configuration).blocks
    return "is missing, and the rules in patches apply only to configured nodes" if has_rules else "is missing"
