"""Talos's ingress firewall, for new TCP connections from one node to another.

Source: buildIngressChain in Talos v1.13.9, internal/app/machined/pkg/controllers/network/nftables_chain_config.go.
"""

from ipaddress import ip_address, ip_network

from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import NodeView


def can_connect(source: NodeView, target: NodeView, port: int) -> bool:
    """Return whether the target's firewall accepts the source. The loopback and KubeSpan links are trusted."""
    if source is target or (_has_kubespan(source.settings) and _has_kubespan(target.settings)):
        return True
    rules = (rule for rule in target.settings.kind("NetworkRuleConfig") if _covers(rule, port))
    matches = (_lists(rule, "subnet", source.address) and not _lists(rule, "except", source.address) for rule in rules)
    blocks = any(action.get("ingress") == "block" for action in target.settings.kind("NetworkDefaultActionConfig"))
    return any(matches) if blocks else all(matches)


def _covers(rule: Document, port: int) -> bool:
    selector = section(rule.get("portSelector"))
    ranges = (str(ports).split("-") for ports in selector.get("ports") or ())
    return selector.get("protocol") == "tcp" and any(int(ends[0]) <= port <= int(ends[-1]) for ends in ranges)


def _lists(rule: Document, key: str, address: str) -> bool:
    networks = (entry[key] for entry in rule.get("ingress") or () if entry.get(key))
    return any(ip_address(address) in ip_network(network, strict=False) for network in networks)


def _has_kubespan(settings: Settings) -> bool:
    legacy = section(section(settings.machine.get("network")).get("kubespan"))
    return any(config.get("enabled") for config in (legacy, *settings.kind("KubeSpanConfig")))
