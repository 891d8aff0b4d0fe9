"""Template variables of earlier releases. They keep their values, and their use is reported with the successor."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cached_property
from ipaddress import ip_network
from typing import Any, override

from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig.ingress import Ingress, Subnets
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.topology import Link, Waiver


@dataclass(frozen=True)
class DeprecatedVariable:
    """A variable as a template writes it, its successor, and how to compute it from the object that had it."""

    name: str
    successor: str
    value: Callable[[Any], object]


class Format1Facts(NodeFacts):
    """The facts for patches of the release that had ``facts.interface``, where ``facts.link`` meant something else."""

    @cached_property
    @override
    def link(self) -> Link | None:
        """The bond or VLAN that holds the node's address, or None for a single port."""
        return self.topology.link_of(self.node)


def _node_networks(ingress: Ingress) -> Subnets:
    return tuple(ingress.topology.network.nodes)


def _allowed_subnets(opening: str, *, pods: bool = False) -> Callable[[Ingress], Subnets]:
    """Unlike ``openings``, the old variables allow only the cluster itself if the stack has no firewall."""

    def subnets(ingress: Ingress) -> Subnets:
        topology = ingress.topology
        if topology.firewall:
            openings = Ingress(topology, topology.controlplanes[0]).openings
            return next(candidate.subnets for candidate in openings if candidate.name == opening)
        balancers = topology.api_server.load_balancers if opening == "kubernetes-api" else ()
        return (*topology.network.nodes, *(topology.network.pod_subnets if pods else ()), *map(ip_network, balancers))

    return subnets


def _etcd_members(ingress: Ingress) -> Subnets:
    openings = Ingress(ingress.topology, ingress.topology.controlplanes[0]).openings
    return next(opening.subnets for opening in openings if opening.name == "etcd")


_INGRESS = {
    "talos_api": _allowed_subnets("talos-api"),
    "kubelet": _allowed_subnets("kubelet", pods=True),
    "kubernetes_api": _allowed_subnets("kubernetes-api", pods=True),
    "etcd": _etcd_members,
    "trustd": _node_networks,
    "pod_network": _node_networks,
}
VARIABLES: dict[tuple[type, str], DeprecatedVariable] = {
    (NodeFacts, "address"): DeprecatedVariable("facts.address", "node.address", lambda facts: facts.node.address),
    (NodeFacts, "interface"): DeprecatedVariable(
        "facts.interface", "facts.link.name", lambda facts: facts.topology.interface_of(facts.node)
    ),
    (NodeFacts, "machine"): DeprecatedVariable(
        "facts.machine",
        "node.address and facts.installer",
        lambda facts: {"address": facts.node.address, "installer": facts.installer},
    ),
    (Waiver, "rule"): DeprecatedVariable("waiver.rule", "waiver.check", lambda waiver: waiver.check),
    **{
        (Ingress, name): DeprecatedVariable(f"facts.ingress.{name}", "facts.ingress.rules", value)
        for name, value in _INGRESS.items()
    },
}
"""By the class that had the variable and its attribute name."""

_used: ContextVar[set[DeprecatedVariable]] = ContextVar("used")


@contextmanager
def record_use() -> Iterator[set[DeprecatedVariable]]:
    used: set[DeprecatedVariable] = set()
    token = _used.set(used)
    try:
        yield used
    finally:
        _used.reset(token)


def find_variable(owner: object, attribute: str) -> DeprecatedVariable | None:
    """Return the deprecated variable that an attribute of an object stands for, and record its use."""
    variable = next(
        (VARIABLES[kind, attribute] for kind in type(owner).__mro__ if (kind, attribute) in VARIABLES), None
    )
    if variable:
        _used.get(set()).add(variable)
    return variable


def deprecation_warnings(used: Iterable[DeprecatedVariable], file: str, template: str) -> tuple[Finding, ...]:
    """Return a warning for each variable, at the first line of the template that spells it out."""
    warnings = []
    for variable in sorted(used, key=lambda variable: variable.name):
        line = next((number for number, text in enumerate(template.split("\n"), 1) if variable.name in text), None)
        warnings.append(Finding(Location(file, line), f"{variable.name} is deprecated", f"use {variable.successor}"))
    return tuple(warnings)
