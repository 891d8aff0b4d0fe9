"""Validate the BGP documents."""

from collections.abc import Callable, Sequence
from ipaddress import ip_network
from itertools import chain, combinations

from talos_stacks.machinery.checks.problems import Problems, Values, check_not_negative


def check_bgp(values: Values, problems: Problems) -> None:
    """Check a BGPInstanceConfig."""
    for key in ("name", "localASN"):
        if not values.get(key):
            problems.error(key, "is missing")
    if ":" in values.get("routerID", ""):
        problems.error("routerID", "must be an IPv4 address")
    neighbors = values.get("neighbors", ())
    if not neighbors:
        problems.warn("neighbors", "is empty")
    peers = [neighbor.get("address") or neighbor.get("link", "") for neighbor in neighbors]
    for index, neighbor in enumerate(neighbors):
        neighbor_problems = problems.nested(f"neighbors[{index}]")
        if bool(neighbor.get("address")) == bool(neighbor.get("link")):
            neighbor_problems.error("", "set either address or link")
        elif peers[index] in peers[:index]:
            neighbor_problems.error("", "is defined twice", value=peers[index])
        check_not_negative(neighbor, neighbor_problems, "holdTime")
        _check_bfd(neighbor.get("bfd"), bool(values.get("vrf")), neighbor_problems)
    _check_imports(values.get("importRoutes", ()), values.get("name", ""), problems)


def _check_bfd(bfd: Values | None, in_vrf: bool, problems: Problems) -> None:
    if bfd is None:
        return
    if in_vrf:
        problems.error("bfd", "cannot be used in a VRF")
    check_not_negative(bfd, problems.nested("bfd"), "transmitInterval", "receiveInterval")


def _check_imports(routes: Sequence[Values], name: str, problems: Problems) -> None:
    sources = [route.get("bgpInstance", "") for route in routes]
    for index, route in enumerate(routes):
        if sources[index] in ("", name, *sources[:index]):
            problems.error(
                f"importRoutes[{index}].bgpInstance", "must name another instance, and each instance only once"
            )
        if not route.get("prefixes"):
            problems.error(f"importRoutes[{index}].prefixes", "is empty")
    prefixes = list(chain.from_iterable(route.get("prefixes", ()) for route in routes))
    for prefix in prefixes:
        if not _is_subnet(prefix):
            problems.error("importRoutes:", "is not a valid subnet: its host bits must be 0", value=prefix)
    for one, other in combinations(filter(_is_subnet, prefixes), 2):
        left, right = ip_network(one), ip_network(other)
        if left.version == right.version and left.overlaps(right):
            problems.error("importRoutes:", f"overlaps {one}", value=other)


def _is_subnet(prefix: str) -> bool:
    try:
        return bool(ip_network(prefix))
    except ValueError:
        return False


CHECKS: dict[str, Callable[[Values, Problems], None]] = {"BGPInstanceConfig": check_bgp}
