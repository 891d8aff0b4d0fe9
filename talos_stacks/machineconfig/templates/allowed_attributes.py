"""The attributes that a template may read. It sees data, and never the Python objects behind it."""

import inspect
from collections.abc import Mapping
from enum import Enum
from functools import cached_property, lru_cache
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network
from typing import Any

from jinja2.runtime import LoopContext

METHODS = frozenset(("disk_expression", "disk_selector"))
"""The methods of ``NodeFacts`` that templates may call."""
_EXPOSED_MODULES = tuple(
    f"talos_stacks.{module}"
    for module in ("topology", "releases.versions", "machineconfig.templates.context", "machineconfig.ingress")
)
"""The modules whose classes expose their stack file keys, ``METHODS`` and ``_VARIABLES``."""
_VARIABLES = """address address_with_prefix addressed_link addresses addressing api_server_arguments
    api_server_cert_sans authentication bond_options bootstrap cert_sans check contract control_planes controlplanes
    disk disk_keys documents door encrypted_volumes encryption_in_steps endpoint entrances environment ephemeral
    every_address family gateway gateways gitops_namespace given gives_ipv6 has_known_contents has_security_groups
    has_tpm held host hostname_is_a_document identity in_documents ingress install_expression installer interfaces
    is_controlplane is_over_ssh is_port kind known_role known_roles kubeadm kubelet_subnets label_annotations labels
    later leases left link link_name losses machine_type major majority makes_a_network many members minor mode
    mount_point move name network networks no_proxy node node_subnets nodes now openings order other_disks
    other_interfaces other_links patch plain port ports protocol reference region registered_taints
    registries_with_paths retiring rules secrets selected_disk shares_images site sites size stands_on storage_losses
    subnets survives system_disk system_disk_size taints talos_access_groups talosconfig_endpoints talosconfig_nodes
    topology total tpm_setting unit url values vip vip_documents vips volume volumes waived warnings workers zone"""
"""The properties and dataclass fields that templates may read. A name that is added here can never be removed."""
ATTRIBUTES = {
    "door": "port_forward_mode",
    "entrances": "gateway_addresses",
    "move": "migration",
    "stands_on": "foundation_stack",
}
"""The Python attribute of each variable whose name differs from it."""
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
            data = {name for name, value in vars(base).items() if isinstance(value, property | cached_property)}
            data |= {variable for variable, attribute in ATTRIBUTES.items() if attribute in data}
            fields = inspect.get_annotations(base).keys()
            allowed |= (data | fields & getattr(kind, "__dataclass_fields__", {}).keys()) & set(_VARIABLES.split())
            allowed |= fields & getattr(kind, "model_fields", {}).keys() | METHODS & vars(base).keys()
    return frozenset(allowed)
