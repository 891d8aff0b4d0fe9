"""Write a patch in the form of a typed document."""

from typing import Any

import yaml


def document(kind: str, **values: Any) -> str:
    """Return the text of one document. Its values begin on the third line."""
    return yaml.safe_dump({"apiVersion": "v1alpha1", "kind": kind, **values}, sort_keys=False)
