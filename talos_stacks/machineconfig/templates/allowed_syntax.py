"""Restrict the syntax of a template and the attributes that it reads, so that nothing else is ever executed.

The rest of Jinja is rejected: includes and imports, macros, blocks, calls to arbitrary attributes, and names that start
with an underscore.
"""

import inspect
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from functools import cached_property, lru_cache
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network
from typing import Any

from jinja2 import nodes
from jinja2.runtime import LoopContext

from talos_stacks.findings import did_you_mean
from talos_stacks.machineconfig.templates.limits import TemplateRejectedError

METHODS = frozenset(("disk_expression", "disk_selector"))
"""The methods of ``NodeFacts`` that templates may call."""
_EXPOSED_MODULES = (
    "talos_stacks.machineconfig.ingress",
    "talos_stacks.machineconfig.templates.context",
    "talos_stacks.machinery.releases.versions",
    "talos_stacks.topology",
)
"""The modules whose classes expose their stack file keys, ``METHODS`` and ``_VARIABLES``."""
_VARIABLES = """address address_with_prefix addressed_link addresses addressing api_server_arguments
    api_server_cert_sans authentication bond_options bootstrap broken_offloads cert_sans check configures_link contract
    control_planes controlplanes disk disk_keys documents door encrypted_volumes encryption_in_steps endpoint entrances
    environment ephemeral etcd_in_documents every_address family flannel_arguments gateway gateways gitops_namespace
    given gives_ipv6 has_known_contents has_security_groups has_tpm held host hostname_is_a_document identity
    in_documents ingress install_expression installer interfaces is_controlplane is_over_ssh is_port kind known_role
    known_roles kubeadm kubelet_subnets label_annotations labels later leases left link link_name losses machine_type
    major majority makes_a_network many members minor mode mount_point move name network networks no_proxy node
    node_subnets nodes now openings order other_disks other_interfaces other_links patch plain port ports protocol
    reference region registered_taints registries_with_paths retiring rules secrets selected_disk shares_images site
    sites size stands_on storage_losses subnets survives system_disk system_disk_size taints talos_access_groups
    talosconfig_endpoints talosconfig_nodes topology total tpm_setting unit url values vip vip_documents vip_kind vips
    volume volumes waived warnings workers zone"""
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
_CALLABLE = METHODS | frozenset(f"{_STRING_METHODS} get items keys values changed cycle".split())
_FUNCTIONS = ("secret", "include", "range")
EACH, SIZED, JOINED = "each item", "sized value", "joined text"
"""The names of internal filters. They contain a space, so templates cannot use them."""
_MAX_DEPTH = 100
_ATTRIBUTE_COST = 20
"""The steps charged for reading an attribute, because a property may iterate over all nodes."""
_ALLOWED_NODES = (
    *(nodes.Template, nodes.Output, nodes.TemplateData, nodes.If, nodes.For, nodes.Assign, nodes.AssignBlock),
    *(nodes.With, nodes.Name, nodes.Const, nodes.List, nodes.Tuple, nodes.Dict, nodes.Pair, nodes.Keyword),
    *(nodes.CondExpr, nodes.Filter, nodes.Test, nodes.Call, nodes.Getattr, nodes.Getitem, nodes.Slice, nodes.Concat),
    *(nodes.Compare, nodes.Operand, nodes.BinExpr, nodes.UnaryExpr),
)
_OTHER_FILES = (nodes.Include, nodes.Import, nodes.FromImport, nodes.Extends)
_INCLUDE_HINT = 'use {{ include("manifests/...") }} to insert a file unchanged, or put shared settings in another patch'
_SYNTAX_HINT = "write it out in full, or put the computed value under data in the stack file"
_FILTER_HINTS = {
    "b64encode": "put the value under stringData, which needs no base64, or store it already encoded",
    "format": "concatenate the parts with ~",
    **dict.fromkeys(("to_yaml", "to_nice_yaml", "to_json", "quote"), "use | flow"),
}
"""The alternatives to filters that users know from other tools."""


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


class ForbiddenSyntaxError(TemplateRejectedError):
    """A template uses syntax that is not allowed."""

    def __init__(self, line: int, message: str, hint: str) -> None:
        super().__init__(message, hint, always=True)
        self.line = line


