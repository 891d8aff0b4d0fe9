"""Talos's ingress firewall, for new TCP connections.

Source: buildIngressChain in Talos v1.13.9, internal/app/machined/pkg/controllers/network/nftables_chain_config.go.
"""

from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import NodeView


def can_connect(source: NodeView, target: NodeView, port: int) -> bool:
    """Return whether the target's firewall accepts the source. The loopback and KubeSpan links are trusted."""
    if source is target or (_has_kubespan(source.settings) and _has_kubespan(target.settings)):
        return True
    return accepts(target.settings, source.address, port)


def accepts(settings: Settings, address: str, port: int) -> bool:
    """Return whether a configuration's firewall accepts a connection from an address."""
    matches = (
        _lists(rule, "subnet", address) and not _lists(rule, "except", address) for rule in _rules(settings, port)
    )
    blocks = any(action.get("ingress") == "block" for action in settings.kind("NetworkDefaultActionConfig"))
    return any(matches) if blocks else all(matches)


def subnets(settings: Settings, port: int) -> list[IPv4Network | IPv6Network]:
    """Return the subnets that the rules for a port name."""
    entries = (entry for rule in _rules(settings, port) for entry in rule.get("ingress") or ())
    return [ip_network(entry["subnet"], strict=False) for entry in entries if entry.get("subnet")]


def _rules(settings: Settings, port: int) -> Iterator[Document]:
    return (rule for rule in settings.kind("NetworkRuleConfig") if _covers(rule, port))


def _covers(rule: Document, port: int) -> bool:
    selector = section(rule.get("portSelector"))
    ranges = (str(ports).split("-") for ports in selector.get("ports") or ())
    return selector.get("protocol") == "tcp" and any(int(ends[0]) <= port <= int(ends[-1]) for ends in ranges)


def _lists(rule: Document, key: str, address: str) -> bool:
    networks = (entry[key] for entry in rule.get("ingress") or () if entry.get(key))
    return any(ip_address(address) in ip_network(network, strict=False) for network in networks)


def _has_kubespan(settings: Settings) -> bool:
    return bool(section(section(settings.machine.get("network")).get("kubespan")).get("enabled"))
