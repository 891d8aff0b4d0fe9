"""Check that patches use v1alpha1 fields or their replacement documents, as the contract requires, and never both."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Finding, Path, format_path, join_names
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.contracts.defaults import kept_kinds, part_of
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.layers import ANY_ROLE_FOLDERS, is_imported_patch
from talos_stacks.machineconfig.link_settings import KIND_BY_INTERFACE_KEY, LINK_KINDS
from talos_stacks.machineconfig.model import PATCH, Entry, deletes_document
from talos_stacks.machineconfig.paths import format_config_path
from talos_stacks.machineconfig.redaction import MACHINE_SECRET_PATHS
from talos_stacks.machinery.checks.cross_document import CONTROL_PLANE_KINDS, conflicting_fields
from talos_stacks.machinery.contract import generator_release
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.encryption import ENCRYPTION_KIND
from talos_stacks.machinery.fields import FIELD_MAPPINGS, v1alpha1_field_of
from talos_stacks.machinery.moved_fields import (
    AUTHENTICATION,
    MOVED_FIELDS,
    MOVED_FLAGS,
    OPTIONAL_KINDS,
    SIGNING_ALGORITHMS,
    MovedField,
)
from talos_stacks.machinery.releases.talos_features import merges_sequentially, uses_documents
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.booleans import parse_boolean

Advice = str | Callable[[Entry], str]
"""A hint, or a function that derives it from the field's value."""

MOVED = tuple(
    move
    for move in FIELD_MAPPINGS
    if move.kind not in OPTIONAL_KINDS and is_within(move.field, *conflicting_fields(move.kind))
)
"""Fields that conflict with their replacement document."""
_STACK_KEYS: Mapping[Path, str] = {
    row.path: row.stack_key for row in MOVED_FIELDS if row.stack_key and ": " not in row.stack_key
}
_MOVED_KINDS = frozenset(move.kind for move in MOVED)
_SINCE_BY_FIELD = {row.path: row.since for row in MOVED_FIELDS if row.rule}
_SINCE_BY_KIND = {row.kind: row.since for row in MOVED_FIELDS if row.kind in _MOVED_KINDS}
_GENERATED_KINDS = {move.kind for move in FIELD_MAPPINGS} - OPTIONAL_KINDS | {"ResolverConfig"}
_HOST_DNS = ("machine", "features", "hostDNS")
_REPLACED = tuple(row for row in MOVED_FIELDS if row.kind and row.convert != "drop" and PATCH not in row.path)
# Kinds in one group cannot share a name (ConflictsWithKinds in Talos's machinery; volumes mount at /var/mnt/NAME).
_CONFLICTING_KINDS = (
    ("UserVolumeConfig", "ExistingVolumeConfig", "ExternalVolumeConfig"),
    ("Layer2VIPConfig", "HCloudVIPConfig"),
    ("BondConfig", "BridgeConfig", "DummyLinkConfig", "LinkConfig", "VLANConfig", "VRFConfig", "WireguardConfig"),
)
# Kinds and the v1alpha1 fields that they conflict with (V1Alpha1ConflictValidate in Talos's machinery).
CONFLICTING_FIELDS = (
    ("ResolverConfig", ("machine", "network", "nameservers")),
    ("ResolverConfig", ("machine", "network", "searchDomains")),
    ("ResolverConfig", ("machine", "network", "disableSearchDomain")),
    ("TimeSyncConfig", ("machine", "time", "servers")),
    ("TimeSyncConfig", ("machine", "time", "disabled")),
    ("TimeSyncConfig", ("machine", "time", "bootTimeout")),
    ("KubeSpanConfig", ("machine", "network", "kubespan")),
)
_VOLUMES = ("UserVolumeConfig", "ExistingVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig", "ExternalVolumeConfig")
_VOLUME_NAME = re.compile(r"[A-Za-z0-9-]{1,34}")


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


def _advice(row: MovedField) -> Advice:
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


def _hint_for(advice: Advice, entry: Entry) -> str:
    """Return the hint for a field's value, or "" if that value is allowed."""
    return advice if isinstance(advice, str) else advice(entry)


def _hint_for_older_contract(kind: str, entry: Entry) -> str:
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


