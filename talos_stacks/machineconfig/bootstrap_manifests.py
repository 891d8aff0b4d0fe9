"""The objects of the charts and folders in ``manifests.bootstrapOnly``, which are in no machine config."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machineconfig.kubernetes_secrets import secret_objects
from talos_stacks.machineconfig.model import Patch, redact_finding
from talos_stacks.machineconfig.placeholder import has_placeholder, resolve_patch_secrets

SECRETS_SUFFIX = ".secrets"
"""Ends the name of the manifest that has the Secrets of another one."""
ObjectsByManifest = dict[str, list[dict[str, Any]]]


def bootstrap_objects(patches: Iterable[Patch], values: Mapping[str, str]) -> ObjectsByManifest:
    """Return the objects by manifest name. Secrets that are not in ``values`` stay placeholders.

    Raises FindingsError if a value breaks the YAML around it.
    """
    manifests: ObjectsByManifest = {}
    for patch in patches:
        for name, objects in _read(patch, values):
            manifests.setdefault(name, []).extend(objects)
    return manifests


def identity_of(item: Mapping[str, Any]) -> dict[str, Any]:
    """Return an object without anything but the fields that name it."""
    metadata = {key: item["metadata"][key] for key in ("name", "namespace") if item["metadata"].get(key)}
    return {"apiVersion": item.get("apiVersion"), "kind": item.get("kind"), "metadata": metadata}


def check_identities(manifest: Patch) -> Iterator[Finding]:
    """Reject an object that only a secret names, because the state lists these objects to keep them from pruning."""
    if not manifest.secrets:
        return
    from talos_stacks.clients.talos.manifests import parse_objects  # imports the slow Talos client

    documents = manifest.text.split("\n---")
    is_opaque = any(has_placeholder(text) and parse_objects(text) == [] for text in documents)
    named = [item for item in parse_objects(manifest.text) or () if isinstance(item.get("metadata"), dict)]
    if is_opaque or any(has_placeholder(str(identity_of(item))) for item in named):
        message = "is in manifests.bootstrapOnly, but has a secret as a document, or in an object's kind or name"
        yield Finding(Location(manifest.file), message, "use secrets only for the values inside an object")


def _read(patch: Patch, values: Mapping[str, str]) -> Iterator[tuple[str, list[Any]]]:
    from talos_stacks.clients.talos.manifests import declared, parse_objects  # imports the slow Talos client

    for name, text in declared(patch.text).manifests.items():
        if name.endswith(SECRETS_SUFFIX):
            yield name.removesuffix(SECRETS_SUFFIX), list(secret_objects([patch], values).values())
            continue
        objects = parse_objects(text) or []
        if values and patch.secrets:
            filled = parse_objects(declared(resolve_patch_secrets(patch, values).text).manifests[name])
            if filled is None or len(filled) != len(objects):
                message = "is no valid manifest with the real value of a secret"
                raise FindingsError([redact_finding(Finding(Location(patch.file), "", ""), message, [patch])])
            objects = filled
        yield name, objects
