"""The ``$patch: delete`` directive. Deleting something that does not exist has no effect."""

from talos_stacks.machineconfig.documents import PatchDocument
from talos_stacks.machinery.yaml.entries import PATCH

DELETE = "delete"


def deletes_document(document: PatchDocument) -> bool:
    """Return whether a patch document deletes the whole document of its kind and name."""
    directive = document.root.get(PATCH) if document.kind else None
    return directive is not None and directive.text == DELETE


def only_deletes(document: PatchDocument) -> bool:
    """Return whether a patch document has deletions and sets nothing."""
    header = [("apiVersion",), ("kind",), ("name",)] if document.kind else []
    values = [entry for entry in document.entries if not (entry.pairs or entry.items or entry.path in header)]
    return deletes_document(document) or (bool(values) and all(entry.path[-1:] == (PATCH,) for entry in values))
