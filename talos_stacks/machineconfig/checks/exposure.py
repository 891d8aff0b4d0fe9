"""Check that a stack in a cloud names who may reach its APIs. A node in maintenance mode authenticates nobody."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import RuleSet

SECURITY_GROUPS, PORT_FORWARDS = "open-security-groups", "open-port-forwards"
_TALOS_API = ("firewall", "talosApi")
_RISK = "can configure a new or reset node"


def check_security_groups(final: FinalConfig) -> Iterator[Finding]:
    """Reject an OpenStack floating IP or existing network without a `firewall` that says who may connect."""
    platform, firewall = final.topology.platform, final.topology.firewall
    has_public_address = platform.has_security_groups and any(address.is_global for address in final.node.addresses)
    if firewall is None and (platform.opens_to_others or has_public_address):
        message = f"{_missing(final)}, so the security groups admit everyone, and anyone with a route {_RISK}"
        hint = "set it and firewall.kubernetesApi to the networks that you and your pipelines connect from"
        yield Finding.at(_TALOS_API, NOTHING, message, hint)
    is_public = firewall is not None and any(network.prefixlen == 0 for network in firewall.kubernetes_api)
    if platform.public_load_balancer and not is_public:
        message = "is on a load balancer, which admits everyone to the Kubernetes API, whatever the firewall says"
        hint = "add 0.0.0.0/0 to firewall.kubernetesApi if you want that, or use network.vip instead of a load balancer"
        yield Finding.at(("platform", "floatingAddress"), platform.public_load_balancer, message, hint)


def check_port_forwards(final: FinalConfig) -> Iterator[Finding]:
    """Reject port forwards without a firewall, which alone limits who configures a node in maintenance mode."""
    if final.topology.platform.port_forward_mode and final.topology.firewall is None:
        message = f"{_missing(final)}, so anyone on the Internet {_RISK} through the port forwards"
        hint = "set it and firewall.kubernetesApi to the public addresses that you connect from, as ADDRESS/32"
        finding = Finding.at(_TALOS_API, NOTHING, message, hint)
        yield replace(finding, location=replace(finding.location, nodes=(final.node.name,)))


def _missing(final: FinalConfig) -> str:
    """Describe the missing key. Dropping a deployed firewall changes this text, and so is a new finding."""
    has_rules = RuleSet.of(final.configuration).blocks
    return "is missing, and the rules in patches apply only to configured nodes" if has_rules else "is missing"
