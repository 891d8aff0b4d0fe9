"""Read the network links of a configuration: addresses, VIPs, and whether the machine stays reachable."""

import re
from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase

from talos_stacks.simulator.machine.documents import Document, bare_address, section

_BUS_PATH = re.compile(r'link\.bus_path == "([^"]+)"')
_LINKS = ("LinkConfig", "BondConfig", "VLANConfig", "BridgeConfig")
_MAX_LINK_NAME = 15  # the kernel's limit for a link name


def addresses(documents: Sequence[Document]) -> tuple[str, ...]:
    """Return the static addresses of interfaces, bonds and VLANs, without prefix lengths.

    Dummy links are skipped: several machines may have the same address on one, and all of them run on one host.
    """
    legacy = (
        address
        for link in _interfaces_and_vlans(documents)
        if not link.get("dummy")
        for address in link.get("addresses") or ()
    )
    links = (document for document in documents if document.get("kind") in _LINKS)
    current = (section(entry).get("address") for document in links for entry in document.get("addresses") or ())
    return tuple(bare_address(value) for value in (*legacy, *current) if value)


def vips(documents: Sequence[Document]) -> tuple[str, ...]:
    """Return the VIPs that the control plane nodes share."""
    legacy = (section(link.get("vip")).get("ip") for link in _interfaces_and_vlans(documents))
    current = (document.get("name") for document in documents if document.get("kind") == "Layer2VIPConfig")
    return tuple(str(ip) for ip in (*legacy, *current) if ip)


def unreachable_reason(documents: Sequence[Document], ports: Collection[str]) -> str:
    """Return why a machine with these ports (bus paths) would lose its address, or an empty string.

    If ``ports`` is empty, every port that the configuration selects is assumed to exist.
    """
    if any(
        link.get("vip") and not link.get("addresses") and not link.get("dhcp")
        for link in _interfaces_and_vlans(documents)
    ):
        return "an interface with a shared address and no address of its own"
    links = (str(document.get("name")) for document in documents if document.get("kind") in _LINKS)
    if too_long := next((name for name in links if len(name) > _MAX_LINK_NAME), ""):
        return f"the kernel takes no link with the name {too_long}"
    for name, patterns in (*_legacy_bonds(documents), *_bonds(documents)):
        if ports and patterns and not any(fnmatchcase(port, pattern) for port in ports for pattern in patterns):
            return f"{name} has none of the ports {', '.join(patterns)}"
    return ""


def _legacy_bonds(documents: Sequence[Document]) -> Iterator[tuple[str, list[str]]]:
    for interface in _interfaces(documents):
        bus_paths = [
            section(selector).get("busPath") for selector in section(interface.get("bond")).get("deviceSelectors") or ()
        ]
        yield str(interface.get("interface")), [str(path) for path in bus_paths if path]


def _bonds(documents: Sequence[Document]) -> Iterator[tuple[str, list[str]]]:
    """Yield each BondConfig with the bus paths of its links. A link with another selector is assumed to exist."""
    selectors = {
        document["name"]: str(section(document.get("selector")).get("match", ""))
        for document in documents
        if document.get("kind") == "LinkAliasConfig"
    }
    for bond in (document for document in documents if document.get("kind") == "BondConfig"):
        matches = [_BUS_PATH.fullmatch(selectors.get(name, "")) for name in bond.get("links") or ()]
        yield bond["name"], [match[1] for match in matches if match] if all(matches) else []


def _interfaces(documents: Sequence[Document]) -> Iterator[Document]:
    main = next((document for document in documents if "kind" not in document), {})
    for entry in section(section(main.get("machine")).get("network")).get("interfaces") or ():
        yield section(entry)


def _interfaces_and_vlans(documents: Sequence[Document]) -> Iterator[Document]:
    for interface in _interfaces(documents):
        yield interface
        yield from (section(vlan) for vlan in interface.get("vlans") or ())
