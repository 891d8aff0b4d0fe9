"""Say what to write instead of a setting that has the wrong format for the contract."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path, format_path, join_names
from talos_stacks.machineconfig.link_settings import KIND_BY_INTERFACE_KEY
from talos_stacks.machineconfig.model import Entry
from talos_stacks.machineconfig.redaction import MACHINE_SECRET_PATHS
from talos_stacks.machinery.fields import v1alpha1_field_of
from talos_stacks.machinery.moved_fields import (
    AUTHENTICATION,
    MOVED_FIELDS,
    MOVED_FLAGS,
    SIGNING_ALGORITHMS,
    MovedField,
    is_user_volume_mount,
)
from talos_stacks.machinery.yaml.booleans import parse_boolean

Advice = str | Callable[[Entry], str]
"""A hint, or a function that derives it from the field's value."""
_STACK_KEYS: Mapping[Path, str] = {
    row.path: row.stack_key for row in MOVED_FIELDS if row.stack_key and ": " not in row.stack_key
}


def _switch(if_true: str, if_false: str) -> Advice:
    return lambda entry: if_true if parse_boolean(entry.text) else if_false


def _stack_key(key: str) -> str:
    return f"remove it, and set {key} in the stack file"


def _cni(name: Entry) -> str:
    return _stack_key(f"network.cni: {'flannel' if name.text == 'flannel' else 'none'}")


def _arguments(row: MovedField, arguments: Entry) -> str:
    """Return the hint for the extraArgs of a component, some of which may have a key of their own."""
    return flag_advice(row.path[1], row.kind, [str(argument.path[-1]) for argument in arguments.keys])


def flag_advice(component: str, kind: str, flags: Sequence[str]) -> str:
    """Say where the flags of a component belong if it is configured by a document of this kind."""
    exceptions = dict(MOVED_FLAGS[component])
    if any(flag in flags for flag, text in exceptions.items() if text == AUTHENTICATION):
        exceptions["oidc-"] = AUTHENTICATION  # a patch replaces all of it, including the issuer from the stack file
    replaced: dict[str, list[str]] = {}
    for name in (flag for flag in flags if flag != SIGNING_ALGORITHMS):
        replacement = next((text for prefix, text in exceptions.items() if name.startswith(prefix)), "")
        replaced.setdefault(replacement, []).append(name)
    hints = [f"use {text} for {join_names(names)}" for text, names in replaced.items() if text]
    if SIGNING_ALGORITHMS in flags:
        hints.append(f"remove {SIGNING_ALGORITHMS}, because the authentication config accepts all algorithms")
    if "" in replaced or not hints:
        hints.append(f"use extraArgs in a {kind}{' for the rest' if hints else ''}")
    return "; ".join(hints)


def _interfaces(interfaces: Entry) -> str:
    kinds = dict.fromkeys(kind for interface in interfaces.items for kind in _documents_of(interface))
    return f"use {join_names([f'a {kind}' for kind in kinds or ('LinkConfig',)])}"


def _documents_of(interface: Entry) -> Iterator[str]:
    if interface.get("deviceSelector") or interface.get("bond", "deviceSelectors"):
        yield "LinkAliasConfig"
    yield next((kind for key, kind in KIND_BY_INTERFACE_KEY.items() if _is_on(interface.get(key))), "LinkConfig")
    for link in (interface, *interface.items_at("vlans")):
        if link is not interface:
            yield "VLANConfig"
        if _is_on(link.get("dhcp")):
            ipv4 = link.get("dhcpOptions", "ipv4")
            yield from ("DHCPv4Config",) if ipv4 is None or _is_on(ipv4) else ()
            yield from ("DHCPv6Config",) if _is_on(link.get("dhcpOptions", "ipv6")) else ()
        if link.get("vip"):
            yield "HCloudVIPConfig" if link.get("vip", "hcloud") else "Layer2VIPConfig"


def _is_on(entry: Entry | None) -> bool:
    return entry is not None and bool(entry.keys or parse_boolean(entry.text))


def _kubelet_mounts(row: MovedField, entry: Entry) -> str:
    """Only a mount of a user volume at its own path is unnecessary."""
    for mount in entry.retained_items:
        source, destination = (value.text if (value := mount.get(key)) else "" for key in ("source", "destination"))
        if not is_user_volume_mount(source, destination):
            return f"use {row.manual}; or keep the mount, and add kubelet-document to versions.withoutDefaults"
    return str(row.hint)


def _advice(row: MovedField) -> Advice:
    if row.convert == "kubelet-mount":
        return partial(_kubelet_mounts, row)
    if row.hint:
        return row.hint if isinstance(row.hint, str) else _switch(*row.hint)
    if row.stack_key:
        return _stack_advice(row.stack_key)
    if row.convert == "negate":
        return _switch(f"use enabled: false in a {row.kind}", f"use enabled: true in a {row.kind}")
    if row.path[-1] == "extraArgs" and row.path[1] in MOVED_FLAGS:
        return partial(_arguments, row)
    by_value: Mapping[str, Advice] = {"interface": _interfaces, "flannel": _cni}
    article = "an" if row.kind.startswith("E") else "a"
    plain = f"use {format_path(row.key)} in {article} {row.kind}" if row.kind else "remove it"
    return by_value.get(row.convert or row.read, plain)


def _stack_advice(stack_key: str) -> Advice:
    key, _, sign = stack_key.partition(": ")
    if not sign:
        return _stack_key(key)
    on, off = _stack_key(f"{key}: true"), _stack_key(f"{key}: false")
    return _switch(off, on) if sign == "!" else _switch(on, off)


REPLACED = {row.path: _advice(row) for row in MOVED_FIELDS if row.rule == "replaced"}
"""The fields that no patch may set."""
REMOVED = {row.path: _advice(row) for row in MOVED_FIELDS if row.rule == "removed"}
"""The fields that no patch may set, and that have no replacement."""
CONFLICTING = {row.path: _advice(row) for row in MOVED_FIELDS if row.rule == "conflicting"}
"""The fields that Talos rejects unless a patch deletes the generated documents that they conflict with."""


def hint_for(advice: Advice, entry: Entry) -> str:
    """Return the hint for a field's value, or "" if that value is allowed."""
    return advice if isinstance(advice, str) else advice(entry)


def hint_for_older_contract(kind: str, entry: Entry) -> str:
    """Return what to write instead of a document's key under an older contract, or "" if no field corresponds to it."""
    field = v1alpha1_field_of(kind, entry.path)
    if field is None:
        return ""
    name, is_on = format_path(field), bool(parse_boolean(entry.text))
    if field in _STACK_KEYS:
        return _stack_key(_STACK_KEYS[field])
    if is_within(field, *MACHINE_SECRET_PATHS) or kind == "KubeFlannelCNIConfig":
        return "remove it"
    hints: Mapping[Path, str] = {
        ("cluster", "acceptedCAs"): f"use {name}, with each certificate in base64 as crt",
        ("cluster", "coreDNS", "disabled"): f"use {name}: {str(not is_on).lower()}",
        ("cluster", "discovery", "enabled"): "use cluster.discovery.registries.service.endpoint",
        ("cluster", "proxy", "disabled"): _stack_key(f"network.kubeProxy: {str(is_on).lower()}"),
    }
    return hints.get(field, f"use {name}")
