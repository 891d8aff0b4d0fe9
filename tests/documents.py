"""Write a patch in the form of a typed document."""

from typing import Any

import yaml

from talos_stacks.clients.talos.machine_config import display_name, named_objects


def document(kind: str, **values: Any) -> str:
    """Return the text of one document. Its values begin on the third line."""
    return yaml.safe_dump({"apiVersion": "v1alpha1", "kind": kind, **values}, sort_keys=False)


def objects_of(text):
    """Return ``Kind namespace/name`` for each object of an inline manifest."""
    return [display_name(item) for item in named_objects(text)]
