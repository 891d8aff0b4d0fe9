"""Keys, kinds and types: what the release of Talos that a node runs knows."""

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache

from talos_stacks.findings import Finding, Path, nearest, written
from talos_stacks.machineconfig.checks.collisions import FIELDS
from talos_stacks.machineconfig.checks.contract_format import BY_HAND
from talos_stacks.machineconfig.checks.node_patches import Part, Subject
from talos_stacks.machineconfig.checks.typed import struct_of, typed, without_deletions, without_marks
from talos_stacks.machineconfig.deletes import DELETE, PATCH
from talos_stacks.machineconfig.documents import parse
from talos_stacks.machineconfig.placeholder import holds_placeholder
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.decode import Reading, decode
from talos_stacks.machinery.fields import field_of
from talos_stacks.machinery.problems import Problem
from talos_stacks.machinery.structure import DOCUMENTS, ListOf, MapOf, Release, Scalar, Struct, Type

_ENDING = "Config"
_LINK_KINDS = ("BridgeConfig", "DummyLinkConfig", "WireguardConfig", "DHCPv4Config", "DHCPv6Config")
_VIP_KINDS = ("Layer2VIPConfig", "HCloudVIPConfig")
_BESIDE: dict[str, tuple[str, ...]] = {
    **dict.fromkeys((*_LINK_KINDS, *_VIP_KINDS), ("machine", "network", "interfaces")),
    "StaticHostConfig": ("machine", "network", "extraHostEntries"),
    "EnvironmentConfig": ("machine", "env"),
    "RegistryMirrorConfig": ("machine", "registries", "mirrors"),
    **dict.fromkeys(("RegistryAuthConfig", "RegistryTLSConfig"), ("machine", "registries", "config")),
}
"""The field for what a document says, where both may be there."""


def has_documents_that_talos_knows(subject: Subject) -> Iterator[Finding]:
    """A document's kind is one that the node's release of Talos knows, with the apiVersion v1alpha1."""
    release = release_of(str(subject.topology.talos_of(subject.node)))
    for part in subject.parts:
        kind, version = part.document.root.get("kind"), part.document.root.get("apiVersion")
        if kind is None or version is None:
            continue
        struct = DOCUMENTS.get(kind.text)
        if struct is None:
            near = _near_kind(kind.text)
            cure = f"write {near}" if near else "see Talos's reference of the kinds"
            yield subject.finding(part, kind, f"Talos knows no document of kind {part.shown(kind)}", cure)
        elif version.text != "v1alpha1":
            message = f"Talos knows {part.title} in no version {part.shown(version)}"
            yield subject.finding(part, version, message, "write apiVersion: v1alpha1")
        elif release < struct.since and kind.text != "HostnameConfig":  # its own check says more
            known = f"{struct.since[0]}.{struct.since[1]}"
            message = (
                f"{kind.text} is known since Talos {known}; the node runs {subject.topology.talos_of(subject.node)}"
            )
            instead = f"write {' or '.join(fields)}" if (fields := _fields(part)) else "leave it out"
            yield subject.finding(part, kind, message, f"{instead}, or run Talos v{known}.0 or newer")


def _fields(part: Part) -> tuple[str, ...]:
    """The fields that say what a document does: those of its keys, or all that its kind has replaced."""
    kind = part.document.kind
    said = [field_of(kind, tuple(map(str, key.path))) for key in part.document.root.keys]
    replaced = [field for field, words in BY_HAND.items() if kind in words]
    replaced += [field for each, field in FIELDS if each == kind]
    replaced += [_BESIDE[kind]] if kind in _BESIDE else []
    return tuple(dict.fromkeys(written(field) for field in (*filter(None, said),) or replaced))


def has_keys_that_talos_knows(subject: Subject) -> Iterator[Finding]:
    """Every key is one that the node's release of Talos knows."""
    for part, problem, is_unknown in _unread(subject):
        if is_unknown:
            cure = _below(part, problem.path) or _near(struct_of(part.document), problem.path)
            yield _finding(subject, part, problem, cure or "leave it out")


