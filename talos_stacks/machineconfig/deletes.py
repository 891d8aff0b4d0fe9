"""`$patch: delete`, the word of Talos's patches for what is to go. Of something that is not there it does nothing."""

from talos_stacks.machineconfig.documents import Document
from talos_stacks.machinery.yaml.entries import PATCH

DELETE = "delete"


def deletes_whole(document: Document) -> bool:
    """Whether a document asks for the whole document of its kind and name to go."""
    directive = document.root.get(PATCH)
    return bool(document.kind) and directive is not None and directive.text == DELETE
