"""Patches that several tests apply, as the documents of a new cluster's contract."""

from tests.documents import document


def node_label(name: str, value: str) -> str:
    """Return a patch that takes effect immediately."""
    return document("KubeNodeConfig", labels={name: value})


def inline_manifest(name: str, manifest: str) -> str:
    return document("KubeInlineManifestConfig", name=name, manifest=manifest)


def token_issuer(url: str) -> str:
    """Return a patch that keeps service account tokens valid when the endpoint changes from ``url``."""
    return document("KubeServiceAccountConfig", issuer={"issuerURL": url})
