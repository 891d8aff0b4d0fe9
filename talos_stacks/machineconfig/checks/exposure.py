"""Check that a stack in a cloud names who may reach its APIs. A node in maintenance mode authenticates nobody."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import RuleSet
from talos_stacks.topology.platforms.openstack.settings import OpenStackSettings

SECURITY_GROUPS, PORT_FORWARDS = "open-security-groups", "open-port-forwards"
_TALOS_API = ("firewall", "talosApi")
_RISK = "can configure a new or reset node"


def check_security_groups(final: FinalConfig) -> Iterator[Finding]:
    """Reject OpenStack security groups or a public load balancer that admit everyone, unless `firewall` says so."""
    platform, firewall = final.topology.platform, final.topology.firewall
    if not isinstance(platform, OpenStackSettings):
        return
    if firewall is None and platform.has_security_groups:
        message = f"{_missing(final)}, so the security groups admit everyone, and anyone with a route {_RISK}"
        hint = "set it and firewall.kubernetesApi to the networks that you and your pipelines connect from"
        yield Finding.at(_TALOS_API, NOTHING, message, hint)
    is_public = firewall is not None and any(network.prefixlen == 0 for network in firewall.kubernetes_api)
    if platform.load_balancer and platform.floating_address and not is_public:
        message = "is on a load balancer, which admits everyone to the Kubernetes API, whatever the firewall says"
        hint = "add 0.0.0.0/0 to firewall.kubernetesApi if you want that, or use network.vip instead of a load balancer"
        yield Finding.at(("platform", "floatingAddress"), platform.floating_address, message, hint)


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
