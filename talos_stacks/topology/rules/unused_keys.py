"""Warn about keys that have no effect, given the rest of the stack file."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.topology import Topology


def check_unused_cni_ports(topology: Topology) -> Iterator[Finding]:
    """Warn about CNI ports when no firewall or security group blocks any port."""
    # `kubeadm transcribe` writes the key for an imported cluster, so that a later firewall does not close these ports.
    if topology.imported and topology.network.cni == "none":
        return
    if topology.network.cni_ports and not (topology.firewall or topology.platform.has_security_groups):
        message = "has no effect, because the stack has no firewall to open these ports in"
        yield Finding.at(("network", "cniPorts"), NOTHING, message, "add firewall, or remove this key")


def check_unused_on_timeout(topology: Topology) -> Iterator[Finding]:
    """Warn about ``onTimeout`` when draining is disabled."""
    drain = topology.rollout.drain
    if not drain.timeout and "on_timeout" in drain.model_fields_set:
        message = "has no effect, because timeout 0 skips the drain"
        yield Finding.at(("rollout", "drain", "onTimeout"), drain.on_timeout, message, "remove it")
