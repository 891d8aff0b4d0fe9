"""Build the configs that a node runs on its way to another address."""

from dataclasses import replace

from talos_stacks.machineconfig.firewall import RULE_KIND
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.network_changes import NETWORK_FIELDS, NETWORK_KINDS
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document
from talos_stacks.machinery.values import get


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
