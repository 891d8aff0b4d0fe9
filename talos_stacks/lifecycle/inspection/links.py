"""Compare the links of a machine config with those of a machine.

Source: Talos v1.14.0-rc.1, device_config.go and link_alias_config.go in controllers/network. Talos only logs a name or
a selector without a match.
"""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from talos_stacks.clients.talos.hardware import Link, Links, is_physical, selector_fields
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.machineconfig.link_settings import (
    LinkReference,
    LinkSettings,
    created_links,
    link_settings,
    required_links,
)
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.machinery.go_formats import matches_glob
from talos_stacks.machinery.values import get

Pairs = Collection[tuple[str, str]]
_PORT_HINT = "use the name or bus path of a port that the machine has"
_LOG_HINT = "see `talosctl get links`, `get addresses`, `get routes` and `logs controller-runtime` on the node"


def port_faults(config: Configuration, links: Links) -> Iterator[Fault]:
    """Yield the ports that a config uses and that the machine lacks. The config need not be applied."""
    created = created_links(config)
    aliases = dict(_predict_aliases(config, links))
    for reference in required_links(config):
        name = _describe(reference)
        if name in aliases:
            selector, matches = aliases[name]
            if matches is not None and len(matches) != 1:
                problem = f"{selector} matches {', '.join(matches) or 'no port'}, but must match one"
                yield Fault(f"link {name}", problem, _PORT_HINT, selector)
        elif name not in created and not _resolve(reference, links):
            yield Fault(f"link {name}", "does not exist", _PORT_HINT)


def carrier_faults(config: Configuration, links: Links, address: IPv4Address | IPv6Address) -> Iterator[Fault]:
    """Yield the unplugged ports below the link with the node's address. Only maintenance mode brings every port up."""
    live = {name for name, link in links.items() if is_physical(link) and link.link_state}
    if not live:  # the machine responds, so its driver does not report the carrier
        return
    settings = [link for link in link_settings(config) if not link.is_ignored]
    aliases = dict(_predict_aliases(config, links))
    for link in settings:
        if address not in (own.ip for own in link.addresses):
            continue
        references = _lowest_links(link.parent or link.reference, settings)
        ports: set[str] = set()
        for reference in references:
            name = _describe(reference)
            ports.update((aliases[name][1] or ()) if name in aliases else _resolve(reference, links))
        dead = sorted(name for name in ports - live if is_physical(links[name]))
        subject = f"link {link.created_name or _describe(link.reference)}"
        problem = f"has no carrier on {', '.join(dead)}"
        if dead and not ports & live:
            hint = f"connect it, or use {' or '.join(sorted(live))}"
            yield Fault(subject, f"{problem}, so {address} would be unreachable", hint, "carrier")
        elif dead and references != [link.parent or link.reference]:  # they are members
            yield Fault(subject, problem, "check the cable and the switch port", "carrier", blocks=False)


def _lowest_links(reference: LinkReference, settings: Sequence[LinkSettings]) -> list[LinkReference]:
    """Follow a link through VLANs, bridges and bonds to its ports."""
    for link in settings:
        below = (link.parent,) if link.parent else link.members
        if below and link.created_name == reference:
            others = [other for other in settings if other is not link]
            return [port for part in below for port in _lowest_links(part, others)]
    return [reference]


def link_faults(settings: Sequence[LinkSettings], links: Links, addresses: Pairs, routes: Pairs) -> Iterator[Fault]:
    """Yield the links, members, MTUs, addresses and routes of an applied config that the kernel does not have."""
    mtus: dict[str, int] = {}  # of several entries for one link, the last one counts
    for link in settings:
        subject = f"link {link.created_name or _describe(link.reference)}"
        names = _find(link, links)
        if not names:
            is_needed = link.created_name or link.addresses or link.vip  # the node is reachable without this lease
            yield Fault(subject, "does not exist", _LOG_HINT, blocks=bool(is_needed))
            continue
        mtus |= dict.fromkeys(names, link.mtu) if link.mtu else {}
        for missing in _missing_parts(link, names, links, addresses, routes):
            yield Fault(subject, f"lacks {missing}", _LOG_HINT, missing)
    for name, mtu in mtus.items():
        if links[name].mtu != mtu and not links[name].master_index:  # a bond sets the MTU of its members
            yield Fault(f"link {name}", f"has MTU {links[name].mtu} instead of {mtu}", _LOG_HINT, str(mtu))


def _missing_parts(
    link: LinkSettings, names: Sequence[str], links: Links, addresses: Pairs, routes: Pairs
) -> Iterator[str]:
    for member in link.members:
        if all(links[name].master_index != links[names[0]].index for name in _resolve(member, links)):
            yield f"the member {_describe(member)}"
    for address in link.addresses:
        if all((name, str(address)) not in addresses for name in names):
            yield f"the address {address}"
    for destination, gateway in link.routes:
        # The kernel merges IPv6 routes with the same destination into one without a gateway of its own.
        if (destination, gateway) not in routes and not (":" in gateway and (destination, "") in routes):
            yield f"the route to {destination or 'default'} via {gateway}"


def _find(settings: LinkSettings, links: Links) -> list[str]:
    if not settings.vlan:
        return _resolve(settings.reference, links)
    parents = {links[name].index for name in _resolve(settings.parent, links)}
    return [name for name, link in links.items() if link.vlan.vid == settings.vlan and link.link_index in parents]


def _resolve(reference: LinkReference, links: Links) -> list[str]:
    """Return the kernel names of the links with this name or alias, or of those that a device selector matches."""
    if isinstance(reference, str):
        return [name for name, link in links.items() if reference in (name, link.alias or name, *link.alt_names)]
    matches = [name for name, link in links.items() if _is_selected(reference, link)]
    return [name for name in matches if is_physical(links[name])] or matches  # a bond has the MAC of its first port


def _is_selected(selector: Mapping[str, Any], link: Link) -> bool:
    actual = {
        "hardwareAddr": _own_mac(link).hex(":"),
        "permanentAddr": link.permanent_addr.hex(":"),
        "pciID": link.pciid,
        "driver": link.driver,
        "busPath": link.bus_path,
    }
    return selector.get("physical") in (None, is_physical(link)) and all(
        matches_glob(selector.get(key) or "*", value) for key, value in actual.items()
    )


def _own_mac(link: Link) -> bytes:
    """Return the MAC address that a port had before it joined a bond."""
    return link.permanent_addr if link.master_index and link.permanent_addr else link.hardware_addr


def _predict_aliases(config: Configuration, links: Links) -> Iterator[tuple[str, tuple[str, list[str] | None]]]:
    """Yield each alias with its selector and its ports, which are None if the selector cannot be evaluated."""
    ports = {name: selector_fields(link) for name, link in links.items() if is_physical(link)}
    for document in config.of_kind("LinkAliasConfig"):
        selector = get(document.values, "selector", "match") or ""
        results = {name: evaluate(selector, link=fields) for name, fields in ports.items()}
        matches = [name for name, result in results.items() if result is not False]
        if "%d" not in document.name:
            yield document.name, (selector, None if None in results.values() else matches)
            continue
        for number, name in enumerate(matches):
            yield document.name.replace("%d", str(number)), (selector, [name])


def _describe(reference: LinkReference) -> str:
    return reference if isinstance(reference, str) else json.dumps(reference)
