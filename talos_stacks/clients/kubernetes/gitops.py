"""Detect objects that were handed over to Argo CD, Flux or another inventory."""

from talos_stacks.clients.kubernetes import inventory, managers
from talos_stacks.clients.kubernetes.objects import Object

_ANNOTATIONS = {"argocd.argoproj.io/tracking-id": "Argo CD"}
_LABELS = {"kustomize.toolkit.fluxcd.io/name": "Flux", "helm.toolkit.fluxcd.io/name": "Flux"}
"""Each tool sets these on every object that it applies, even if it changes nothing else."""
_MANAGERS = {"argocd-controller": "Argo CD", "helm-controller": "Flux", "kustomize-controller": "Flux", "helm": "Helm"}
"""The field managers of the tools that deploy whole releases, and so also remove objects."""


def deploying_tool(live: Object, desired: Object) -> str:
    """Return the tool that claims an object or has written to it, or an empty string. A manual edit is no such tool.

    A claim does not count if ``desired`` has it too, as a manifest does that was copied from another cluster.
    """
    owner = external_owner(live)
    if owner and owner != external_owner(desired):
        return owner
    return next((_MANAGERS[name] for name in managers.other_managers(live) if name in _MANAGERS), "")


def external_owner(live: Object) -> str:
    """Return the name of the tool or inventory that claims an object, or an empty string."""
    if (other := inventory.owner(live)) not in ("", inventory.NAME, inventory.SECRETS):
        return f"the inventory {other}"
    metadata = live["metadata"]
    for markers, present in ((_ANNOTATIONS, metadata.get("annotations")), (_LABELS, metadata.get("labels"))):
        for marker, name in markers.items():
            if marker in (present or {}):
                return name
    return ""
