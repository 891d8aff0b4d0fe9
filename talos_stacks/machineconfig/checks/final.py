"""Check a final config against Talos's validation, and for problems that only clients or platforms would notice."""

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.addresses import matches_subnets, parse_network
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.paths import MAIN, Path, all_at, format_config_path, leaves
from talos_stacks.machinery.releases.talos_features import adds_endpoint_san, restarts_etcd_to_apply
from talos_stacks.topology.types import is_domain, is_host

_SANS = ("cluster", "apiServer", "certSANs")
_MACHINE_SANS = ("machine", "certSANs")
_KEEP_BUILT_IN = "or keep the list that the built-in patch 60-certificates sets"
_KUBELET = ("machine", "kubelet", "nodeIP", "validSubnets")
_ADVERTISED = ("cluster", "etcd", "advertisedSubnets")
_LISTEN = ("cluster", "etcd", "listenSubnets")
_Address = IPv4Address | IPv6Address
_MAX_MESSAGE_SIZE = 4 * 2**20
"""The gRPC default in bytes, which the maintenance mode API keeps. A configured node accepts 32 MiB."""


def check_talos_errors(final: FinalConfig) -> Iterator[Finding]:
    """Reject a config that fails Talos's own validation."""
    yield from map(final.from_problem, final.validated[0])


def check_talos_warnings(final: FinalConfig) -> Iterator[Finding]:
    """Report the warnings of Talos's own validation, such as deprecated fields."""
    yield from map(final.from_problem, final.validated[1])


def check_api_server_sans(final: FinalConfig) -> Iterator[Finding]:
    """Reject an API server certificate that lacks a name that clients use: endpoint, VIP or load balancer."""
    if not final.node.is_controlplane:
        return
    topology, sans = final.topology, _normalize_sans(final.find(*_SANS))
    if adds_endpoint_san(final.configuration.release):
        sans.add(_normalize_san(topology.endpoint.host))
    balancers, gateways = topology.api_server.load_balancers, topology.platform.gateway_addresses
    clients = [topology.endpoint.host, *topology.network.vips, *balancers, *gateways]
    for client in dict.fromkeys(_normalize_san(name) for name in (*clients, *topology.api_server.cert_sans) if name):
        if client not in sans:
            message = (
                f"{format_config_path(*final.locate(_SANS))} is missing {client}, which clients use to reach the API"
            )
            yield final.finding(message, f"add {client}, {_KEEP_BUILT_IN}", path=_SANS, value=client)


def check_api_server_port(final: FinalConfig) -> Iterator[Finding]:
    """Reject an endpoint port that differs from the API server's port when no load balancer is in front."""
    endpoint, path = final.topology.endpoint, ("cluster", "controlPlane", "localAPIServerPort")
    configured = final.find(*path)
    port = configured or KUBERNETES_API_PORT
    direct_addresses = (*final.topology.network.vips, *final.node.addresses)
    if final.node.is_controlplane and endpoint.address in direct_addresses and endpoint.port != port:
        message = f"the API server listens on port {port}, but clients connect to {endpoint}"
        hint = f"use port {port} in the endpoint, or set {format_config_path(*final.locate(path))} to {endpoint.port}"
        yield (
            final.finding(message, hint, path=path) if configured else Finding.at(("endpoint",), NOTHING, message, hint)
        )


def check_machine_sans(final: FinalConfig) -> Iterator[Finding]:
    """Reject a Talos API certificate that lacks the address of a gateway through which the node is reached.

    Talos adds the node's own addresses, also those from DHCP or the platform (controllers/secrets/api_cert_sans.go).
    """
    sans = _normalize_sans(final.find(*_MACHINE_SANS))
    for address in map(str, final.topology.platform.gateway_addresses):
        if address not in sans:
            message = f"machine.certSANs is missing {address}, which talosctl uses to reach the node"
            yield final.finding(message, f"add {address}, {_KEEP_BUILT_IN}", path=_MACHINE_SANS)


def check_san_encoding(final: FinalConfig) -> Iterator[Finding]:
    """Reject a certSANs entry that is not ASCII, because Talos cannot issue a certificate with it.

    Talos's validation accepts the entry, and ``marshalSANs`` in Go's crypto/x509 fails on it.
    """
    for path in (_SANS, _MACHINE_SANS) if final.node.is_controlplane else (_MACHINE_SANS,):
        for title, san_path, name in final.all_at(*path, "*"):
            if not str(name).isascii():
                field = format_config_path(title, san_path[:-1])
                message = f"{name} in {field} is not ASCII, so Talos cannot issue the certificate"
                hint = "write the name in Punycode, with the prefix xn--, or remove it"
                yield final.finding(message, hint, title=title, path=san_path, value=str(name))


