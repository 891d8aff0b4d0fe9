"""The partial machine config that a platform gives Talos for maintenance mode. It holds no secret.

Talos applies a partial config and stays in maintenance mode. The first complete config replaces it. See ADR 77.
"""

from typing import Any

from talos_stacks.machineconfig.firewall import DEFAULT_ACTION_KIND, RULE_KIND
from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.topology import Node, Topology


def maintenance_config(topology: Topology, node: Node) -> str:
    """Return the config that limits the Talos API as the node's firewall will. Without one, it changes nothing."""
    document: dict[str, Any] = {"apiVersion": "v1alpha1", "kind": DEFAULT_ACTION_KIND, "ingress": "accept"}
    if topology.firewall:
        # The default action stays accept, so DHCP and DNS keep working. The rule then drops every other source of
        # either address family.
        rule = Ingress(topology, node).talos_api
        document = {
            "apiVersion": "v1alpha1",
            "kind": RULE_KIND,
            "name": rule.name,
            "portSelector": {"ports": list(rule.ports), "protocol": rule.protocol},
            "ingress": [{"subnet": str(subnet)} for subnet in rule.subnets],
        }
    return dump([document])
