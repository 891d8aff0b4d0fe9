"""What a configuration says of network links: addresses, shared addresses, and whether the machine stays reachable."""

import re
from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase

from talos_stacks.simulator.machine.documents import Document, bare_address, section

_BUS_PATH = re.compile(r'link\.bus_path == "([^"]+)"')
_LINKS = ("LinkConfig", "BondConfig", "VLANConfig", "BridgeConfig")
_LONGEST_NAME = 15  # of a link, in the kernel


def addresses(documents: Sequence[Document]) -> tuple[str, ...]:
    """The static addresses of interfaces, bonds and VLANs, without their prefix lengths.

    Not those of dummy links: several machines may have the same, and all machines of a lab are one computer.
    """
    old = (address for part in _parts(documents) if not part.get("dummy") for address in part.get("addresses") or ())
    links = (document for document in documents if document.get("kind") in _LINKS)
    new = (section(entry).get("address") for document in links for entry in document.get("addresses") or ())
    return tuple(bare_address(value) for value in (*old, *new) if value)


def shared(documents: Sequence[Document]) -> tuple[str, ...]:
    """The addresses that control planes hold in turn."""
    old = (section(part.get("vip")).get("ip") for part in _parts(documents))
    new = (document.get("name") for document in documents if document.get("kind") == "Layer2VIPConfig")
    return tuple(str(ip) for ip in (*old, *new) if ip)


def why_lost(documents: Sequence[Document], ports: Collection[str]) -> str:
    """Why a machine with these ports (by bus path) would lose its address; nothing where it keeps it.

    Hardware without a list of ports has whatever is asked for.
    """
    if any(part.get("vip") and not part.get("addresses") and not part.get("dhcp") for part in _parts(documents)):
        return "an interface with a shared address and no address of its own"
    links = (str(document.get("name")) for document in documents if document.get("kind") in _LINKS)
    if long := next((name for name in links if len(name) > _LONGEST_NAME), ""):
        return f"the kernel takes no link with the name {long}"
    for name, patterns in (*_old_bonds(documents), *_bonds(documents)):
        if ports and patterns and not any(fnmatchcase(port, pattern) for port in ports for pattern in patterns):
            return f"{name} has none of the ports {', '.join(patterns)}"
    return ""


def _old_bonds(documents: Sequence[Document]) -> Iterator[tuple[str, list[str]]]:
    for interface in _interfaces(documents):
        wanted = [section(each).get("busPath") for each in section(interface.get("bond")).get("deviceSelectors") or ()]
        yield str(interface.get("interface")), [str(each) for each in wanted if each]


def _bonds(documents: Sequence[Document]) -> Iterator[tuple[str, list[str]]]:
    """The bonds in documents, whose ports have aliases; a port that is selected by anything else is taken for there."""
    selectors = {
        each["name"]: str(section(each.get("selector")).get("match", ""))
        for each in documents
        if each.get("kind") == "LinkAliasConfig"
    }
    for bond in (each for each in documents if each.get("kind") == "BondConfig"):
        found = [_BUS_PATH.fullmatch(selectors.get(name, "")) for name in bond.get("links") or ()]
        yield bond["name"], [each[1] for each in found if each] if all(found) else []


def _interfaces(documents: Sequence[Document]) -> Iterator[Document]:
    main = next((document for document in documents if "kind" not in document), {})
    for entry in section(section(main.get("machine")).get("network")).get("interfaces") or ():
        yield section(entry)


def _parts(documents: Sequence[Document]) -> Iterator[Document]:
    for interface in _interfaces(documents):
        yield interface
        yield from (section(vlan) for vlan in interface.get("vlans") or ())
