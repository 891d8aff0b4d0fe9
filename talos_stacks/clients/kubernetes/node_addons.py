"""Recognize the pods without which a Node runs no workload: those of the CNI and of the cloud controller manager."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

PodSpec = Mapping[str, Any]

NOT_USABLE = "docs/reference/errors.md#a-new-cluster-runs-no-pods"

_CHAINED_PLUGINS = ("multus", "istio", "linkerd", "whereabouts", "kuma", "consul", "sriov")
"""These write to the CNI's directory too, but they need a primary CNI."""
_CLOUD_CONTROLLERS = ("cloud-controller", "cloud-provider-vsphere")
_NOT_READY = "node.kubernetes.io/not-ready"


@dataclass(frozen=True)
class NodeAddons:
    """What a cluster's manifests install."""

    has_cni: bool
    has_cloud_controller: bool
    """There is a cloud controller manager, and it can run with these manifests alone."""

    @classmethod
    def of(cls, objects: Iterable[Mapping[str, Any]]) -> "NodeAddons":
        """Classify the objects of Talos's bootstrap manifests, which include its own Flannel."""
        has_cni = False
        controllers: list[PodSpec] = []
        for item in objects:
            if is_calico_installation(item):
                has_cni = True
            if item.get("kind") not in ("DaemonSet", "Deployment"):
                continue
            pod = item["spec"]["template"]["spec"]
            if is_cni(pod):
                has_cni = True
            if is_cloud_controller(pod):
                controllers.append(pod)
        if not has_cni:
            controllers = [pod for pod in controllers if _runs_without_cni(pod)]
        return cls(has_cni, bool(controllers))


def is_cni(pod: PodSpec) -> bool:
    """Return whether a pod installs the primary CNI config of its node."""
    if _has_image(pod, _CHAINED_PLUGINS):
        return False
    for volume in pod.get("volumes") or ():
        if (volume.get("hostPath") or {}).get("path", "").startswith("/etc/cni"):
            return True
    return False


def is_cloud_controller(pod: PodSpec) -> bool:
    """Return whether a pod is a cloud controller manager."""
    return _has_image(pod, _CLOUD_CONTROLLERS)


def is_calico_installation(item: Mapping[str, Any]) -> bool:
    """Calico's operator creates the DaemonSet from this object."""
    return item.get("kind") == "Installation" and str(item.get("apiVersion")).startswith("operator.tigera.io/")


def _runs_without_cni(pod: PodSpec) -> bool:
    """Without a CNI, Nodes are not ready, pods get no address, and the Service `kubernetes` may lead nowhere."""
    tolerated = [item.get("key") for item in pod.get("tolerations") or ()]
    variables = [item["name"] for item in pod["containers"][0].get("env") or ()]
    is_scheduled = _NOT_READY in tolerated or None in tolerated
    return bool(pod.get("hostNetwork")) and is_scheduled and "KUBERNETES_SERVICE_HOST" in variables


def _has_image(pod: PodSpec, names: Iterable[str]) -> bool:
    images = " ".join(container.get("image", "") for container in pod["containers"])
    return any(name in images for name in names)
