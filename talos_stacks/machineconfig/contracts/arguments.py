"""The settings that are a component's arguments under one contract, and part of a document under another."""

from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv4Network, IPv6Network
from typing import Any

from talos_stacks.machinery.values import get

_FLAGS = ("issuer-url", "client-id", "username-claim", "username-prefix", "groups-claim", "groups-prefix")
NETWORK_KIND = "KubeNetworkConfig"
MASK_FLAGS = {4: "node-cidr-mask-size-ipv4", 6: "node-cidr-mask-size-ipv6"}
MASK_KEYS = {4: "nodeCIDRMaskSizeIPv4", 6: "nodeCIDRMaskSizeIPv6"}
DEFAULT_MASKS = {4: 24, 6: 64}
MAX_MASK_GAP = 16
"""The largest difference in prefix length between pod subnet and node CIDR that works with any contract."""


def jwt_authenticators(arguments: Mapping[str, Any]) -> tuple[list[dict[str, Any]], list[str]]:
    """Return the ``jwt`` list with the same effect and defaults as the flags, and the flags that it replaces."""
    issuer, client, claim, prefix, groups, groups_prefix = (arguments.get(f"oidc-{flag}") for flag in _FLAGS)
    if not issuer:
        return [], []
    claim = claim or "sub"
    prefix = prefix or ("-" if claim == "email" else f"{issuer}#")
    mappings = {"username": {"claim": claim, "prefix": "" if prefix == "-" else prefix}}
    if groups:
        mappings["groups"] = {"claim": groups, "prefix": groups_prefix or ""}
    used = [f"oidc-{flag}" for flag in _FLAGS if f"oidc-{flag}" in arguments]
    return [{"issuer": {"url": issuer, "audiences": [client]}, "claimMappings": mappings}], used


def normalize_masks(meaning: dict[str, dict[str, Any]], *, is_control_plane: bool) -> None:
    """Keep only the sizes that take effect and are no defaults, as keys. An argument overrides its key."""
    network = meaning.get(NETWORK_KIND)
    if network is None:
        return
    arguments = get(meaning, "KubeControllerManagerConfig", "extraArgs") or {}
    for version, key in MASK_KEYS.items():
        mask = network.pop(key, None)
        argument = arguments.get(MASK_FLAGS[version])
        text = str(argument[-1] if isinstance(argument, list) and argument else argument)
        if text.isdecimal():
            del arguments[MASK_FLAGS[version]]
            mask = int(text)
        if is_control_plane and mask and mask != DEFAULT_MASKS[version]:
            network[key] = mask


def required_masks(
    pod_subnets: Iterable[IPv4Network | IPv6Network], meaning: Mapping[str, Any]
) -> Iterator[tuple[str, int]]:
    """Yield the keys without which Talos rejects a KubeNetworkConfig, with the sizes that a control plane uses.

    Talos compares the pod subnets with these keys on every node, and does not consider the arguments.
    """
    for subnet in pod_subnets:
        key = MASK_KEYS[subnet.version]
        fits_default = 0 <= DEFAULT_MASKS[subnet.version] - subnet.prefixlen <= MAX_MASK_GAP
        if not fits_default and (mask := get(meaning, NETWORK_KIND, key)):
            yield key, mask
