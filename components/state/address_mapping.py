"""Reach the nodes through the stack's Talos endpoints or gateway port forwards. See ADR 47."""

from ipaddress import IPv4Address, IPv6Address, ip_address

import pulumi

from talos_stacks.clients.talos import address_map
from talos_stacks.clients.talos.kubernetes import with_server
from talos_stacks.core import tokens
from talos_stacks.lifecycle.node.routes import use_routes
from talos_stacks.state import StateIndex
from talos_stacks.topology import Topology


class AddressMapping:
    """Sets up the address mapping of this process."""

    def __init__(self, topology: Topology) -> None:
        self._deployed: set[IPv4Address | IPv6Address] = set()
        self.use(topology)

    def use(self, topology: Topology) -> None:
        """Map the nodes of this topology from now on."""
        self._topology = topology
        use_routes(topology, self._deployed)

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Also map the nodes that are only in the state, for their removal. This state migration changes nothing."""
        applies = (item for item in StateIndex(args.old_state) if item.type == tokens.CONFIGURATION_APPLY)
        self._deployed = {ip_address(item.inputs["node"]) for item in applies}
        self.use(self._topology)

    def kubeconfig(self, kubeconfig: pulumi.Output[str]) -> pulumi.Output[str]:
        """Return the kubeconfig with a server URL that is reachable from this host."""
        endpoint = self._topology.endpoint
        if not address_map.lookup(endpoint.host, endpoint.port):
            return kubeconfig
        return kubeconfig.apply(lambda text: with_server(text, address_map.url(endpoint.host, endpoint.port)))