def check_contract_format(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a setting in the wrong format: a field that the contract has moved, or a newer contract's document."""
    if uses_documents(node_patches.topology.versions.contract):
        yield from _declined_documents(node_patches)
        yield from _moved_fields(node_patches)
    yield from _newer_documents(node_patches)


def _moved_fields(node_patches: NodePatches) -> Iterator[Finding]:
    contract = node_patches.topology.versions.contract
    declined = node_patches.topology.versions.without_defaults
    conflicting = {field: advice for field, advice in CONFLICTING.items() if _conflicts(node_patches, field)}
    for table, problem in (
        (REPLACED, "is replaced by a document"),
        (REMOVED, "does not exist"),
        (conflicting, "is not allowed"),
    ):
        for field, advice in table.items():
            for part, entry in _entries_at(node_patches, field):
                is_moved = _SINCE_BY_FIELD[field](contract) and part_of(field) not in declined
                if is_moved and (hint := _hint_for(advice, entry)):
                    message = f"{format_path(field)} {problem} in contract {contract}"
                    yield node_patches.finding(part, entry, message, _with_layer(hint, part))


def _newer_documents(node_patches: NodePatches) -> Iterator[Finding]:
    """Yield the documents that the node's Talos has and the contract lacks. For the others, see unknown-kind."""
    contract = node_patches.topology.versions.contract
    kinds = {kind for kind, since in _SINCE_BY_KIND.items() if since(node_patches.talos) and not since(contract)}
    if node_patches.topology.api_server.encryption == "custom":
        kinds.discard(ENCRYPTION_KIND)
    for part in node_patches.parts:
        kind = part.document.kind
        for entry in part.document.root.keys if kind in kinds else ():
            if hint := _hint_for_older_contract(kind, entry):
                yield node_patches.finding(part, entry, f"{kind} cannot be used with contract {contract}", hint)


def _declined_documents(node_patches: NodePatches) -> Iterator[Finding]:
    """Yield the documents of the parts that stay in v1alpha1 fields. Only links can have both forms."""
    kinds = kept_kinds(node_patches.topology.versions.without_defaults)
    for part in node_patches.of_kind(*kinds.keys() - LINK_KINDS):
        kind = part.document.kind
        message = f"{kind} cannot be used while versions.withoutDefaults has {kinds[kind]}"
        hints = filter(None, (_hint_for_older_contract(kind, entry) for entry in part.document.root.keys))
        yield node_patches.finding(part, None, message, next(hints, "use the v1alpha1 field"))


def fields_replaced_by(kind: str) -> list[tuple[str, ...]]:
    return [move.path for move in _REPLACED if move.kind == kind]


def _conflicts(node_patches: NodePatches, field: tuple[str, ...]) -> bool:
    if not any(_entries_at(node_patches, field)):
        return False
    kinds = {"ResolverConfig"}
    if field != _HOST_DNS:
        kinds = {kind for kind in _GENERATED_KINDS if is_within(field, *conflicting_fields(kind))}
    for document in (part.document for part in node_patches.parts):
        if deletes_document(document) or (field == _HOST_DNS and document.root.get("hostDNS", PATCH)):
            kinds.discard(document.kind)
    return any(node_patches.node.is_controlplane or kind not in CONTROL_PLANE_KINDS for kind in kinds)


def _with_layer(hint: str, part: PatchPart) -> str:
    """Add where to put a document that workers reject, if the patch may also apply to them."""
    is_shared = part.layer.partition("/")[0] in ANY_ROLE_FOLDERS
    is_restricted = any(kind in hint for kind in CONTROL_PLANE_KINDS)
    return f"{hint} (in {part.control_plane_place})" if is_shared and is_restricted else hint


def check_ineffective_deletes(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a patch deletes a v1alpha1 section whose settings the contract keeps in a separate document."""
    contract = final.topology.versions.contract
    if not uses_documents(contract):
        return
    may_delete = [patch for patch in final.patches if PATCH in patch.text or "\\" in patch.text]  # or with escapes
    node_patches = NodePatches(final.topology, final.node, may_delete)
    for part in node_patches.v1alpha1_parts:
        for entry in _deleted(part.document.root):
            moves = [move for move in _REPLACED if is_within(move.path, entry.path)]
            kept = {
                document.title: keys
                for document in final.configuration.documents
                if (keys := _keys_in(document, moves))
            }
            if kept:
                message = f"deleting {format_path(entry.path)} has no effect: contract {contract} keeps it in "
                message += ", ".join(kept)
                paths = ", ".join(format_config_path(title, key) for title in kept for key in kept[title])
                hint = f"delete {paths} with {{$patch: delete}} in a patch for that document kind"
                if owners := sorted({move.stack_key.partition(":")[0] for move in moves if move.stack_key}):
                    hint += f"; for a value from the stack file, change {', '.join(owners)} instead"
                yield node_patches.finding(part, entry, message, hint)


def _keys_in(document: Document, moves: Sequence[MovedField]) -> list[tuple[str, ...]]:
    """Return the keys under which a document has moved fields. The empty key stands for the whole document."""
    keys = [move.key for move in moves if move.kind == document.kind and get(document.values, *move.key)]
    return [()] if () in keys else list(dict.fromkeys(keys))


def _deleted(entry: Entry) -> Iterator[Entry]:
    for child in entry.keys:
        yield from _deleted(child) if child.get(PATCH) is None else (child,)


def _entries_at(node_patches: NodePatches, field: tuple[str, ...]) -> Iterator[tuple[PatchPart, Entry]]:
    for part in node_patches.v1alpha1_parts:
        entry = part.document.root.get(*field)
        if entry is not None and not entry.is_empty and entry.get(PATCH) is None:
            yield part, entry


def check_duplicate_documents(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a named document whose key is set twice in a layer, and before Talos 1.14 a document twice in a file.

    Documents in different layers are merged. A key that was deleted may be set again.
    The imported patches count as a layer of their own, because such a file may apply to only some of the nodes.
    """
    may_repeat = merges_sequentially(
        generator_release(node_patches.topology.versions.contract, str(node_patches.talos))
    )
    files: dict[tuple[str, str], PatchPart] = {}
    layers: dict[tuple[str, bool, str], dict[Path, PatchPart]] = {}
    for part in node_patches.parts:
        document = part.document
        written = [path for path, is_deleted in document.changes if not is_deleted]
        other = None
        if document.name:
            is_imported = is_imported_patch(node_patches.topology, part.patch.source)
            key = (part.layer, is_imported, document.qualified_name)
            deleted = [path for path, is_deleted in document.changes if is_deleted]
            earlier = {path: one for path, one in layers.get(key, {}).items() if not is_within(path, *deleted)}
            other = next((earlier[path] for path in written if path in earlier), None)
            layers[key] = dict.fromkeys(written, part) | earlier
        if written and not may_repeat:
            first = files.setdefault((part.patch.source, document.qualified_name), part)
            other = other if first is part else first
        # One chart file is split into several patches.
        if other is not None and (other.patch is part.patch or other.patch.source != part.patch.source):
            message = f"{document.title} is already defined in this layer, at {other.location}"
            yield node_patches.finding(part, None, message, "merge the two documents")


def check_conflicting_kinds(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject two documents of different kinds that claim the same volume, link or address."""
    for kinds in _CONFLICTING_KINDS:
        first: dict[str, PatchPart] = {}
        for part in node_patches.of_kind(*kinds):
            other = first.setdefault(part.document.name, part)
            if other.document.kind != part.document.kind:
                message = f"{part.title} conflicts with {other.title} at {other.location}"
                yield node_patches.finding(part, None, message, "remove or rename one of them")


def check_conflicting_fields(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a document that is used together with the v1alpha1 field that it replaces."""
    contract = node_patches.topology.versions.contract
    for kind, path in CONFLICTING_FIELDS:
        if uses_documents(contract) and (path in REPLACED or path in CONFLICTING):  # see form-of-contract
            continue
        for part in node_patches.of_kind(kind):
            for other, entry in node_patches.v1alpha1_fields(*path):
                if not entry.is_empty:
                    message = f"{kind} conflicts with {format_path(path)} at {other.location_of(entry)}"
                    finding = node_patches.finding(part, None, message, "set it in only one of them")
                    location = replace(finding.location, document=other.document.qualified_name, path=entry.path)
                    yield replace(finding, location=location)


def check_volume_names(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a volume name that is not a valid partition label: 1 to 34 letters, digits and hyphens."""
    for part in node_patches.of_kind(*_VOLUMES):
        if not _VOLUME_NAME.fullmatch(part.document.name):
            name = part.document.root.get("name")
            shown = part.format_value(name) if name else "(empty)"
            message = f"invalid {part.document.kind} name {shown}"
            yield node_patches.finding(part, name, message, "use 1 to 34 letters, digits and hyphens")