def check_syntax(template: nodes.Template) -> nodes.Template:
    """Validate a template's syntax tree and add step counting to it. Raise ForbiddenSyntaxError if it is invalid."""
    pending: list[tuple[nodes.Node, int]] = [(template, 0)]
    visited: list[nodes.Node] = []
    while pending:
        node, depth = pending.pop()
        if depth > _MAX_DEPTH:
            raise ForbiddenSyntaxError(node.lineno, "is nested too deeply", "reduce the nesting")
        _check(node)
        visited.append(node)
        pending += [(child, depth + 1) for child in node.iter_child_nodes()]
    _add_counting(visited)
    return template


def _check(node: nodes.Node) -> None:
    if isinstance(node, _OTHER_FILES):
        raise ForbiddenSyntaxError(
            node.lineno, f"{_tag_name(node)} would load another file as a template", _INCLUDE_HINT
        )
    if not isinstance(node, _ALLOWED_NODES):
        raise ForbiddenSyntaxError(node.lineno, f"{_tag_name(node)} is not allowed in a patch", _SYNTAX_HINT)
    if isinstance(node, nodes.For) and node.recursive:
        raise ForbiddenSyntaxError(node.lineno, "recursive loops are not allowed", _SYNTAX_HINT)
    if isinstance(node, nodes.Getattr) and node.attr.startswith("_"):
        raise ForbiddenSyntaxError(node.lineno, f"{node.attr} is private", "use only public attributes")
    if isinstance(node, nodes.Call):
        _check_call(node)
    if isinstance(node, nodes.Filter | nodes.Test):
        _check_name(node)


def _check_call(node: nodes.Call) -> None:
    called = node.node
    name = called.name if isinstance(called, nodes.Name) else called.attr if isinstance(called, nodes.Getattr) else ""
    known = name in (_CALLABLE if isinstance(called, nodes.Getattr) else _FUNCTIONS)
    if not known or node.dyn_args or node.dyn_kwargs:
        call = f"{name}(...)" if name else "this expression"
        hint = f"available functions: {', '.join(_FUNCTIONS)}; available methods: {', '.join(sorted(_CALLABLE))}"
        raise ForbiddenSyntaxError(node.lineno, f"{call} cannot be called in a template", hint)


def _check_name(node: nodes.Filter | nodes.Test) -> None:
    environment, kind = node.environment, type(node).__name__.lower()
    known = environment.filters if isinstance(node, nodes.Filter) else environment.tests  # type: ignore[union-attr]
    if node.name not in known:
        names = sorted(name for name in known if " " not in name)
        suggestion = "" if node.name in _FILTER_HINTS else did_you_mean(node.name, names)
        hint = _FILTER_HINTS.get(node.name) or f"available {kind}s: {', '.join(names)}"
        raise ForbiddenSyntaxError(node.lineno, f"unknown {kind} {node.name}{suggestion}", hint)


def _tag_name(node: nodes.Node) -> str:
    return {"FromImport": "import", "CallBlock": "call", "FilterBlock": "filter"}.get(
        type(node).__name__, type(node).__name__.lower()
    )


def _add_counting(visited: Iterable[nodes.Node]) -> None:
    """Add step counting where Jinja loops, joins or compares without a hook. Outer nodes must come first."""
    for node in visited:
        match node:
            case nodes.For():  # each iteration costs as many steps as the body has nodes
                weight = sum(
                    _weight(descendant) for part in (*node.body, node.test) if part for descendant in _walk(part)
                )
                node.iter = _filter(EACH, node.iter, nodes.Const(weight + 1))
            case nodes.Concat():
                node.nodes = [_filter(JOINED, nodes.List(node.nodes, lineno=node.lineno))]
            case nodes.Compare() | nodes.Operand():
                node.expr = _sized(node.expr)
            case nodes.Getitem() if isinstance(node.arg, nodes.Slice):  # Jinja slices without the environment
                node.node = _filter(SIZED, node.node)
            case nodes.Pair():
                node.key = _sized(node.key)


def _sized(node: nodes.Expr) -> nodes.Expr:
    return node if isinstance(node, nodes.Const) else _filter(SIZED, node)


def _filter(name: str, node: nodes.Node, *arguments: nodes.Expr) -> nodes.Filter:
    return nodes.Filter(node, name, list(arguments), [], None, None, lineno=node.lineno)


def _walk(node: nodes.Node) -> Iterator[nodes.Node]:
    yield node
    yield from (descendant for child in node.iter_child_nodes() for descendant in _walk(child))


def _weight(node: nodes.Node) -> int:
    return _ATTRIBUTE_COST if isinstance(node, nodes.Getattr | nodes.Call) else 1
