"""Update the node endpoints in the state, so that a new port forward does not cause a diff. See ADR 47."""

import os
from ipaddress import ip_address
from typing import Any

import pulumi

from talos_stacks.clients.talos import address_map
from talos_stacks.clients.talos.kubernetes import with_server
from talos_stacks.findings import Finding
from talos_stacks.ports import TALOS_API_PORT
from talos_stacks.pulumi_state import Resource
from talos_stacks.topology import Topology, port_forwards
from talos_stacks.topology.runner_proxy import proxy_conflict
from talos_stacks.topology.state_check import ONLY_STATE

_TYPES_WITH_ENDPOINT = ("talos:machine/configurationApply:ConfigurationApply", "talos:cluster/kubeconfig:Kubeconfig")


def _contacts_nodes() -> bool:
    """Return whether this is an update that goes beyond the state migrations."""
    return not (pulumi.runtime.is_dry_run() or os.environ.get(ONLY_STATE))


def check_proxy(topology: Topology) -> list[str]:
    """Return an error if the Talos provider would reach nodes through a proxy. A preview only logs a warning."""
    conflict = proxy_conflict(topology, os.environ)
    if conflict is None:
        return []
    message = "; ".join(conflict)
    if _contacts_nodes():
        return [message]
    pulumi.log.warn(f"an update from this environment is rejected: {message}")
    return []


def check_port_forwards(topology: Topology) -> list[str]:
    """Return an error if the gateway ports must be opened for this update, but it was started with plain Pulumi."""
    if topology.platform.door != "during-up" or os.environ.get(port_forwards.MANAGED_VARIABLE) or not _contacts_nodes():
        return []
    message = "leaves the nodes unreachable: plain `pulumi` does not open and close the gateway ports"
    hint = f"run `make up STACK={pulumi.get_stack()}`, or use `.venv/bin/talos-stacks-pulumi` instead of `pulumi`"
    return [str(Finding.at(("platform", "talosApi", "open"), topology.platform.door, message, hint))]


class EndpointMigration:
    """Sets up the address mapping of this process, and writes it to the state in a state migration of ``Cluster``."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self.has_migrated = False
        address_map.use(port_forwards.forwarded_addresses(topology))

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Update the endpoints in the state. Nodes that are only in the state are mapped too, for their removal."""
        resources = args.old_state
        addresses = {ip_address(resource["inputs"]["node"]) for resource in resources if _has_endpoint(resource)}
        address_map.use(port_forwards.forwarded_addresses(self._topology, addresses))
        state = [_with_current_endpoint(resource) if _has_endpoint(resource) else resource for resource in resources]
        self.has_migrated = state != resources
        return pulumi.StateMigrationResult(state) if self.has_migrated else None

    def kubeconfig(self, kubeconfig: pulumi.Output[str]) -> pulumi.Output[str]:
        """Return the kubeconfig with a server URL that is reachable from this host."""
        endpoint = self._topology.endpoint
        if not address_map.lookup(endpoint.host, endpoint.port):
            return kubeconfig
        return kubeconfig.apply(lambda text: with_server(text, address_map.url(endpoint.host, endpoint.port)))


def talos_endpoint(address: str) -> str | None:
    """Return the Talos provider's ``endpoint`` for a node, or None if the node is reached at its own address."""
    return address_map.lookup(address, TALOS_API_PORT)


def _has_endpoint(resource: Resource) -> bool:
    return resource["type"] in _TYPES_WITH_ENDPOINT


def _with_current_endpoint(resource: Resource) -> dict[str, Any]:
    address = resource["inputs"]["node"]
    endpoint = talos_endpoint(address)
    inputs = {name: value for name, value in resource["inputs"].items() if name != "endpoint"}
    outputs = {**(resource.get("outputs") or {}), "endpoint": endpoint or address}
    return {**resource, "inputs": {**inputs, **({"endpoint": endpoint} if endpoint else {})}, "outputs": outputs}
