"""Evaluate the ingress firewall of a machine config, add nodes to its rules, and build the one for maintenance mode.

Talos accepts ingress by default. A rule then closes its ports to all sources outside its subnets, including replies to
the node's own connections. If the default action is block, a rule opens its ports, and replies are always accepted.

Maintenance mode takes a partial config without ending. The first complete config replaces that one.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_network
from typing import Any

from talos_stacks.core.trees import once_per_object
from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.access import port_range

DEFAULT_ACTION_KIND = "NetworkDefaultActionConfig"
RULE_KIND = "NetworkRuleConfig"
Span = tuple[int, int, int]
"""A network as IP version, first address and last address, for fast comparison."""
IngressEntries = Sequence[Mapping[str, Any]]
"""The entries of a rule's ``ingress``."""


@dataclass(frozen=True)
class NetworkRule:
    """A NetworkRuleConfig. Each entry of ``subnets`` is a subnet and its optional ``except`` network."""

    title: str
    protocol: str
    ports: tuple[range, ...]
    subnets: tuple[tuple[Span, Span | None], ...]

    def covers_port(self, port: int, protocol: str) -> bool:
        return self.protocol == protocol and any(port in ports for ports in self.ports)

    def allows(self, client: Span) -> bool:
        return any(_within(client, subnet) and not _overlap(client, excluded) for subnet, excluded in self.subnets)


@dataclass(frozen=True)
class RuleSet:
    """The firewall of a node. ``blocks`` is whether its default action is block."""

    blocks: bool
    rules: tuple[NetworkRule, ...]

    @staticmethod
    def of(config: Configuration) -> RuleSet:
        """Read the firewall. Configs that share their documents get the same object."""
        blocks = any(document.values.get("ingress") == "block" for document in config.of_kind(DEFAULT_ACTION_KIND))
        return _read_rules(*config.of_kind(RULE_KIND), blocks=blocks)

    def rules_for(self, ports: Sequence[int], protocol: str) -> list[NetworkRule]:
        return [rule for rule in self.rules if any(rule.covers_port(port, protocol) for port in ports)]

    def accepts(self, client: Span, port: int, protocol: str) -> bool:
        allowed = [rule.allows(client) for rule in self.rules if rule.covers_port(port, protocol)]
        return any(allowed) if self.blocks else all(allowed)

    def accepts_ports_of(self, client: Span, rule: NetworkRule) -> bool:
        """Return whether the client can reach all ports of a rule. The result only changes at the edge of a range."""
        edges = {edge for other in (rule, *self.rules) for ports in other.ports for edge in (ports.start, ports.stop)}
        return all(self.accepts(client, port, rule.protocol) for port in edges if rule.covers_port(port, rule.protocol))


def with_sources(
    current: Configuration, desired: RuleSet, addresses: Sequence[IPv4Address | IPv6Address]
) -> Configuration:
    """Add each address to the rules that keep it out now, if ``desired`` lets it reach all of their ports."""
    running = RuleSet.of(current)

    def is_missing(client: Span, rule: NetworkRule) -> bool:
        is_accepted = rule.allows(client) or running.accepts_ports_of(client, rule)
        return not is_accepted and desired.accepts_ports_of(client, rule)

    def extend(document: Document) -> Document:
        rule, extended = _rule(document), document.copy()
        for address in addresses:
            if is_missing(address_span(address), rule):
                extended.values.setdefault("ingress", []).append({"subnet": str(ip_network(address))})
        return extended

    return replace(current, documents=tuple(extend(doc) if doc.kind == RULE_KIND else doc for doc in current.documents))


def is_between(applied: IngressEntries, running: IngressEntries, desired: IngressEntries) -> bool:
    """Return whether a rule's ingress is a step from the applied to the desired one, as ``with_sources`` makes them."""
    if any(entry in desired and entry not in running for entry in applied):
        return False
    known = [*applied, *desired]
    either = NetworkRule("", "", (), _spans(known))
    for entry in running:
        if entry in known:
            continue
        if entry.keys() != {"subnet"}:
            return False
        _, first, last = span = network_span(entry["subnet"])
        if first != last or not either.allows(span):
            return False
    return True


@lru_cache(maxsize=4096)
def network_span(text: str) -> Span:
    network = ip_network(text, strict=False)
    return network.version, int(network.network_address), int(network.broadcast_address)


def address_span(address: IPv4Address | IPv6Address) -> Span:
    return address.version, int(address), int(address)


@once_per_object
def _read_rules(*rules: Document, blocks: bool) -> RuleSet:
    return RuleSet(blocks, tuple(map(_rule, rules)))


def _rule(document: Document) -> NetworkRule:
    selector, entries = document.values.get("portSelector") or {}, document.values.get("ingress", ())
    ports = tuple(port_range(port) for port in selector.get("ports", ()))
    return NetworkRule(document.title, selector.get("protocol", ""), ports, _spans(entries))


def _spans(entries: IngressEntries) -> tuple[tuple[Span, Span | None], ...]:
    subnets = ((entry["subnet"], entry.get("except")) for entry in entries if entry.get("subnet"))
    return tuple((network_span(subnet), network_span(excluded) if excluded else None) for subnet, excluded in subnets)


def _within(client: Span, subnet: Span) -> bool:
    return client[0] == subnet[0] and subnet[1] <= client[1] and client[2] <= subnet[2]


def _overlap(client: Span, subnet: Span | None) -> bool:
    return subnet is not None and client[0] == subnet[0] and subnet[1] <= client[2] and client[1] <= subnet[2]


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
