"""Secrets: those of machines come from the stack, and no patch has another one in clear."""

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.node_patches import Part, Subject
from talos_stacks.machineconfig.documents import Entry, parse
from talos_stacks.machineconfig.paths import MAIN, written
from talos_stacks.machineconfig.redaction import IN_BUNDLE
from talos_stacks.machineconfig.secret_detection import in_clear
from talos_stacks.machinery.encryption import ENCRYPTION

_OLDER_KEY = ("cluster", "aescbcEncryptionSecret")
"""API servers read with it what was encrypted before secretbox. No secrets.yaml has both: a patch may ask for it."""


def leaves_machine_secrets_to_the_stack(subject: Subject) -> Iterator[Finding]:
    """No patch sets a machine secret: with one of its own, a machine is not one of the cluster."""
    for path, key in IN_BUNDLE.items():
        for part, entry in (*subject.fields(*path), *_operations(subject, path)):
            if entry.is_empty or (path[1] == "etcd" and not subject.node.is_controlplane):  # its own check says it
                continue
            if path == _OLDER_KEY and part.patch.is_secret:
                continue
            if part.document.kind == ENCRYPTION:  # it lists keys, and a patch may bring more
                continue
            place = written(part.document.place, entry.path) if part.document.kind else written(MAIN, path)
            message = f"{place} is a machine secret, and those come from the secrets of the stack"
            cure = f"leave it out; to bring your own, import a secrets.yaml that has it as {key} (secrets.importFrom)"
            if path == _OLDER_KEY:
                cure = (
                    'leave it out; to go on reading what it has encrypted, ask for it with {{ secret("...") | flow }}'
                )
            yield replace(subject.finding(part, entry, message, cure), value="")


def asks_for_its_secrets(subject: Subject) -> Iterator[Finding]:
    """What is a secret by its key, its name or its form comes from secret("name"), and no file has it in clear text."""
    for part in subject.parts:
        for entry in _in_clear(part.patch.text)[part.index]:
            message = f"{written(part.document.place, entry.path)} has a secret in clear text"
            cure = (
                'ask for it with {{ secret("...") }}, inside a manifest with | flow, in a file whose name ends in .j2:'
                " this one is under version control"
            )
            yield replace(subject.finding(part, entry, message, cure), value="")


@lru_cache(maxsize=8192)
def _in_clear(text: str) -> tuple[tuple[Entry, ...], ...]:
    """Those of each document of a text."""
    return tuple(tuple(in_clear(document)) for document in parse(text))


def _operations(subject: Subject, path: tuple[str, ...]) -> Iterator[tuple[Part, Entry]]:
    """What the operations of JSON patches say of a place or change in it, from the operation's own line on."""
    for part in subject.parts:
        for item in part.document.root.items:
            for pointer in filter(None, (item.get("path"), item.get("from"))):
                parts = tuple(pointer.text.removeprefix("/").split("/"))
                value = item.get("value", *path[len(parts) :])
                if parts[: len(path)] == path:
                    yield part, item
                elif parts == path[: len(parts)] and value is not None and pointer.path[-1] == "path":
                    yield part, value
