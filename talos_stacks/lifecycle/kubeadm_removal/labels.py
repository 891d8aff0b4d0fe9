"""Carry the labels of a kubeadm Node over to its successor's Node.

A kubelet may not give its own Node a label such as a role. At a reused address, the old Node is also gone before the
new one exists, and the update may be interrupted in between. So a ConfigMap keeps the labels of each successor.
"""

import json
from collections.abc import Collection

from talos_stacks.clients.kubernetes import Client, Node, nodes, unless_not_found
from talos_stacks.clients.kubernetes.config_maps import merge_data, read_data
from talos_stacks.clients.kubernetes.kubeadm import SAVED_LABELS
from talos_stacks.clients.kubernetes.nodes import REGION_LABEL, ZONE_LABEL

COPIED = "talos-stacks.dev/labels-copied"
"""Marks a Node that has got its labels, so that a label which the user removes later stays removed."""
_CSI_NODES = "/apis/storage.k8s.io/v1/csinodes"
_MACHINE_PREFIXES = (
    "kubernetes.io/hostname",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "beta.kubernetes.io/",
    "feature.node.kubernetes.io/",
)
_CLOUD_PREFIXES = ("topology.", "failure-domain.", "node.kubernetes.io/instance-type")
_PLACEMENT = (REGION_LABEL, ZONE_LABEL)
"""A cloud controller or the user sets these. Proxmox VE's CSI driver lists them as its own, but only reads them."""
_DISCOVERED = "nfd.node.kubernetes.io/feature-labels"
"""The annotation in which Node Feature Discovery lists its labels, including those that describe a GPU."""


async def save_labels(api: Client, old: Node, successor: str, configured: Collection[str]) -> None:
    """Store the labels that the successor inherits. Raises KubernetesError.

    ``configured`` are the labels in its machine config. Talos would not overwrite a value that is there first.
    """
    excluded = {*configured, *old.annotations.get(_DISCOVERED, "").split(","), *await _csi_labels(api, old)}
    prefixes = (*_MACHINE_PREFIXES, *_CLOUD_PREFIXES) if old.provider_id else _MACHINE_PREFIXES
    labels = {key: value for key, value in old.labels.items() if key not in excluded and not key.startswith(prefixes)}
    await merge_data(api, SAVED_LABELS, {successor: json.dumps(labels, sort_keys=True)})


async def copy_labels(api: Client, node: Node, successor: str) -> None:
    """Give a successor's Node the saved labels that it lacks, once. Raises KubernetesError."""
    if COPIED in node.annotations:
        return
    if saved := (await read_data(api, SAVED_LABELS)).get(successor):
        missing = {key: value for key, value in json.loads(saved).items() if key not in node.labels}
        await nodes.label(api, node.name, missing, COPIED)


async def _csi_labels(api: Client, old: Node) -> list[str]:
    """Return the labels that CSI drivers have set. A driver cannot register on a Node that has another value."""
    with unless_not_found():
        drivers = (await api.get(f"{_CSI_NODES}/{old.name}"))["spec"].get("drivers") or ()
        return [key for driver in drivers for key in driver.get("topologyKeys") or () if key not in _PLACEMENT]
    return []
