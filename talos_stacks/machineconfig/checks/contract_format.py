"""Check that patches use v1alpha1 fields or their replacement documents, whichever the version contract requires."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, format_path
from talos_stacks.machineconfig.checks.components import COMPONENTS
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.deletes import PATCH
from talos_stacks.machineconfig.documents import Entry
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.checks.conflicts import conflicting_fields
from talos_stacks.machinery.fields import FIELD_MAPPINGS, FieldMapping, v1alpha1_field_of
from talos_stacks.machinery.values import get
from talos_stacks.talos_features import uses_documents

MOVED = tuple(
    move
    for move in FIELD_MAPPINGS
    if any(move.field[: len(prefix)] == prefix for prefix in conflicting_fields(move.kind))
)
"""Fields that conflict with their replacement document."""
REPLACEMENT_ADVICE: dict[tuple[str, ...], str] = {
    ("machine", "install", "disk"): "provisioning.diskSelector in an UnattendedInstallConfig",
    ("machine", "network", "interfaces"): "a LinkConfig, a BondConfig or a VLANConfig",
    ("machine", "network", "searchDomains"): "searchDomains.domains in a ResolverConfig",
    ("machine", "network", "nameservers"): "nameservers in a ResolverConfig",
    ("machine", "kubelet", "credentialProviderConfig"): "configuration in a KubeCredentialProviderConfig",
    ("cluster", "apiServer", "admissionControl"): "a KubeAdmissionControlConfig",
    ("cluster", "apiServer", "authorizationConfig"): "a KubeAuthorizerConfig",
}
"""Advice for fields that have no one-to-one replacement in a document."""
_REPLACEMENTS = {**{move.field: f"{format_path(move.key)} in a {move.kind}" for move in MOVED}, **REPLACEMENT_ADVICE}
_KINDS = frozenset(move.kind for move in MOVED)
_REMOVED_FIELDS = {
    ("machine", "kubelet", "extraMounts"): "remove it: the kubelet already sees everything under /var/mnt",
    **{("cluster", section, "extraVolumes"): "remove it: extra volumes are not supported" for section in COMPONENTS},
}
"""Fields without a replacement, and the hint for each."""
_WHOLE_DOCUMENTS = {
    "KubeAdmissionControlConfig": ("cluster", "apiServer", "admissionControl"),
    "KubeAuthorizerConfig": ("cluster", "apiServer", "authorizationConfig"),
    "KubeInlineManifestConfig": ("cluster", "inlineManifests"),
    "KubeExternalManifestConfig": ("cluster", "extraManifests"),
    "TimeSyncConfig": ("machine", "time"),
    **dict.fromkeys(("LinkConfig", "BondConfig", "VLANConfig", "DHCPv4Config"), ("machine", "network", "interfaces")),
    **dict.fromkeys(("RegistryAuthConfig", "RegistryTLSConfig"), ("machine", "registries", "config")),
    "RegistryMirrorConfig": ("machine", "registries", "mirrors"),
}
"""Kinds where a whole document replaces a field, or one entry of a field."""
_REPLACED = (
    *FIELD_MAPPINGS,
    *(FieldMapping(kind, (), field) for kind, field in _WHOLE_DOCUMENTS.items()),
    *(FieldMapping("ResolverConfig", (key,), ("machine", "network", key)) for key in ("nameservers", "searchDomains")),
)


def check_contract_format(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a setting in the wrong format for the contract: v1alpha1 fields up to v1.13, documents from v1.14."""
    contract = node_patches.topology.versions.contract
    # If the node's Talos release does not know these documents either, unknown-kind reports them.
    for part in (
        node_patches.parts
        if not uses_documents(contract) and uses_documents(node_patches.topology.talos_of(node_patches.node))
        else ()
    ):
        kind = part.document.kind
        for entry in part.document.root.keys if kind in _KINDS else ():
            if field := v1alpha1_field_of(kind, entry.path):
                message = f"{kind} cannot be used with contract {contract}"
                yield node_patches.finding(part, entry, message, f"use {format_path(field)}")
    for field, replacement in _REPLACEMENTS.items() if uses_documents(contract) else ():
        for part, entry in _entries_at(node_patches, field):
            message = f"{format_path(field)} is replaced by a document in contract {contract}"
            yield node_patches.finding(part, entry, message, f"use {replacement}")
    for field, hint in _REMOVED_FIELDS.items() if uses_documents(contract) else ():
        for part, entry in _entries_at(node_patches, field):
            yield node_patches.finding(part, entry, f"{format_path(field)} does not exist in contract {contract}", hint)


def check_ineffective_deletes(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a patch deletes a v1alpha1 section whose settings are in a separate document from contract v1.14."""
    contract = final.topology.versions.contract
    if not uses_documents(contract):
        return
    node_patches = NodePatches(final.topology, final.node, final.patches)
    for part in node_patches.v1alpha1_parts:
        for entry in _deleted(part.document.root):
            moves = [move for move in _REPLACED if move.field[: len(entry.path)] == entry.path]
            titles = [
                document.title
                for document in final.configuration.documents
                if any(move.kind == document.kind and get(document.values, *move.key) for move in moves)
            ]
            if titles:
                message = f"deleting {format_path(entry.path)} has no effect: contract {contract} keeps it in "
                message += ", ".join(titles)
                yield node_patches.finding(part, entry, message, "delete it with a patch for that document kind")


def _deleted(entry: Entry) -> Iterator[Entry]:
    for child in entry.keys:
        yield from _deleted(child) if child.get(PATCH) is None else (child,)


def _entries_at(node_patches: NodePatches, field: tuple[str, ...]) -> Iterator[tuple[PatchPart, Entry]]:
    """Yield the values that v1alpha1 patches set for a field."""
    for part in node_patches.v1alpha1_parts:
        entry = part.document.root.get(*field)
        if entry is not None and not entry.is_empty and entry.get(PATCH) is None:
            yield part, entry
