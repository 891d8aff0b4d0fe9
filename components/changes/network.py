"""Rules for a change of the network: addresses, links, the gateway, the subnets, the endpoint and the firewall."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_address
from urllib.parse import urlsplit

import pulumi

from talos_stacks.findings import NOTHING, Finding, join_names, merge_by_node
from talos_stacks.lifecycle.address_move.spec import DHCP_MANUAL, MANUAL, Move, find_moves
from talos_stacks.lifecycle.node.direct_route import source_address
from talos_stacks.machineconfig.checks.firewall import NODE_PORTS_CHECK, check_closed_node_ports, closes_node_ports
from talos_stacks.machineconfig.checks.takeover import peers_of
from talos_stacks.machineconfig.firewall import RuleSet
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.network_changes import has_static_address
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.addresses import is_private

from ..runtime.messages import PlanNote, removal_suffix
from .change import StackChange

_SUCCESSOR = (
    "add a node at the new address, move the local volumes' data there, and then retire this one, which erases it"
)
_NO_PUBLIC_SOURCE = (
    "firewall.talosApi: has no public network, so no node answers at its publicAddress once the firewall is active; add"
    " the address that this host has on the Internet"
)
_TALOS_NAMES = ("machine", "certSANs")
_API_SERVER_NAMES = ("cluster", "apiServer", "certSANs")


def check_addresses(change: StackChange) -> Iterator[Finding]:
    """Reject a new address to which a node cannot move safely."""
    for move in change.pending.moves:
        if obstacle := next(_find_obstacles(change, move), None):
            problem, hint = obstacle
            message = f"is not the current address of {move.node.name} ({move.old_address}), and {problem}"
            yield _move_finding(change, move, message, f"{hint} ({MANUAL})")


def check_imported_addresses(change: StackChange) -> Iterator[Finding]:
    """Reject a new address for a node of an unfinished import, which would reset the machine at the old one."""
    state = change.state
    if not state.is_import_unfinished or change.platform.assigns_addresses:
        return
    for move in find_moves(change.topology, state.addresses):
        message = f"is not the current address of {move.node.name} ({move.old_address}), and its import is unfinished"
        yield _move_finding(change, move, message, f"restore {move.old_address}, and run `up` before you move the node")


def reject_replaced_moves(moves: Sequence[Move], replaced: Collection[str]) -> None:
    """Raise ``pulumi.RunError`` if this update would erase a moving node."""
    if names := [move.node.name for move in moves if move.node.name in replaced]:
        raise pulumi.RunError(
            f"{join_names(names)}: cannot move and be replaced in one update; to keep the data, change only the"
            f" address, and keep the current `vmId` and `bios` of a VM ({MANUAL})"
        )


def check_vacated_addresses(change: StackChange) -> Iterator[Finding]:
    """Reject a new node at the address that another one leaves in the same update."""
    owners = {move.old_address: move.node.name for move in change.pending.moves}
    for node in change.topology.nodes:
        if node.name not in change.state.nodes and (owner := owners.get(str(node.address))):
            yield Finding.at(
                (*change.topology.place_of(node), "address"),
                str(node.address),
                f"of {node.name} still belongs to {owner}",
                f"move {owner} first, and add {node.name} in the next update",
            )


def check_untried_moves(change: StackChange) -> Iterator[Finding]:
    """Warn about a move that Talos cannot revert."""
    for move in change.pending.moves:
        final = change.render(move.node)
        if final and not has_static_address(final.configuration, move.new.address):
            message = f"is not set by the config of {move.node.name}, so the update stops until the node has it"
            yield _move_finding(change, move, message, f"change its DHCP reservation, and reboot it ({DHCP_MANUAL})")
        elif not change.topology.rollout.try_timeout:
            message = f"is not tried first, because rollout.tryTimeout is 0, and could lock you out of {move.node.name}"
            yield _move_finding(change, move, message, "have its console at hand")


def describe_moves(change: StackChange) -> Iterator[str]:
    for move in change.pending.moves:
        yield PlanNote(
            f"{move.node.name} moves from {move.old_address} to {move.new.address} before any other change:"
            " it is drained and rebooted, and keeps its data"
        )


def _find_obstacles(change: StackChange, move: Move) -> Iterator[tuple[str, str]]:
    """Yield each problem with its fix, the most fundamental first."""
    state, node, restore = change.state, move.node, f"restore {move.old_address}"
    if not change.platform.moves_addresses:
        yield change.platform.messages.address_change, f"{restore}; instead, {_SUCCESSOR}"
    if node.has_public_address:
        yield "its publicAddress cannot show which of the two it has", f"{restore}; instead, {_SUCCESSOR}"
    if ip_address(move.old_address).version != node.address.version:
        yield "a node cannot change its primary IP family", f"{restore}, and list the new address after it"
    for name, address in state.addresses.items():
        if address == move.new.address:
            hint = f"in an earlier update, move {name}, or retire it, which erases it; swap through a free address"
            yield f"still belongs to {name}", hint
    if node.name not in state.memberships or node.is_imported:
        yield "its import is unfinished", f"{restore}, run `up`, and remove any `adopt` before you move the node"
    has_lost_machine = change.platform.creates_machines and node.name not in state.machines
    if has_lost_machine or node.name not in state.joined & state.configured:
        hint = f"{restore}, and then let the node join again, or retire it, which deletes what is left of it"
        yield "its machine was reset or lost", hint + removal_suffix(change.topology, node.name)
    if conflict := next(_find_conflicts(change, move), None):
        yield f"a move cannot share an update with {conflict}", "make the two changes in separate updates"
    if (mode := change.topology.rollout.apply_mode) in ("no_reboot", "staged"):
        yield f"a move needs a reboot, which rollout.applyMode {mode} forbids", "use auto for this update"
    yield from _find_endpoint_obstacles(change, move)


def _find_conflicts(change: StackChange, move: Move) -> Iterator[str]:
    """Yield the steps that would have to precede the node's new config."""
    pending = change.pending
    if change.topology.migration:
        yield "a kubeadm migration"
    if pending.rotations:
        yield "a rotation"
    if pending.raises_contract:
        yield "a contract raise"
    elif pending.contract:
        yield "the return to an earlier contract"
    if pending.talos_upgrade(move.node):
        yield "the node's Talos upgrade"
    if pending.kubernetes_changes(move.node):
        yield "a Kubernetes upgrade"


