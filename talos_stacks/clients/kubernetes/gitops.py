"""Who says of an object that it is its own: another inventory, Argo CD or Flux. Such an object was handed over."""

from talos_stacks.clients.kubernetes import inventory
from talos_stacks.clients.kubernetes.objects import Object

_ANNOTATIONS = {"argocd.argoproj.io/tracking-id": "Argo CD"}
_LABELS = {"kustomize.toolkit.fluxcd.io/name": "Flux", "helm.toolkit.fluxcd.io/name": "Flux"}
"""What each writes into the objects that it applies, also where it changes nothing else."""


def keeper(found: Object) -> str:
    """Return who keeps an object, empty where nobody says so."""
    if (other := inventory.owner(found)) not in ("", inventory.NAME):
        return f"the inventory {other}"
    metadata = found["metadata"]
    for marks, given in ((_ANNOTATIONS, metadata.get("annotations")), (_LABELS, metadata.get("labels"))):
        for mark, name in marks.items():
            if mark in (given or {}):
                return name
    return ""
