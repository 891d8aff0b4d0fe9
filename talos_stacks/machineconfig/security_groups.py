"""The rules of an OpenStack security group, which allow the same traffic as the Talos firewall."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from talos_stacks.machineconfig.cilium.settings import CiliumSettings
from talos_stacks.machineconfig.ingress import Ingress, Opening, Subnets
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.workload_ports import port_range


@dataclass(frozen=True)
class IngressRule:
    """An ingress rule. Without a protocol it allows all protocols. Rules for the same traffic are equal."""

    name: str = field(compare=False)
    protocol: str | None
    ports: tuple[int, int] | tuple[None, None]
    subnet: str


def security_group_rules(
    topology: Topology, node: Node, *, routes_pods: bool, cilium: CiliumSettings | None = None
) -> list[IngressRule]:
    """Return the distinct rules for a node's machine type. ``routes_pods`` admits unencapsulated pod traffic."""
    return list(dict.fromkeys(_rules(Ingress(topology, node, cilium), routes_pods)))


def _rules(ingress: Ingress, routes_pods: bool) -> Iterator[IngressRule]:
    topology = ingress.topology
    for subnet in topology.network.nodes:
        yield IngressRule(f"icmp-{subnet}", "icmp" if subnet.version == 4 else "ipv6-icmp", (None, None), str(subnet))
    for pods in topology.network.pod_subnets if routes_pods else ():
        yield IngressRule(f"pods-{pods}", None, (None, None), str(pods))
    for opening in ingress.openings:
        yield from _rules_for(opening)


def _rules_for(opening: Opening) -> Iterator[IngressRule]:
    if not opening.ports:
        for subnet in _outermost(opening.subnets):
            yield IngressRule(f"{opening.name}-{subnet}", opening.protocol, (None, None), subnet)
    for ports in opening.ports:
        numbers = port_range(ports)
        for subnet in _outermost(opening.subnets):
            name = f"{opening.name}-{ports}-{subnet}"
            yield IngressRule(name, opening.protocol, (numbers[0], numbers[-1]), subnet)


def _outermost(subnets: Subnets) -> Iterator[str]:
    """Omit subnets that another subnet contains, because each rule counts against the quota."""
    for subnet in subnets:
        others = (other for other in subnets if other != subnet and other.version == subnet.version)
        if not any(subnet.subnet_of(other) for other in others):  # type: ignore[arg-type]
            yield str(subnet)