def _find_endpoint_obstacles(change: StackChange, move: Move) -> Iterator[tuple[str, str]]:
    """A node that boots with an endpoint that nothing serves yet would be cut off."""
    final = change.render(move.node)
    if final is None:
        return
    old, new = change.state.nodes[move.node.name].configuration.endpoint, final.configuration.endpoint
    host = urlsplit(new).hostname
    if host == move.old_address:
        yield f"the endpoint {new} would be left without an API server", "change `endpoint` too"
    servers = [other.new.address for other in change.pending.moves if other.node.is_controlplane]
    has_one_server = sum(node.is_controlplane for node in change.state.nodes.values()) == 1
    if old != new and host not in servers and not (servers and has_one_server):
        yield "a move cannot share an update with this change of the endpoint", "change the endpoint separately"


def _move_finding(change: StackChange, move: Move, message: str, hint: str) -> Finding:
    return Finding.at((*change.topology.place_of(move.node), "address"), move.new.address, message, hint)


def check_static_address(change: StackChange) -> Iterator[Finding]:
    """Warn when a new node of an imported stack has customLinks, but not the static address that its peers have.

    Their links may be in their own patch folders. Only the state tells a new node from one that was imported with DHCP.
    """
    topology, deployed = change.topology, change.state.nodes
    if not topology.is_imported or change.state.is_import_unfinished:
        return
    for node in topology.nodes:
        if node.name in deployed or not node.custom_links or _has_static_address(change, node):
            continue
        peers = [peer for peer in peers_of(topology, node) if peer.name in deployed]
        if peers and all(_has_static_address(change, peer) for peer in peers):
            yield Finding.at(
                topology.place_of(node),
                NOTHING,
                f"no patch gives {node.name} the address {node.address}, so it depends on DHCP, unlike {peers[0].name}",
                f"copy the links of {peers[0].name} to patches/node/{node.name}/, or remove customLinks",
            )


def _has_static_address(change: StackChange, node: Node) -> bool:
    config = change.render(node)
    links = link_settings(config.configuration) if config else ()
    return any(address.ip == node.address for link in links for address in link.addresses)


def check_gateway_certificates(change: StackChange) -> Iterator[Finding]:
    """Reject calls through an address that the nodes' certificates lack, because they could not deliver it."""
    platform = change.topology.platform
    if not platform.port_forward_mode:
        return
    gateway, *floating = platform.gateway_addresses
    running = (change.state.joined & change.state.configured) - {node.name for node in change.topology.held}
    configs = [old for old, _ in change.existing_nodes if old.name in running]
    if names := [old.name for old in configs if not _has_name(old, _TALOS_NAMES, gateway)]:
        hint = (
            "first run `up` over your current route with this key, `firewall`, platform.talosApi.open set to false and"
            " no new nodes; if port forwards are that route, see docs/how-to/openstack.md#change-the-floating-ips."
            " If their floating IP is lost, run that update from a server in the nodes' network"
        )
        if platform.kind == "scaleway":
            hint = "restore it, or run this update inside the private network with platform.talosApi.open set to false"
        yield Finding.at(("platform", "gateway", "address"), gateway, _describe_missing_name(names), hint)
        return
    for address in floating:
        names = [old.name for old in configs if old.is_controlplane and not _has_name(old, _API_SERVER_NAMES, address)]
        if names:
            hint = "first run `up` without this change, and with the address in apiServer.certSANs"
            yield Finding.at(("platform", "floatingAddress"), address, _describe_missing_name(names), hint)


