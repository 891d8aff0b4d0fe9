"""Where machines are reached from here. Another way to a machine is no change of it: docs/adr/0047."""

import os
from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any

import pulumi

from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos.client import PORT
from talos_stacks.clients.talos.kubernetes import served_at
from talos_stacks.findings import Finding
from talos_stacks.topology import Topology
from talos_stacks.topology import port_forwards as door
from talos_stacks.topology.runner_proxy import proxy_conflict
from talos_stacks.topology.state_check import ONLY_STATE

_CALLED = ("talos:machine/configurationApply:ConfigurationApply", "talos:cluster/kubeconfig:Kubeconfig")
"""Resources whose provider is told where the machine is."""


def calls_machines() -> bool:
    """Tell whether this run is an update that goes beyond the state migrations."""
    return not (pulumi.runtime.is_dry_run() or os.environ.get(ONLY_STATE))


def check_proxy(topology: Topology) -> list[str]:
    """Return an error if the Talos provider would reach nodes through a proxy. A preview only logs a warning."""
    conflict = proxy_conflict(topology, os.environ)
    if conflict is None:
        return []
    message = "; ".join(conflict)
    if calls_machines():
        return [message]
    pulumi.log.warn(f"an update from this environment is rejected: {message}")
    return []


def found_by_nobody(topology: Topology) -> list[str]:
    """Return a fault where this update would reach no machine: the ports are opened for it, and nobody does that."""
    if topology.platform.door != "during-up" or os.environ.get(door.KEPT) or not calls_machines():
        return []
    stack = pulumi.get_stack()
    message = "leads to no machine in this run, as `pulumi` alone neither opens the ports nor shuts them"
    cure = f"run `make up STACK={stack}`, or `.venv/bin/talos-stacks-pulumi` in place of `pulumi`"
    return [str(Finding.at(("platform", "talosApi", "open"), topology.platform.door, message, cure))]


class Ways:
    """Finds the ways with the state of the last run: a state migration of ``Cluster``."""

    def __init__(self, topology: Topology) -> None:
        """Go by what the stack file says."""
        self._topology = topology
        self.has_migrated = False
        ways.use(door.ways(topology))

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Find machines on record too, which may have to leave, and let the state have the way to each as it is now."""
        nodes = {ip_address(each["inputs"]["node"]) for each in args.old_state if each["type"] in _CALLED}
        ways.use(door.ways(self._topology, nodes))
        state = [_reached(each) if each["type"] in _CALLED else each for each in args.old_state]
        self.has_migrated = state != args.old_state
        return pulumi.StateMigrationResult(state) if self.has_migrated else None

    def kubeconfig(self, text: pulumi.Output[str]) -> pulumi.Output[str]:
        """Return a kubeconfig that finds the API from here."""
        endpoint = self._topology.endpoint
        if not ways.known(endpoint.host, endpoint.port):
            return text
        return text.apply(lambda known: served_at(known, ways.url(endpoint.host, endpoint.port)))


def way_to(address: str) -> str | None:
    """Return what the Talos provider takes for the endpoint of a machine, None for its own address."""
    return ways.known(address, PORT)


def _reached(resource: Mapping[str, Any]) -> dict[str, Any]:
    node = resource["inputs"]["node"]
    way = way_to(node)
    inputs = {name: value for name, value in resource["inputs"].items() if name != "endpoint"}
    outputs = {**(resource.get("outputs") or {}), "endpoint": way or node}
    return {**resource, "inputs": {**inputs, **({"endpoint": way} if way else {})}, "outputs": outputs}