def deletes_or_merges(subject: Subject) -> Iterator[Finding]:
    """`$patch` says delete: Talos knows no other word, and takes anything else for a value."""
    for part in subject.parts:
        for entry in part.document.root.walk() if PATCH in part.patch.text else ():
            if entry.path[-1:] == (PATCH,) and entry.text != DELETE:
                message = f"{PATCH}: {part.shown(entry) or 'a map or a list'} is not a word that Talos knows"
                yield subject.finding(part, entry, message, "write $patch: delete to delete, or nothing to merge")


def has_values_of_the_right_type(subject: Subject) -> Iterator[Finding]:
    """Every value is of a type that Talos can read for its key."""
    for part, problem, is_unknown in _unread(subject):
        if not is_unknown and not _on_a_secret(part, problem):
            found = _finding(subject, part, problem, "correct the value")
            yield replace(found, message=f"{found.message}, not {found.value}") if found.value else found


def _finding(subject: Subject, part: Part, problem: Problem, cure: str) -> Finding:
    entry = next((each for each in part.document.root.walk() if each.path == problem.path), None)
    found = subject.finding(part, entry, problem.message, cure)
    return replace(found, place=replace(found.place, line=part.patch.line(problem.line), path=problem.path))


def _on_a_secret(part: Part, problem: Problem) -> bool:
    """Whether a value stands for a secret, which is a text of which nobody knows yet whether it has the right form."""
    for entry, kind, _ in typed(part.document):
        if entry.path == problem.path:
            return holds_placeholder(entry.text) and isinstance(kind, Scalar)
    return False


def _unread(subject: Subject) -> Iterator[tuple[Part, Problem, bool]]:
    """What the node's release cannot read, and whether it is a key that it does not know."""
    release = release_of(str(subject.topology.talos_of(subject.node)))
    for part in subject.parts:
        yield from ((part, *each) for each in _read(part.patch.text, part.index, release))


@lru_cache(maxsize=8192)
def _read(text: str, index: int, release: Release) -> tuple[tuple[Problem, bool], ...]:
    """What a release cannot read in one document of a text; keys set twice are another check's."""
    document = parse(text)[index]
    struct = struct_of(document)
    if struct is None:
        return ()
    kept, whole = without_deletions(document.root.node), without_marks(document.root.node)
    reading = named = Reading(release)
    if kept is not None:
        decode(struct, kept, (), reading)
    if kept is not whole:  # what is deleted has keys too
        named = Reading(release)
        decode(struct, whole, (), named)
    unknown = (each for each in named.unknown if each.path != ("apiVersion",))  # without a kind it is another check's
    return (*((problem, False) for problem in reading.wrong), *((problem, True) for problem in unknown))


def _near_kind(name: str) -> str:
    """The kind that a name is nearest to. Most kinds end alike, and what they end with makes no neighbours."""
    kinds = {kind.removesuffix(_ENDING).lower(): kind for kind in DOCUMENTS}
    return kinds.get(nearest(name.removesuffix(_ENDING).lower(), kinds, cutoff=0.7), "")


def _below(part: Part, path: Path) -> str:
    """Where a key belongs that is at the top of a fragment, and is one of machine or cluster."""
    top = struct_of(part.document) if part.document.is_main and len(path) == 1 else None
    places = [root.name for root in (top.fields if top else ()) if path[0] in _keys(root.type)]
    return f"put it below {' or '.join(f'{place}:' for place in places)}" if places else ""


def _near(kind: Type | None, path: Path) -> str:
    """What to write instead of a misspelt key: the nearest of those that could be in its place."""
    *above, name = path
    for part in above:
        if isinstance(kind, Struct):
            kind = next((field.type for field in kind.fields if field.name == part), None)
        elif isinstance(kind, ListOf | MapOf):
            kind = kind.item
    near = nearest(str(name), [key for key in _keys(kind) if key != name])
    return f"write {near}" if near else ""


def _keys(kind: Type | None) -> list[str]:
    return [field.name for field in kind.fields] if isinstance(kind, Struct) else []
