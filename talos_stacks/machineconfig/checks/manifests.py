"""Inline manifests: texts that Talos hands to Kubernetes when the cluster is up, and nobody reads before."""

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.node_patches import Part, Subject
from talos_stacks.machineconfig.documents import Entry, parse
from talos_stacks.machineconfig.placeholder import holds_placeholder
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.load import ScalarNode

_WANTED = (("apiVersion",), ("kind",), ("metadata", "name"))


def has_manifests_of_objects(subject: Subject) -> Iterator[Finding]:
    """An inline manifest is YAML, and all in it are objects of Kubernetes, with apiVersion, kind and name."""
    for part, name, text in _inline(subject):
        for line, message, cure in _faults(text.text):
            is_block = isinstance(text.node, ScalarNode) and text.node.style in ("|", ">")
            at = replace(text, line=text.line + line) if is_block else text
            yield subject.finding(part, at, f"the manifest {part.shown(name)} {message}", cure, called=name)


def _inline(subject: Subject) -> Iterator[tuple[Part, Entry, Entry]]:
    """Each manifest with its name and its text."""
    said = [
        (part, item, "contents") for part, each in subject.fields("cluster", "inlineManifests") for item in each.given
    ]
    said += [(part, part.document.root, "manifest") for part in subject.of_kind("KubeInlineManifestConfig")]
    for part, entry, key in said:
        name, text = entry.get("name"), entry.get(key)
        if name is not None and text is not None:
            yield part, name, text


@lru_cache(maxsize=512)
def _faults(text: str) -> tuple[tuple[int, str, str], ...]:
    """What is wrong with a manifest: the line in it, the message and the cure."""
    try:
        documents = parse(text)
    except ConfigError as error:
        (problem,) = error.problems
        return ((problem.line or 1, f"is not YAML: {problem.message}", "correct it"),)
    roots = (document.root for document in documents if not _may_be_anything(document.root))
    return tuple(fault for root in roots for each in _objects(root) for fault in _lacks(each))


def _may_be_anything(root: Entry) -> bool:
    """Whether a document is a secret as a whole, or an empty one, which Talos passes over."""
    return (isinstance(root.node, ScalarNode) and holds_placeholder(root.text)) or not (root.text or root.keys)


def _objects(root: Entry) -> tuple[Entry, ...]:
    """The objects of a document: those of a list, or itself."""
    kind, items = root.get("kind"), root.get("items")
    return items.items if kind and kind.text.endswith("List") and items else (root,)


def _lacks(entry: Entry) -> Iterator[tuple[int, str, str]]:
    missing = [".".join(path) for path in _WANTED if (found := entry.get(*path)) is None or not found.text]
    if missing:
        message = f"has something that is no object of Kubernetes: it has no {' and no '.join(missing)}"
        yield entry.line, message, "write it as `kubectl apply` takes it"
