"""Pod networks: the piece that each node gets, where arguments of kube-controller-manager say its size."""

from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network, ip_network

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final

_ARGUMENTS = ("cluster", "controllerManager", "extraArgs")
_WHETHER, _NO = "allocate-node-cidrs", ("false", "f", "0")
"""The argument that says whether nodes get pieces at all: some CNIs have addresses of their own for pods."""
_BOTH = "node-cidr-mask-size"
_FLAGS = {4: "node-cidr-mask-size-ipv4", 6: "node-cidr-mask-size-ipv6"}
_PIECES = {4: 24, 6: 64}
"""The prefix lengths of a node's piece where no argument says another."""
_MOST = 16
"""kube-controller-manager refuses more bits between a pod network and a node's piece of it."""
_LENGTHS = frozenset(map(str, range(33)))
_MAX_PODS = ("machine", "kubelet", "extraConfig", "maxPods")
_PODS = ("cluster", "network", "podSubnets")


def cuts_pod_networks_into_pieces(final: Final) -> Iterator[Finding]:
    """Each pod network has a piece for every node, of the size that kube-controller-manager cuts it into."""
    arguments, networks = _arguments(final), _networks(final)
    if not final.node.is_controlplane or arguments.get(_WHETHER, "").lower() in _NO:
        return
    nodes = len(final.topology.nodes)
    for flag in (_BOTH, *_FLAGS.values()):
        if flag in arguments:
            value, path = arguments[flag], (*_ARGUMENTS, flag)
            for message, cure in _wrong(flag, value, networks, nodes):
                yield final.finding(f"{flag} {value or 'nothing'} {message}", cure, path=path, value=value)
    if _BOTH in arguments:
        return
    for index, network in enumerate(final.topology.network.pod_subnets):
        if _FLAGS[network.version] not in arguments:
            for message, cure in _without_a_mask(network, nodes):
                yield Finding.at(("network", "podSubnets", index), str(network), message, cure)


def has_an_address_for_each_pod(final: Final) -> Iterator[Finding]:
    """A control plane's piece of the IPv4 pod network has an address for each pod that its kubelet takes."""
    arguments, most = _arguments(final), final.find(*_MAX_PODS) or 110
    mask = next((arguments[flag] for flag in (_FLAGS[4], _BOTH) if flag in arguments), str(_PIECES[4]))
    has_ipv4 = any(subnet.version == 4 for subnet in final.topology.network.pod_subnets)
    if not (has_ipv4 and final.node.is_controlplane and isinstance(most, int) and mask in _LENGTHS):
        return
    if arguments.get(_WHETHER, "").lower() in _NO:
        return
    free = max(2 ** (32 - int(mask)) - 3, 0)  # but for the network's, the bridge's and the last one
    if most > free:
        message = f"lets {most} pods onto a node, and its piece of the pod network, a /{mask}, has addresses for {free}"
        cure = f"set maxPods of machine.kubelet.extraConfig to at most {free}, or give nodes larger pieces: {_FLAGS[4]}"
        path = _MAX_PODS if final.find(*_MAX_PODS) else (*_ARGUMENTS, _FLAGS[4] if _FLAGS[4] in arguments else _BOTH)
        yield final.finding(message, cure, path=path)


def _arguments(final: Final) -> dict[str, str]:
    """Those of kube-controller-manager; of several values the last one counts."""
    given = final.find(*_ARGUMENTS) or {}
    return {flag: str(value[-1] if isinstance(value, list) and value else value) for flag, value in given.items()}


def _without_a_mask(network: IPv4Network | IPv6Network, nodes: int) -> Iterator[tuple[str, str]]:
    """What is wrong with a pod network that is cut as no argument says otherwise, and the cure."""
    piece = _PIECES[network.version]
    bits = piece - network.prefixlen
    otherwise = f", or set {_FLAGS[network.version]} of cluster.controllerManager.extraArgs"
    if bits > _MOST:
        yield (
            "is too large for kube-controller-manager",
            f"give it a prefix length of /{piece - _MOST} or more{otherwise}",
        )
    elif bits < 0 or 2**bits < nodes:
        fits = f"give it a prefix length of /{piece - (nodes - 1).bit_length()} or less{otherwise}"
        yield f"cannot give a /{piece} to each of {nodes} nodes", fits


def _wrong(
    flag: str, value: str, networks: dict[int, IPv4Network | IPv6Network], nodes: int
) -> Iterator[tuple[str, str]]:
    """What is wrong with a mask, and the cure."""
    if flag == _BOTH and len(networks) > 1:
        yield "is refused with pod networks of both families", f"use {' and '.join(_FLAGS.values())} instead"
        return
    version = next((family for family, name in _FLAGS.items() if name == flag), next(iter(networks), 4))
    network = networks.get(version)
    if network is None:
        yield f"is for IPv{version}, and no pod network is", "leave it out"
        return
    longest, bits = network.max_prefixlen, (nodes - 1).bit_length()
    smallest, largest = network.prefixlen + bits, min(longest, network.prefixlen + _MOST)
    cure = f"give it a length from {smallest} to {largest}" if smallest <= largest else "give pods a larger network"
    if not (value.isascii() and value.isdigit()) or int(value) > longest:
        yield f"is no prefix length of IPv{version}", cure
    elif int(value) < network.prefixlen:
        yield f"is larger than the pod network {network} itself", cure
    elif int(value) - network.prefixlen > _MOST:
        yield (
            f"is {int(value) - network.prefixlen} bits away from the pod network {network}, and {_MOST} are taken",
            cure,
        )
    elif int(value) < smallest:
        yield f"leaves {network} {2 ** (int(value) - network.prefixlen)} pieces for {nodes} nodes", cure


def _networks(final: Final) -> dict[int, IPv4Network | IPv6Network]:
    found: dict[int, IPv4Network | IPv6Network] = {}
    for text in final.find(*_PODS) or ():
        try:
            network = ip_network(text, strict=False)
        except ValueError:  # the validation says it
            continue
        found.setdefault(network.version, network)
    return found
