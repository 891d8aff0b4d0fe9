"""Normalize the spellings that kubeadm accepts and a stack file does not."""

import re
from contextlib import suppress
from ipaddress import ip_network

from talos_stacks.machinery.releases.versions import Version, parse_tag
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, Node, ScalarNode, SequenceNode

_BOOLEANS = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "on", "On", "ON"), "true"),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "off", "Off", "OFF"), "false"),
}
"""The booleans of YAML 1.1, which Kubernetes reads."""
_IPV4 = re.compile(r"\d+(\.\d+){3}")


def parse_version(text: str) -> Version | None:
    """Return the release in a ``kubernetesVersion``. It may lack the v, and have a bucket prefix or a build suffix."""
    return parse_tag(re.sub("^(release|ci)/", "", text))


def normalize_host(text: str) -> str:
    """Lowercase a name, and drop the leading zeros in an IPv4 address, whose parts kubeadm reads as decimal."""
    return ".".join(str(int(part)) for part in text.split(".")) if _IPV4.fullmatch(text) else text.lower()


def normalize_subnet(text: str) -> str:
    """Clear the host bits of a subnet, as kubeadm does. Other text is returned as it is."""
    address, slash, length = text.strip().partition("/")
    with suppress(ValueError):
        return str(ip_network(f"{normalize_host(address)}/{int(length)}", strict=False)) if slash else address
    return text.strip()


def normalize_booleans(node: Node) -> None:
    """Rewrite unquoted values such as ``yes`` and ``off`` in a YAML document to true and false."""
    if isinstance(node, ScalarNode) and node.tag == PLAIN:
        node.value = _BOOLEANS.get(node.value, node.value)
    elif isinstance(node, SequenceNode | MappingNode):
        for item in node.value:
            normalize_booleans(item[1] if isinstance(node, MappingNode) else item)