def _has_name(applied: AppliedConfig, field: tuple[str, ...], address: object) -> bool:
    return str(address) in (applied.configuration.find(*field) or ())


def _describe_missing_name(names: list[str]) -> str:
    return f"is not in the certificates of {join_names(names, limit=3)} yet, so calls through it would fail"


def check_subnets(change: StackChange) -> Iterator[Finding]:
    """Reject a change of the pod or service subnets."""
    network = change.topology.network
    subnets = {"podSubnets": network.pod_subnets, "serviceSubnets": network.service_subnets}
    for old, node in change.control_planes[:1]:
        for field in changed_bootstrap_fields(old.text, change.render_text(node)):
            key = str(field.setting[-1])
            if field.setting[:-1] == ("cluster", "network") and key in subnets and not change.is_repair(node, key):
                yield Finding.at(
                    ("network", key),
                    ", ".join(map(str, subnets[key])),
                    f"is not what this cluster was created with; {field.consequence}",
                    "restore the previous value",
                )


def check_load_balancers(change: StackChange) -> Iterator[Finding]:
    """Reject a change of ``firewall`` that closes the NodePorts which the platform's load balancers can reach now."""
    if not (change.topology.firewall and change.topology.network.kube_proxy):
        return
    findings: list[Finding] = []
    for old, node in change.existing_nodes:
        final = change.render(node) if old.configuration.find("cluster", "externalCloudProvider") else None
        closed = list(check_closed_node_ports(final)) if final else []
        if closed and not closes_node_ports(RuleSet.of(old.configuration)):
            findings += closed
    yield from merge_by_node(replace(finding, check=NODE_PORTS_CHECK) for finding in findings)


def check_cluster_name(change: StackChange) -> Iterator[Finding]:
    """Warn about what a new cluster name changes on the platform.

    `config_impact` reports the machine config's field.
    """
    old, new = change.state.cluster_name, change.topology.name
    if change.platform.uses_cluster_name and old not in ("", new):
        effect = change.platform.messages.cluster_rename
        message = f"is not the name that this cluster was created with ({old}): {effect}"
        yield Finding.at(("name",), new, message, f"restore {old}, unless this is intended")


def check_endpoint(change: StackChange) -> Iterator[Finding]:
    """Warn that exported kubeconfigs keep the old endpoint."""
    new = change.topology.endpoint.url
    for applied, node in change.control_planes[:1]:
        old, final = applied.configuration.endpoint, change.render(node)
        if final and old not in ("", new, final.configuration.endpoint):
            message = f"is not the endpoint in the kubeconfig output ({old}), which this update changes"
            yield Finding.at(("endpoint",), new, message, "export it again afterward, because copies keep the old one")


def check_firewall_lockout(topology: Topology) -> list[str]:
    """Return a warning for each source address of this host that may not reach the Talos API.

    This is not an error, because behind NAT the nodes see a different address.
    """
    if topology.firewall is None:
        return []
    if topology.platform.port_forward_mode:  # The nodes see this host's public address, which it may not know.
        return []
    allowed = (*topology.network.nodes, *topology.firewall.talos_api)
    if any(map(topology.unknown.is_in, (*allowed, *(node.reached_at for node in topology.controlplanes)))):
        return []
    if any(node.has_public_address and not is_private(node.reached_at) for node in topology.controlplanes):
        # As behind a gateway, this host may not know the address that the nodes see. But it is a public one.
        is_closed = all(is_private(it[0]) and is_private(it[-1]) for it in topology.firewall.talos_api)
        return [_NO_PUBLIC_SOURCE] if is_closed else []
    sources = {source: node for node in topology.controlplanes if (source := source_address(node.reached_at))}
    return [
        f"firewall.talosApi: does not include {source}, this host's address toward {node.name}: once the firewall is"
        " active, this host cannot change any node; add its network, unless the nodes see a different (NAT) address"
        for source, node in sources.items()
        if not any(source in network for network in allowed)
    ]
