"""Patches that several tests apply, as the documents of a new cluster's contract."""

from tests.documents import document


def node_label(name: str, value: str) -> str:
    """Return a patch that takes effect immediately."""
    return document("KubeNodeConfig", labels={name: value})