def check_san_format(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a certSANs entry is neither a DNS name (wildcards are allowed) nor a host address."""
    for path in (_SANS, _MACHINE_SANS):
        for title, san_path, name in final.all_at(*path, "*"):
            is_valid = is_host(str(name)) or is_domain(str(name).removeprefix("*."))
            if str(name).isascii() and not is_valid:
                entry = str(name) if str(name).strip() else "an empty entry"
                field = format_config_path(title, san_path[:-1])
                message = f"{entry} in {field} is neither a DNS name nor a host address"
                hint = "list each name or address separately, without a scheme, port or prefix length, or remove it"
                yield final.finding(message, hint, title=title, path=san_path, value=str(name))


def check_kubelet_subnets(final: FinalConfig) -> Iterator[Finding]:
    """Reject kubelet validSubnets that leave it no address, or include a VIP that Talos does not manage.

    The kubelet needs one node address for each IP family of the pod subnets.
    """
    families = {subnet.version for subnet in final.topology.network.pod_subnets}
    for address in final.node.addresses:
        if address.version in families:
            yield from _subnet_findings(final, _KUBELET, "the kubelet", address)


def check_etcd_subnets(final: FinalConfig) -> Iterator[Finding]:
    """Reject etcd subnets that exclude the node's address, or that let etcd use the VIP."""
    if final.node.is_controlplane:
        yield from _subnet_findings(final, _ADVERTISED, "etcd", final.node.address)
        if final.find(*_LISTEN):  # by default, etcd listens on the advertised subnets
            yield from _subnet_findings(final, _LISTEN, "etcd", final.node.address)


def check_etcd_second_network(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a patch adds another network to etcd's advertised subnets, because etcd also stays on the first."""
    address = final.node.address
    subnets = [str(subnet) for subnet in final.find(*_ADVERTISED) or ()]
    if not final.node.is_controlplane or not matches_subnets(address, subnets):  # etcd-subnets rejects that
        return
    for index, subnet in enumerate(subnets):
        network = None if subnet.startswith("!") else parse_network(subnet)
        if network is None or network.version != address.version:
            continue
        if not any(network.overlaps(own) for own in final.topology.network.nodes):
            message = f"etcd does not move to {subnet}: a patch appends to this list, so etcd also stays on {address}"
            hint = "remove it, because etcd must use the node's address from the stack file, or waive this to use both"
            yield final.finding(message, hint, path=(*_ADVERTISED, index), value=subnet)


def check_etcd_other_addresses(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a patch lets etcd listen on other addresses of the node's network, because Talos restarts it for each.

    From 1.15 on, that happens on any member that gains or loses one, such as the address of a Service
    (controllers/etcd/spec.go and service.go).
    """
    if not final.node.is_controlplane or not restarts_etcd_to_apply(final.configuration.release):
        return
    address = final.node.address
    path = _LISTEN if final.find(*_LISTEN) else _ADVERTISED
    for index, subnet in enumerate(map(str, final.find(*path) or ())):
        network = parse_network(subnet)
        if network and address in network and network.num_addresses > 1:
            message = f"etcd restarts without a quorum check whenever the node gains or loses an address in {subnet}"
            hint = "remove it, so that etcd uses only the node's own address, or waive this if no address moves there"
            yield final.finding(message, hint, path=(*path, index), value=subnet)


def check_floating_endpoint(final: FinalConfig) -> Iterator[Finding]:
    """Warn when the kubelet or etcd may pick the endpoint's address, and the stack file does not say what holds it."""
    address = final.topology.unexplained_endpoint if final.node.is_controlplane else None
    if address is None or str(address) in _normalize_sans(final.configuration.vips):
        return
    for path, component in ((_KUBELET, "the kubelet"), (_ADVERTISED, "etcd")):
        subnets = [str(subnet) for subnet in final.find(*path) or ()]
        if not matches_subnets(address, subnets):
            continue
        network = final.topology.network.network_of(address)
        exclusion = f'"!{address}/{address.max_prefixlen}"'
        fix = f"add {exclusion}" if subnets else f'set it to ["{network}", {exclusion}]'
        message = f"{format_config_path(*final.locate(path))} lets {component} pick the endpoint's address {address}"
        hint = (
            f"if a program such as kube-vip holds it on the nodes, {fix};"
            " if another machine holds it, list it in apiServer.loadBalancers"
        )
        yield final.finding(message, hint, path=path)


def check_message_size(final: FinalConfig) -> Iterator[Finding]:
    """Reject a config larger than 4 MiB, the most that a node accepts in maintenance mode."""
    size = len(final.text.encode())
    if size > _MAX_MESSAGE_SIZE:
        yield _too_large(final, f"is {size} bytes, over the maintenance mode limit of {_MAX_MESSAGE_SIZE}")


def _too_large(final: FinalConfig, message: str) -> Finding:
    largest = sorted(_sizes(final), key=lambda part: -part[2])[:3]
    keys = ", ".join(f"{format_config_path(title, path)} ({size} bytes)" for title, path, size in largest)
    title, path, _ = largest[0]
    hint = "install large manifests after the cluster is up"
    return final.finding(f"the config {message}; largest keys: {keys}", hint, title=title, path=path)


def _sizes(final: FinalConfig) -> Iterator[tuple[str, Path, int]]:
    """Yield the approximate size in bytes of each key under machine and cluster, and in the other documents."""
    for document in final.configuration.documents:
        steps = ("*", "*") if document.kind == MAIN else ("*",)
        for path, value in all_at(document.values, *steps):
            yield document.title, path, sum(len(str(leaf)) + 1 for _, leaf in leaves(value))


def _subnet_findings(final: FinalConfig, path: tuple[str, ...], component: str, address: _Address) -> Iterator[Finding]:
    """Check the subnets from which a component picks its address, for the IP family of ``address``.

    Talos excludes the VIPs in the config from the addresses of the kubelet and from those that etcd advertises, but not
    from those that etcd listens on (controllers/k8s/nodeip_config.go and controllers/etcd/config.go, 1.10 to 1.14).
    """
    subnets, field = [str(subnet) for subnet in final.find(*path) or ()], format_config_path(*final.locate(path))
    vip = next((candidate for candidate in final.topology.network.vips if candidate.version == address.version), None)
    if path != _LISTEN and str(vip) in _normalize_sans(final.configuration.vips):
        vip = None
    network = final.topology.network.network_of(address) or ip_network(address)
    exclusion = f"!{vip}/{address.max_prefixlen}"
    if not subnets:  # Talos then picks an address by its own rules
        if vip is not None and final.node.is_controlplane:
            message = f"{field} is not set, so {component} may pick the VIP {vip}, which moves between nodes"
            yield final.finding(message, f'set it to ["{network}", "{exclusion}"], or do not delete it', path=path)
        return
    if not matches_subnets(address, subnets) and not (path == _KUBELET and _has_other_match(final, address, subnets)):
        message = f"{field} leaves {component} without an address: {', '.join(subnets)} does not match {address}"
        hint = f"include the node's network {network}, and do not exclude {address}"
        yield final.finding(message, hint, path=path, value=_responsible_subnet(address, subnets, "!"))
    if vip is not None and final.node.is_controlplane and matches_subnets(vip, subnets):
        message = f"{field} lets {component} pick the VIP {vip}, which moves between nodes"
        yield final.finding(message, f'add "{exclusion}"', path=path, value=_responsible_subnet(vip, subnets, ""))


def _has_other_match(final: FinalConfig, address: _Address, subnets: list[str]) -> bool:
    """Return whether an imported kubelet uses another static address. The stack's firewall would not admit that."""
    if final.topology.firewall or not final.topology.is_imported:
        return False
    for link in link_settings(final.configuration):
        if link.name == "lo" or (link.created_name and not (link.members or link.vlan)):
            continue  # other nodes may not reach it
        for own in link.addresses:
            if own.version == address.version and not own.is_link_local and matches_subnets(own.ip, subnets):
                return True
    return False


def _responsible_subnet(address: _Address, subnets: Iterable[str], prefix: str) -> str:
    """Return the subnet with ``prefix`` ("!" or "") that contains an address, or else the first with that prefix."""
    candidates = [subnet for subnet in subnets if subnet.startswith("!") is bool(prefix)]
    return next(
        (subnet for subnet in candidates if matches_subnets(address, [subnet.removeprefix("!")])),
        candidates[0] if candidates else "",
    )


def _normalize_sans(values: Iterable[object] | None) -> set[str]:
    return {_normalize_san(value) for value in values or ()}


def _normalize_san(value: object) -> str:
    text = str(value).lower()
    try:
        return str(ip_address(text))
    except ValueError:
        return text
