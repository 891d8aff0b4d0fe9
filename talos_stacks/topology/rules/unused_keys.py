"""Keys that do nothing as the rest of the file is."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.topology import Topology


def opened_ports_are_of_a_firewall(topology: Topology) -> Iterator[Finding]:
    """Without a firewall, or security groups that the stack makes, every port is open."""
    if topology.network.cni_ports and not (topology.firewall or topology.platform.has_security_groups):
        message = "does nothing: it opens ports of a firewall, and this stack has none"
        yield Finding.at(("network", "cniPorts"), NOTHING, message, "add firewall, or take it out")


def pods_that_stay_have_no_timeout(topology: Topology) -> Iterator[Finding]:
    """Where no pods are moved away, none can be late."""
    drain = topology.rollout.drain
    if not drain.timeout and "on_timeout" in drain.model_fields_set:
        message = "does nothing: with timeout 0 no pods are moved away"
        yield Finding.at(("rollout", "drain", "onTimeout"), drain.on_timeout, message, "take it out")
