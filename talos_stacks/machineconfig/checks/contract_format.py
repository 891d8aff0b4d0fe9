"""Fields of the main document and documents that say the same: a contract has one of the two, and never both."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, written
from talos_stacks.machineconfig.checks.components import COMPONENTS
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.checks.node_patches import Part, Subject
from talos_stacks.machineconfig.deletes import PATCH
from talos_stacks.machineconfig.documents import Entry
from talos_stacks.machineconfig.templates.context import DOCUMENTS
from talos_stacks.machinery.checks.conflicts import rivals
from talos_stacks.machinery.fields import MOVES, Move, field_of
from talos_stacks.machinery.values import get

MOVED = tuple(move for move in MOVES if any(move.field[: len(place)] == place for place in rivals(move.kind)))
"""Fields that may not be there beside the document."""
BY_HAND: dict[tuple[str, ...], str] = {
    ("machine", "install", "disk"): "provisioning.diskSelector in an UnattendedInstallConfig",
    ("machine", "network", "interfaces"): "a LinkConfig, a BondConfig or a VLANConfig",
    ("machine", "network", "searchDomains"): "searchDomains.domains in a ResolverConfig",
    ("machine", "network", "nameservers"): "nameservers in a ResolverConfig",
    ("machine", "kubelet", "credentialProviderConfig"): "configuration in a KubeCredentialProviderConfig",
    ("cluster", "apiServer", "admissionControl"): "a KubeAdmissionControlConfig",
    ("cluster", "apiServer", "authorizationConfig"): "a KubeAuthorizerConfig",
}
"""What to write for fields that no one place in a document replaces."""
_INSTEAD = {**{move.field: f"{written(move.key)} in a {move.kind}" for move in MOVED}, **BY_HAND}
_KINDS = frozenset(move.kind for move in MOVED)
_GONE = {
    ("machine", "kubelet", "extraMounts"): "leave it out: kubelet sees all that is in /var/mnt",
    **{("cluster", section, "extraVolumes"): "leave it out: nothing can be mounted there" for section in COMPONENTS},
}
"""Fields that nothing replaces, and what to do."""
_WHOLE = {
    "KubeAdmissionControlConfig": ("cluster", "apiServer", "admissionControl"),
    "KubeAuthorizerConfig": ("cluster", "apiServer", "authorizationConfig"),
    "KubeInlineManifestConfig": ("cluster", "inlineManifests"),
    "KubeExternalManifestConfig": ("cluster", "extraManifests"),
    "TimeSyncConfig": ("machine", "time"),
    **dict.fromkeys(("LinkConfig", "BondConfig", "VLANConfig", "DHCPv4Config"), ("machine", "network", "interfaces")),
    **dict.fromkeys(("RegistryAuthConfig", "RegistryTLSConfig"), ("machine", "registries", "config")),
    "RegistryMirrorConfig": ("machine", "registries", "mirrors"),
}
"""Kinds whose documents as a whole replace a field, or one of its entries."""
_REPLACED = (
    *MOVES,
    *(Move(kind, (), field) for kind, field in _WHOLE.items()),
    *(Move("ResolverConfig", (key,), ("machine", "network", key)) for key in ("nameservers", "searchDomains")),
)


def has_the_form_of_the_contract(subject: Subject) -> Iterator[Finding]:
    """What fields say up to contract v1.13, documents say from v1.14 on: the other form is refused."""
    contract = subject.topology.versions.contract
    # Where the machine does not know documents either, the check of their kinds says it.
    for part in subject.parts if contract < DOCUMENTS <= subject.topology.talos_of(subject.node).contract else ():
        kind = part.document.kind
        for entry in part.document.root.keys if kind in _KINDS else ():
            if field := field_of(kind, entry.path):
                message = f"{kind} says what fields say under contract {contract}"
                yield subject.finding(part, entry, message, f"write {written(field)}")
    for field, wanted in _INSTEAD.items() if contract >= DOCUMENTS else ():
        for part, given in _said(subject, field):
            message = f"{written(field)} is said by a document under contract {contract}"
            yield subject.finding(part, given, message, f"write {wanted}")
    for field, cure in _GONE.items() if contract >= DOCUMENTS else ():
        for part, given in _said(subject, field):
            yield subject.finding(part, given, f"there is no {written(field)} under contract {contract}", cure)


def deletes_nothing_that_documents_keep(final: Final) -> Iterator[Finding]:
    """From contract v1.14 on, a section that a patch deletes does not live on in a document."""
    contract = final.topology.versions.contract
    subject = Subject(final.topology, final.node, final.patches)
    for part in subject.main if contract >= DOCUMENTS else ():
        for entry in _deleted(part.document.root):
            moves = [move for move in _REPLACED if move.field[: len(entry.path)] == entry.path]
            titles = [
                document.title
                for document in final.configuration.documents
                if any(move.kind == document.kind and get(document.values, *move.key) for move in moves)
            ]
            if titles:
                message = f"{written(entry.path)} is not deleted: contract {contract} has it in {', '.join(titles)}"
                yield subject.finding(part, entry, message, "delete it there, with a patch of that kind")


def _deleted(entry: Entry) -> Iterator[Entry]:
    for each in entry.keys:
        yield from _deleted(each) if each.get(PATCH) is None else (each,)


def _said(subject: Subject, field: tuple[str, ...]) -> Iterator[tuple[Part, Entry]]:
    """What fragments of the main document say of a field."""
    for part in subject.main:
        given = part.document.root.get(*field)
        if given is not None and not given.is_empty and given.get(PATCH) is None:
            yield part, given
