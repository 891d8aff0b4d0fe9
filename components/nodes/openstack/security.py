"""One security group per machine type, with the same ingress rules as the Talos firewall."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

import pulumi
from pulumi_openstack import networking

from talos_stacks.machineconfig.ingress import Ingress, Opening, Subnets
from talos_stacks.topology import MachineType, Node, Topology

from .deployed import DeployedResources
from .provider import settings_of


@dataclass(frozen=True)
class SecurityGroup:
    """A security group and its rules. Ports depend on the rules, so that traffic is allowed until a port is deleted."""

    id: pulumi.Output[str]
    rules: Sequence[networking.SecGroupRule]


@dataclass(frozen=True)
class IngressRule:
    """An ingress rule. Without a protocol it allows all protocols. Rules for the same traffic are equal."""

    name: str = field(compare=False)
    protocol: str | None
    ports: tuple[int, int] | tuple[None, None]
    subnet: str


def create_security_groups(
    topology: Topology, deployed: DeployedResources, opts: pulumi.ResourceOptions
) -> Mapping[MachineType, SecurityGroup]:
    """Create a group for each machine type, unless the network has no port security. Egress is not restricted."""
    nodes = {node.machine_type: node for node in topology.nodes if topology.platform.has_security_groups}
    return {machine_type: _group(topology, node, deployed, opts) for machine_type, node in nodes.items()}


def _group(topology: Topology, node: Node, deployed: DeployedResources, opts: pulumi.ResourceOptions) -> SecurityGroup:
    """Create a group with its rules. Neutron rejects a second rule for the same traffic, whatever its name."""
    kind, region = node.machine_type, settings_of(topology).region
    group = networking.SecGroup(kind, name=f"{topology.name}-{kind}", region=region, opts=opts)
    deployed_names, rules = _deployed_names(kind, deployed), []
    for rule in dict.fromkeys(_rules(topology, node)):
        name = f"{kind}-{rule.name}"
        aliases = [pulumi.Alias(name=old) for old in {deployed_names.get(rule, name)} - {name}]
        rules.append(
            networking.SecGroupRule(
                name,
                region=region,
                security_group_id=group.id,
                direction="ingress",
                ethertype="IPv6" if ":" in rule.subnet else "IPv4",
                protocol=rule.protocol,
                port_range_min=rule.ports[0],
                port_range_max=rule.ports[1],
                remote_ip_prefix=rule.subnet,
                opts=pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(aliases=aliases)),
            )
        )
    return SecurityGroup(group.id, rules)


def _deployed_names(kind: MachineType, deployed: DeployedResources) -> Mapping[IngressRule, str]:
    """Return the resource name of each of a group's rules in the state."""
    names = {}
    for name in deployed.of_kind("SecGroupRule"):
        if name.startswith(f"{kind}-"):
            inputs = deployed.value("SecGroupRule", name, "inputs")
            ports = inputs.get("portRangeMin"), inputs.get("portRangeMax")
            names[IngressRule(name, inputs.get("protocol"), ports, inputs.get("remoteIpPrefix"))] = name
    return names


def _rules(topology: Topology, node: Node) -> Iterator[IngressRule]:
    for subnet in topology.network.nodes:
        yield IngressRule(f"icmp-{subnet}", "icmp" if subnet.version == 4 else "ipv6-icmp", (None, None), str(subnet))
    for pods in topology.network.pod_subnets if settings_of(topology).routes_pods else ():
        yield IngressRule(f"pods-{pods}", None, (None, None), str(pods))
    for opening in Ingress(topology, node).openings:
        yield from _rules_for(opening)


def _rules_for(opening: Opening) -> Iterator[IngressRule]:
    if not opening.ports:
        for subnet in _outermost(opening.subnets):
            yield IngressRule(f"{opening.name}-{subnet}", opening.protocol, (None, None), subnet)
    for ports in opening.ports:
        first, _, last = str(ports).partition("-")
        for subnet in _outermost(opening.subnets):
            name = f"{opening.name}-{ports}-{subnet}"
            yield IngressRule(name, opening.protocol, (int(first), int(last or first)), subnet)


def _outermost(subnets: Subnets) -> Iterator[str]:
    """Omit subnets that another subnet contains, because each rule counts against the quota."""
    for subnet in subnets:
        others = (other for other in subnets if other != subnet and other.version == subnet.version)
        if not any(subnet.subnet_of(other) for other in others):  # type: ignore[arg-type]
            yield str(subnet)
