"""Build the configs that a node runs on its way to another address."""

from collections.abc import Sequence
from dataclasses import replace
from ipaddress import ip_network
from typing import Any

from talos_stacks.machineconfig.firewall import RULE_KIND
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.network_changes import NETWORK_FIELDS, NETWORK_KINDS
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document
from talos_stacks.machinery.values import get

_LOOPBACK = "lo"


def has_static_address(config: Configuration, address: str) -> bool:
    """Return whether a config puts an address on a link."""
    links = (link for link in link_settings(config) if not link.is_ignored)
    return any(str(own.ip) == address for link in links for own in link.addresses)


def with_network_of(running: Configuration, desired: Configuration) -> Configuration:
    """Return the running config with the desired links, routes and firewall. Talos applies these without a reboot."""
    documents = [document.copy() for document in running.documents if document.kind not in NETWORK_KINDS]
    main = next(document for document in documents if document.kind == V1ALPHA1_KIND)
    for name in NETWORK_FIELDS:
        if value := get(desired.v1alpha1, "machine", "network", name):
            main.values["machine"].setdefault("network", {})[name] = value
        else:
            main.values["machine"].get("network", {}).pop(name, None)
    documents += (document for document in desired.documents if document.kind in NETWORK_KINDS)
    return replace(running, documents=tuple(documents))


def with_etcd_at(config: Configuration, addresses: Sequence[str]) -> Configuration:
    """Return a config with which etcd also advertises these addresses. Talos applies this without a reboot.

    Talos advertises only what the node has, so an address that no link has goes on the loopback link. That adds no
    route, and keeps the connections of a running etcd, which listens on the address that it started with.
    """
    documents = [document.copy() for document in config.documents]
    main = next(document for document in documents if document.kind == V1ALPHA1_KIND).values
    prefixes = {address: str(ip_network(address)) for address in addresses}
    etcd = main["cluster"]["etcd"]
    if subnet := etcd.pop("subnet", None):
        etcd["advertisedSubnets"] = [subnet]
    etcd["advertisedSubnets"] = [*(etcd.get("advertisedSubnets") or ()), *prefixes.values()]
    if etcd.get("listenSubnets"):
        etcd["listenSubnets"] += prefixes.values()
    for address, prefix in prefixes.items():
        if not has_static_address(config, address):
            _add_to_loopback(documents, main["machine"], prefix)
    return replace(config, documents=tuple(documents))


def _add_to_loopback(documents: Sequence[Document], machine: dict[str, Any], prefix: str) -> None:
    """Add no LinkConfig document, because the first one would stop Talos's default DHCP client."""
    for document in documents:
        if document.id == ("LinkConfig", _LOOPBACK):
            document.values["addresses"] = [*(document.values.get("addresses") or ()), {"address": prefix}]
            return
    network = machine.setdefault("network", {})
    for interface in network.get("interfaces") or ():
        if interface and interface.get("interface") == _LOOPBACK:
            interface["addresses"] = [*(interface.get("addresses") or ()), prefix]
            return
    network["interfaces"] = [*(network.get("interfaces") or ()), {"interface": _LOOPBACK, "addresses": [prefix]}]


def with_endpoint(config: Configuration, endpoint: str) -> Configuration:
    """Return a config with another Kubernetes API endpoint, in either format."""
    documents = tuple(document.copy() for document in config.documents)
    for document in documents:
        if document.kind == "KubeClusterConfig":
            document.values["endpoint"] = endpoint
        elif get(document.values, "cluster", "controlPlane", "endpoint"):
            document.values["cluster"]["controlPlane"]["endpoint"] = endpoint
    return replace(config, documents=documents)


def is_same_except_for_rules(first: Configuration, second: Configuration) -> bool:
    """Return whether two configs differ at most in their firewall rules, which also admit the nodes yet to move."""

    def without_rules(config: Configuration) -> list[Document]:
        return [document for document in config.documents if document.kind != RULE_KIND]

    return without_rules(first) == without_rules(second)
