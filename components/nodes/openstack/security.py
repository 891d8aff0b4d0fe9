"""One security group per machine type, with the same ingress rules as the Talos firewall."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_openstack import networking

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.ingress import IngressRule, security_group_rules
from talos_stacks.topology import MachineType, Node, Topology

from .deployed import DeployedResources
from .provider import settings_of

_OPEN_RULES = [IngressRule("", "tcp", (port, port), "0.0.0.0/0") for port in (TALOS_API_PORT, KUBERNETES_API_PORT)]
"""The rules for the APIs of a stack without a firewall."""


@dataclass(frozen=True)
class SecurityGroup:
    """A security group and its rules. Ports depend on the rules, so that traffic is allowed until a port is deleted."""

    id: pulumi.Output[str]
    rules: Sequence[networking.SecGroupRule]


def create_security_groups(
    topology: Topology, cilium: CiliumSettings | None, deployed: DeployedResources, opts: pulumi.ResourceOptions
) -> Mapping[MachineType, SecurityGroup]:
    """Create a group for each machine type, unless the network has no port security. Egress is not restricted."""
    nodes = {node.machine_type: node for node in topology.nodes if topology.platform.has_security_groups}
    return {machine_type: _group(topology, node, cilium, deployed, opts) for machine_type, node in nodes.items()}


def _group(
    topology: Topology,
    node: Node,
    cilium: CiliumSettings | None,
    deployed: DeployedResources,
    opts: pulumi.ResourceOptions,
) -> SecurityGroup:
    """Create a group with its rules. Neutron rejects a second rule for the same traffic, whatever its name."""
    kind, region = node.machine_type, settings_of(topology).region
    group = networking.SecGroup(kind, name=f"{topology.name}-{kind}", region=region, opts=opts)
    deployed_names, rules = _deployed_names(kind, deployed), []
    desired = security_group_rules(topology, node, routes_pods=settings_of(topology).routes_pods, cilium=cilium)
    successors = _successors_of_open_rules(desired, deployed_names) if topology.platform.port_forward_mode else {}
    deployed_names = {**deployed_names, **successors}
    for rule in desired:
        name = topology.unknown.mask(f"{kind}-{rule.name}")
        delete_first = True if rule in successors else None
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
                opts=pulumi.ResourceOptions.merge(
                    opts, pulumi.ResourceOptions(aliases=aliases, delete_before_replace=delete_first)
                ),
            )
        )
    return SecurityGroup(group.id, rules)


def _successors_of_open_rules(
    desired: Sequence[IngressRule], deployed: Mapping[IngressRule, str]
) -> dict[IngressRule, str]:
    """Return the new rules that replace those which admit everyone to an API, each with the old resource name.

    Pulumi deletes a removed rule only at the end of the update, but no port is forwarded until then.
    """
    successors = {}
    for old in _OPEN_RULES:
        candidates = [rule for rule in desired if rule.ports == old.ports and rule not in deployed]
        if old in deployed and old not in desired and candidates:
            successors[candidates[0]] = deployed[old]
    return successors


def _deployed_names(kind: MachineType, deployed: DeployedResources) -> Mapping[IngressRule, str]:
    """Return the resource name of each of a group's rules in the state."""
    names = {}
    for name in deployed.of_kind("SecGroupRule"):
        if name.startswith(f"{kind}-"):
            inputs = deployed.value("SecGroupRule", name, "inputs")
            ports = inputs.get("portRangeMin"), inputs.get("portRangeMax")
            names[IngressRule(name, inputs.get("protocol"), ports, inputs.get("remoteIpPrefix"))] = name
    return names
