"""Check that the pod subnets can be divided into per-node CIDRs, given the kube-controller-manager arguments."""

from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network, ip_network

from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.contracts.node_masks import DEFAULT_MASKS, MASK_FLAGS, MASK_KEYS, MAX_MASK_GAP
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import format_config_path

_ARGUMENTS = ("cluster", "controllerManager", "extraArgs")
FALSE_WORDS = ("false", "f", "0")
"""The spellings of false in a flag, in lowercase."""
_ALLOCATE = "allocate-node-cidrs"
"""The argument that enables per-node CIDRs. Some CNIs turn it off and allocate pod addresses themselves."""
_MASK_FLAG = "node-cidr-mask-size"
_LENGTHS = frozenset(map(str, range(33)))
_MAX_PODS = ("machine", "kubelet", "extraConfig", "maxPods")
_PODS = ("cluster", "network", "podSubnets")


def check_node_cidr_mask(final: FinalConfig) -> Iterator[Finding]:
    """Reject a pod subnet or node CIDR mask size that cannot give every node its own pod CIDR."""
    arguments, networks = _arguments(final), _networks(final)
    if not final.node.is_controlplane or arguments.get(_ALLOCATE, "").lower() in FALSE_WORDS:
        return
    nodes = len(final.topology.nodes)
    gaps = {4: MAX_MASK_GAP, 6: MAX_MASK_GAP}
    if final.topology.is_imported:  # kube-controller-manager limits only IPv6, and Talos only a KubeNetworkConfig
        gaps[4] = 32
    for flag in (_MASK_FLAG, *MASK_FLAGS.values()):
        if flag in arguments:
            value, path = arguments[flag], (*_ARGUMENTS, flag)
            for message, hint in _mask_problems(flag, value, networks, nodes, gaps):
                yield final.finding(f"{flag} {value or '(empty)'} {message}", hint, path=path, value=value)
    if _MASK_FLAG in arguments:
        return
    for index, network in enumerate(final.topology.network.pod_subnets):
        if MASK_FLAGS[network.version] not in arguments:
            mask = _default_mask(final, network.version)
            alternative = f", or set {format_config_path(*_mask_location(final, network.version))}"
            for message, hint in _default_mask_problems(network, mask, nodes, gaps[network.version]):
                yield Finding.at(("network", "podSubnets", index), str(network), message, hint + alternative)


def check_max_pods(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a control plane node's IPv4 pod CIDR has fewer addresses than the kubelet's maxPods."""
    arguments, max_pods = _arguments(final), final.find(*_MAX_PODS) or 110
    mask = next(
        (arguments[flag] for flag in (MASK_FLAGS[4], _MASK_FLAG) if flag in arguments), str(_default_mask(final, 4))
    )
    has_ipv4 = any(subnet.version == 4 for subnet in final.topology.network.pod_subnets)
    if not (has_ipv4 and final.node.is_controlplane and isinstance(max_pods, int) and mask in _LENGTHS):
        return
    if arguments.get(_ALLOCATE, "").lower() in FALSE_WORDS:
        return
    free = max(2 ** (32 - int(mask)) - 3, 0)  # minus the network, bridge and broadcast addresses
    if max_pods > free:
        message = f"allows {max_pods} pods per node, but a /{mask} node CIDR has only {free} addresses"
        limit, mask_location = final.locate(_MAX_PODS), _mask_location(final, 4)
        hint = f"set {format_config_path(*limit)} to {free} or less, or lower {format_config_path(*mask_location)}"
        title, path = limit if final.find(*_MAX_PODS) else mask_location
        yield final.finding(message, hint, title=title, path=path)


def _mask_location(final: FinalConfig, version: int) -> tuple[str, Path]:
    """Return the document and path that set the prefix length of a node CIDR, or where a patch would set it."""
    for flag in (MASK_FLAGS[version], _MASK_FLAG):
        if flag in _arguments(final):
            return final.locate((*_ARGUMENTS, flag))
    if final.configuration.of_kind("KubeNetworkConfig"):
        return "KubeNetworkConfig", (MASK_KEYS[version],)
    return final.locate((*_ARGUMENTS, MASK_FLAGS[version]))


def _arguments(final: FinalConfig) -> dict[str, str]:
    """Return the kube-controller-manager arguments. If an argument is repeated, the last value wins."""
    arguments = final.find(*_ARGUMENTS) or {}
    return {flag: str(value[-1] if isinstance(value, list) and value else value) for flag, value in arguments.items()}


def _default_mask(final: FinalConfig, version: int) -> int:
    """Return the prefix length of a node CIDR if no argument sets it."""
    masks = final.all_at(MASK_KEYS[version], kinds=("KubeNetworkConfig",))
    return next((int(mask) for _, _, mask in masks if mask), DEFAULT_MASKS[version])


def _default_mask_problems(
    network: IPv4Network | IPv6Network, mask: int, nodes: int, max_gap: int
) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint if a pod subnet does not work with the default node CIDR mask."""
    bits = mask - network.prefixlen
    if bits > max_gap:
        yield ("is too large for kube-controller-manager", f"use a prefix length of /{mask - max_gap} or longer")
    elif bits < 0 or 2**bits < nodes:
        hint = f"use a prefix length of /{mask - (nodes - 1).bit_length()} or shorter"
        yield f"is too small to give each of {nodes} nodes a /{mask}", hint


def _mask_problems(
    flag: str, value: str, networks: dict[int, IPv4Network | IPv6Network], nodes: int, gaps: dict[int, int]
) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint if a node CIDR mask argument is invalid."""
    if flag == _MASK_FLAG and len(networks) > 1:
        yield "is not allowed with dual-stack pod subnets", f"use {' and '.join(MASK_FLAGS.values())} instead"
        return
    version = next((family for family, name in MASK_FLAGS.items() if name == flag), next(iter(networks), 4))
    network = networks.get(version)
    if network is None:
        yield f"is for IPv{version}, but there is no IPv{version} pod subnet", "remove it"
        return
    longest, bits = network.max_prefixlen, (nodes - 1).bit_length()
    smallest, largest = network.prefixlen + bits, min(longest, network.prefixlen + gaps[version])
    hint = f"use a value from {smallest} to {largest}" if smallest <= largest else "use a larger pod subnet"
    if not (value.isascii() and value.isdigit()) or int(value) > longest:
        yield f"is not a valid IPv{version} prefix length", hint
    elif int(value) < network.prefixlen:
        yield f"makes node CIDRs larger than the pod subnet {network}", hint
    elif int(value) - network.prefixlen > gaps[version]:
        gap = int(value) - network.prefixlen
        yield (
            f"is {gap} bits longer than the prefix of the pod subnet {network}, and the limit is {gaps[version]}",
            hint,
        )
    elif int(value) < smallest:
        count = 2 ** (int(value) - network.prefixlen)
        yield f"leaves room in {network} for only {count} of {nodes} nodes", hint


def _networks(final: FinalConfig) -> dict[int, IPv4Network | IPv6Network]:
    networks: dict[int, IPv4Network | IPv6Network] = {}
    for text in final.find(*_PODS) or ():
        try:
            network = ip_network(text, strict=False)
        except ValueError:  # Talos's validation reports this
            continue
        networks.setdefault(network.version, network)
    return networks
