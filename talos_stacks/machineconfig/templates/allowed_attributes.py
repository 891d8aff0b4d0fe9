"""The attributes that a template may read. It sees data, and never the Python objects behind it."""

import inspect
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import cached_property, lru_cache
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network
from typing import Any

from jinja2.runtime import LoopContext

METHODS = frozenset(("disk_expression", "disk_selector"))
"""The methods of ``NodeFacts`` that templates may call."""
_EXPOSED_MODULES = tuple(
    f"talos_stacks.{module}"
    for module in ("topology", "versions", "machineconfig.templates.context", "machineconfig.ingress")
)
"""The modules whose classes expose their fields, their properties and the methods above."""
_STRING_METHODS = (
    "endswith lower removeprefix removesuffix rsplit split splitlines startswith strip lstrip rstrip upper"
)
_ADDRESS_ATTRIBUTES = """broadcast_address compressed exploded ip is_global is_link_local is_loopback is_multicast
    is_private netmask network network_address num_addresses prefixlen version with_prefixlen"""
_FOREIGN_ATTRIBUTES: tuple[tuple[type, str], ...] = (
    (str, _STRING_METHODS),
    (Mapping, "get items keys values"),
    (Enum, "name value"),
    (LoopContext, "changed cycle depth depth0 first index index0 last length nextitem previtem revindex revindex0"),
    *(
        (kind, _ADDRESS_ATTRIBUTES)
        for kind in (IPv4Address, IPv4Network, IPv4Interface, IPv6Address, IPv6Network, IPv6Interface)
    ),
)
CALLABLE = METHODS | frozenset(f"{_STRING_METHODS} get items keys values changed cycle".split())
"""Every method name that a template may call."""


def allowed_names(kind: type) -> frozenset[str]:
    """Return the attributes of a class that a template may read. None of them starts with an underscore."""
    return _names_of(kind)


@lru_cache(maxsize=256)
def _names_of(kind: Any) -> frozenset[str]:
    allowed = {name for foreign, names in _FOREIGN_ATTRIBUTES if issubclass(kind, foreign) for name in names.split()}
    for base in kind.__mro__:
        if base.__module__.startswith(_EXPOSED_MODULES):
            properties = (name for name, value in vars(base).items() if isinstance(value, property | cached_property))
            allowed |= {*properties, *(METHODS & vars(base).keys())}
            allowed |= inspect.get_annotations(base).keys() & _fields(kind)
    return frozenset(name for name in allowed if not name.startswith("_"))


def _fields(kind: type) -> frozenset[str]:
    if is_dataclass(kind):
        return frozenset(field.name for field in fields(kind))
    return frozenset(getattr(kind, "model_fields", ()))
