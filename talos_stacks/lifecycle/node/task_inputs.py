"""Build the settings and the routes that all node operations share from the topology."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.state import StateIndex
from talos_stacks.state.update_records import LAST_HOOKS
from talos_stacks.topology import KubeadmNode, Node, Topology, port_forwards
lazy from talos_stacks.clients.talos import address_map
lazy from talos_stacks.lifecycle.hooks.spec import Hooks, Supplies
lazy from talos_stacks.lifecycle.workload.spec import DEFAULT_TIMEOUT, PRESET_NAMES, Check, HealthChecks, WorkloadCheck
lazy from talos_stacks.state.public_addresses import with_leaving_machines

ControlPlanes = Iterable[Node | KubeadmNode | NodeRef]


def possible_members(topology: Topology, deployed: Collection[str] | None) -> tuple[Node | KubeadmNode, ...]:
    """Return the nodes that may be etcd members. ``deployed`` names the nodes in the state, if that is known."""
    retiring = (node for node in topology.retiring if deployed is None or node.name in deployed)
    return (*topology.members, *(node for node in retiring if node.is_controlplane))


def task_fields(topology: Topology, node: Node | KubeadmNode, control_planes: ControlPlanes) -> dict[str, Any]:
    rollout = topology.rollout
    return {
        "machine": NodeRef(node.name, str(node.address)),
        "is_control_plane": node.is_controlplane,
        "control_planes": tuple(map(NodeRef.of, control_planes)),
        "timeout": float(rollout.timeout),
        "drain_timeout": float(rollout.drain.timeout),
        "go_on_undrained": rollout.drain.on_timeout == "continue",
        "load_balancer_delay": float(rollout.drain.load_balancer_delay),
        "health_checks": health_checks_of(topology),
    }


def health_checks_of(topology: Topology) -> HealthChecks:
    checks = tuple(
        Check(
            preset=check.preset or "",
            api_version=check.api_version or "",
            kind=check.kind or "",
            namespace=check.namespace or "",
            name=check.name or "",
            labels=check.label_selector,
            expr=check.expr or "",
            heartbeat=check.heartbeat or "",
            hold_for=check.hold_seconds,
        )
        for check in topology.rollout.health_checks
        if check.enabled
    )
    disabled = {check.preset for check in topology.rollout.health_checks if not check.enabled}
    detected = tuple(name for name in PRESET_NAMES if name not in disabled)
    settings = topology.rollout.workload_check
    workloads = WorkloadCheck(settings.enabled, settings.exclude_namespaces, settings.timeout or 0.0)
    timeout, hooks = topology.rollout.health_check_timeout, hooks_of(topology)
    if not checks:  # The defaults stay out of the provider's configuration, so that a deployed one has no diff.
        custom = 0.0 if timeout == DEFAULT_TIMEOUT else timeout
        return HealthChecks(timeout=custom, workloads=workloads, detected=detected, hooks=hooks)
    return HealthChecks(checks, timeout, topology.allow_scheduling_on_control_planes, workloads, detected, hooks)


def hooks_of(topology: Topology) -> Hooks:
    settings = topology.rollout.hooks
    if not settings.commands:
        return Hooks()
    return Hooks(settings.commands, topology.name, float(settings.timeout), settings.secrets)


def stored_supplies(state: StateIndex) -> Supplies:
    """Return what the state keeps for the hooks. Without the stack's key, that is nothing."""
    stored = state.outputs(tokens.MACHINE_SECRETS).get(LAST_HOOKS)
    return Supplies.parse(stored) if isinstance(stored, str) else Supplies()


def drain_guard_of(topology: Topology) -> WorkloadCheck | None:
    """Return the settings by which a pod or a VM stops a drain, or None if none does."""
    check = health_checks_of(topology).workloads
    return check if check.guards_drain(topology.rollout.drain.timeout) else None


def outage_fields(topology: Topology, node: Node, control_planes: ControlPlanes) -> dict[str, Any]:
    return {
        **task_fields(topology, node, control_planes),
        "accept_quorum_loss": topology.rollout.accept_quorum_loss,
        "power_cycle": topology.rollout.reboot_mode == "powercycle",
    }


def use_routes(
    topology: Topology,
    left: Iterable[IPv4Address | IPv6Address] = (),
    members: Sequence[str] = (),
    state: StateIndex | None = None,
) -> None:
    """Fill the address map.

    ``left`` has the addresses of nodes that are only in the state, and ``members`` those of deployed control planes.
    ``state`` adds the public addresses of machines that have yet to leave.
    """
    access, nodes = topology.remote_access, (*topology.nodes, *topology.retiring)
    desired = [str(node.address) for node in nodes if node.is_controlplane]
    url, is_invented = access.kubernetes_url, topology.unknown.invented.is_in
    proxies = address_map.Proxies(
        control_planes=[address for address in dict.fromkeys((*members, *desired)) if not is_invented(address)],
        talos=[endpoint.host_port for endpoint in access.talos_endpoints if not is_invented(endpoint)],
        kubernetes=url.host_port if url and not is_invented(url) else "",
    )
    forwards = port_forwards.forwarded_addresses(topology, left)
    public = {own: other for own, other in topology.public_addresses.items() if not is_invented(f"{own} {other}")}
    address_map.use(
        {source: target for source, target in forwards.items() if not is_invented(target)},
        proxies,
        with_leaving_machines(public, [str(node.address) for node in nodes], state) if state else public,
    )


def talos_servers(topology: Topology) -> list[str]:
    """Return the ``host:port`` of the Talos API of each node, and the stack's Talos endpoints."""
    nodes = [address_map.format_host_port(str(node.reached_at), TALOS_API_PORT) for node in topology.nodes]
    return [*nodes, *(endpoint.host_port for endpoint in topology.remote_access.talos_endpoints)]


@contextmanager
def routes_during_moves(topology: Topology, old_addresses: Mapping[str, str]) -> Iterator[None]:
    """Also know the control planes that move by their old addresses, as proxies and as API servers."""
    forwards, proxies, public = address_map.in_use(), address_map.proxies_in_use(), address_map.public_in_use()
    old = [old_addresses[node.name] for node in topology.controlplanes if node.name in old_addresses]
    address_map.use(forwards, replace(proxies, control_planes=[*proxies.control_planes, *old]), public)
    try:
        yield
    finally:
        address_map.use(forwards, proxies, public)
