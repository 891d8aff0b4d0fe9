"""Choose a substitute for each unknown value, so that a topology can be validated and its resources registered."""

from collections.abc import Iterator, Mapping
from functools import cache
from ipaddress import ip_interface, ip_network
from itertools import chain, count
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.core.trees import put, value_at, walk
from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.machineconfig.cilium import Network, is_within
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology.node_ranges import expand_nodes, mapping
from talos_stacks.topology.port_forwards import SPAN
from talos_stacks.topology.unknown_values import OutputKind, UnknownValues

from .plan import validation_error

_ELSEWHERE = {4: ip_network("198.18.0.0/16"), 6: ip_network("2001:2::/64")}
"""Parts of the ranges that are reserved for benchmarks."""
_OTHER_LINKS = ip_network("198.19.128.0/17")
_FORMS = {
    OutputKind.NETWORK: "198.19.{high}.{low}/32",
    OutputKind.HOST: "unknown-{number}.invalid",
    OutputKind.DATA: "unknown-{number}.invalid",
    OutputKind.URL: "https://unknown-{number}.invalid:6443",
    OutputKind.ID: "ffffffff-ffff-4fff-8fff-{number:012}",
    OutputKind.NAME: "unknown{number}",
}


def deployed_settings(deployed: DeployedState) -> dict[str, Any]:
    """Return what the nodes tell about a topology that no update has stored."""
    endpoint = next((node.configuration.endpoint for node in deployed.nodes.values()), None)
    return {"endpoint": endpoint, "nodes": [{"name": name, "address": it} for name, it in deployed.addresses.items()]}


class Substitutes:
    """Fills the gaps of a raw topology, in which None marks each unknown value. It may have other errors too."""

    def __init__(self, values: Any, stored: Mapping[str, Any] | None) -> None:
        """``stored`` is the topology of the last update."""
        self._values = values
        self._nodes = [mapping(node) for node in as_list(mapping(expand_nodes(values).cluster).get("nodes"))]
        self._zones = {str(node.get("name")): str(node.get("zone")) for node in self._nodes}
        self._stored = expand_nodes(stored or {}).cluster
        self._stored_nodes = {node.get("name"): node for node in self._stored.get("nodes", ())}
        self._taken = {text.partition("/")[0] for _, text in walk([values, self._nodes]) if isinstance(text, str)}
        self._earlier = {text for _, text in walk(self._stored) if isinstance(text, str)}
        self._free: dict[Network, Iterator[str]] = {}
        self._numbers = count(1)

    def fill(self, paths: Mapping[Path, OutputKind]) -> UnknownValues:
        """Put a substitute at each path. Raises ``pulumi.RunError`` if a node network has too few addresses."""
        texts, invented = set[str](), dict[str, Path]()
        # Addresses depend on the networks, and those of the nodes must find room in them.
        order = {OutputKind.NODE_NETWORK: 0, OutputKind.ADDRESS_PER_FAMILY: 1, OutputKind.LINK_ADDRESS: 1}
        for path, kind in sorted(paths.items(), key=lambda item: order.get(item[1], len(order))):
            stored = self._stored_at(path)
            value = self._choose(path, kind, stored)
            put(self._values, path, value)
            self._taken.add(value)
            if value != stored:
                host = value.partition("/")[0] if kind is OutputKind.LINK_ADDRESS else urlsplit(value).hostname
                invented |= dict.fromkeys((value, host or value), path)
            elif kind is not OutputKind.DATA:  # It could be any word. `prepare` finds the patches that read it.
                texts.add(value)
            if kind is OutputKind.NODE_NETWORK:
                network = ip_network(value)
                texts |= {f"{it[0]}/{network.prefixlen}" for it in self._addresses() if is_within(it, [network])}
        return UnknownValues(paths, frozenset((*texts, *invented)), invented)

    def _choose(self, path: Path, kind: OutputKind, stored: str | None) -> str:
        siblings = value_at(self._values, path[:-1]) if isinstance(path[-1], int) else []
        if kind is OutputKind.NODE_NETWORK:
            return self._node_network(path, stored)
        if kind is OutputKind.ADDRESS_PER_FAMILY:
            return self._address_of_next_family(path, stored, _networks(siblings))
        if kind is OutputKind.LINK_ADDRESS:
            return self._link_address(path, stored)
        if path[-1] == "via" and (on_link := _networks(value_at(self._values, path[:-3]).get("addresses"))):
            return self._address_in(on_link, path, stored)
        if stored and stored not in siblings:
            return stored
        if kind in _FORMS:
            number = next(self._numbers)
            return _FORMS[kind].format(number=number, high=number // 256, low=number % 256)
        # A platform's load balancer needs exactly one of the list's addresses in a node network.
        networks = self._node_networks(path)
        is_inside = kind is OutputKind.ADDRESS and not any(is_within(it, networks) for it in _networks(siblings))
        return self._address_in([*(networks if is_inside else ()), _ELSEWHERE[4]], path, None)

    def _address_of_next_family(self, path: Path, stored: str | None, siblings: list[Network]) -> str:
        families = [version for version in (4, 6) if all(other.version != version for other in siblings)]
        networks = [network for network in self._node_networks(path) if network.version in families]
        # With `network.nodes: auto`, an address can be in any network.
        anywhere = [it for it in _networks(stored) if it.version in families] + [_ELSEWHERE[min(families, default=4)]]
        return self._address_in(networks or anywhere, path, None if stored in self._taken else stored)

    def _address_in(self, networks: list[Network], path: Path, stored: str | None) -> str:
        if stored and any(is_within(it, networks) for it in _networks(stored)):
            return stored
        for network in networks:
            if address := next(self._free.setdefault(network, self._unused(network)), None):
                return address
        message = f"has no free address in {networks[0]}"
        raise validation_error([Finding.at(path, NOTHING, message, "use a larger network")])

    def _link_address(self, path: Path, stored: str | None) -> str:
        """Return an address in a network with those gateways of the link that its other addresses do not reach."""
        link = value_at(self._values, path[:-2])
        gateways = _networks([mapping(route).get("via") for route in as_list(link.get("routes"))])
        left = [it for it in gateways if not (it.is_link_local or is_within(it, _networks(link["addresses"])))]
        if stored and stored not in link["addresses"] and all(is_within(it, _networks(stored)) for it in left):
            return stored
        network = self._covering(left) if left else _OTHER_LINKS
        return f"{self._address_in([network], path, None)}/{network.prefixlen}"

    def _node_network(self, path: Path, stored: str | None) -> str:
        """Return a network with those known addresses that the other node networks lack."""
        others = self._node_networks(path)
        left = [address for address in self._addresses() if not is_within(address, others)]
        if stored and (earlier := _networks(stored)) and earlier[0] not in others:
            # A later entry of the list may take the rest.
            has_successor = isinstance(path[-1], int) and None in self._values["network"]["nodes"][path[-1] + 1 :]
            if has_successor or all(is_within(it, earlier) for it in left):
                return stored
        if not left:
            is_dual_stack = any(len(as_list(node.get("address"))) > 1 for node in self._nodes)
            if is_dual_stack and [network.version for network in others] == [4]:
                return str(_ELSEWHERE[6])
            return f"198.{18 + 2 * len(others)}.0.0/16"
        return str(self._covering(left))

    def _covering(self, left: list[Network]) -> Network:
        """Return a network that has these addresses of the first one's family, and room for all nodes."""
        network = left[0].supernet(new_prefix=min(left[0].prefixlen, 24 if left[0].version == 4 else 64))
        same_family = [it for it in left if it.version == network.version]
        while network.num_addresses < 2 * len(self._nodes) or not all(is_within(it, [network]) for it in same_family):
            network = network.supernet()
        return network

    def _addresses(self) -> list[Network]:
        """Return what must be in a node network."""
        site = mapping(self._values.get("network"))
        zones = (mapping(zone).get("network") for zone in mapping(self._values.get("zones")).values())
        given = (*(node.get("address") for node in self._nodes), site.get("vip"), site.get("gateway"), *zones)
        return [it for value in given for it in _networks(value) if not it.is_link_local]

    def _node_networks(self, path: Path) -> list[Network]:
        """Return the networks for an address, the best first: those of its zone, or the one with the VIP."""
        zone = path[1] if path[0] == "zones" else self._zones.get(self._name_at(path))
        site = mapping(self._values.get("network"))
        networks = _networks(mapping(mapping(self._values.get("zones")).get(str(zone))).get("network"))
        networks = networks or _networks(site.get("nodes"))
        shared = _networks(site.get("vip") or site.get("gateway"))
        return sorted(networks, key=lambda network: not any(is_within(it, [network]) for it in shared))

    def _unused(self, network: Network) -> Iterator[str]:
        """Start in the middle, where a patch is least likely to name an address. An earlier one is the last resort."""
        size = min(network.num_addresses, SPAN)
        for avoided in (self._earlier, ()):
            for offset in chain(range(size // 2, size - 1), range(1, size // 2)):
                if (address := str(network[offset])) not in self._taken and address not in avoided:
                    yield address

    def _stored_at(self, path: Path) -> str | None:
        value, rest = self._stored, path
        if name := self._name_at(path):
            value, rest = self._stored_nodes.get(name), path[2:]
        for part in rest:
            entries: Mapping[Any, Any] = dict(enumerate(as_list(value))) if isinstance(part, int) else mapping(value)
            value = entries.get(part)
        first = next(iter(as_list(value)), None)
        return first if isinstance(first, str) else None

    def _name_at(self, path: Path) -> str:
        return str(mapping(self._values["nodes"][path[1]]).get("name")) if path[0] == "nodes" else ""


def as_list(value: Any) -> list[Any]:
    """Return the values of a key that takes one value or a list of them."""
    return value if isinstance(value, list) else [value]


def _networks(value: object) -> list[Network]:
    """Parse one or more networks or addresses. Validation reports those that are invalid."""
    parsed = (_parse(item) for item in as_list(value) if isinstance(item, str))
    return [network for network in parsed if network is not None]


@cache  # Each node asks for the same networks.
def _parse(text: str) -> Network | None:
    try:
        return ip_interface(text).network
    except ValueError:
        return None
