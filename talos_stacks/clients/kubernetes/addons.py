"""Recognize the add-ons that run on a node, and read their settings."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.releases.versions import ImageRef

PodSpec = Mapping[str, Any]

NOT_USABLE = "docs/how-to/troubleshooting.md#a-new-cluster-runs-no-pods"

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
    def of(cls, objects: Iterable[Mapping[str, Any]]) -> NodeAddons:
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


_NAMES = ("kube-vip", "kube-vip-iptables")
_TRUE = ("true", "t", "1")
_ROUTED_MODES = ("bgp_enable", "vip_routingtable", "vip_wireguard")
_ON_EVERY_NODE = ("", "auto", "lo")
"""The values of a link variable that kube-vip accepts on any machine."""


@dataclass(frozen=True)
class KubeVipSettings:
    """The environment variables of a kube-vip container (pkg/kubevip/config_envvar.go)."""

    variables: Mapping[str, str]

    @property
    def api_address(self) -> str:
        """The address or DNS name that kube-vip holds for the Kubernetes API. Empty if it holds none."""
        if not self._is_enabled("cp_enable"):
            return ""
        return self.variables.get("address") or self.variables.get("vip_address", "")

    @property
    def serves_services(self) -> bool:
        """Whether kube-vip holds the addresses of LoadBalancer Services."""
        return self._is_enabled("svc_enable")

    @property
    def is_routed(self) -> bool:
        """Whether clients reach the addresses by a route, and not by ARP."""
        return any(map(self._is_enabled, _ROUTED_MODES))

    @property
    def required_links(self) -> dict[str, str]:
        """The links without which kube-vip exits, by the variable that names each."""
        if self._is_enabled("vip_wireguard"):  # kube-vip creates its link
            return {}
        links = {name: self.variables.get(name, "") for name in ("vip_interface", "vip_servicesinterface")}
        return {name: link for name, link in links.items() if link not in _ON_EVERY_NODE}

    def _is_enabled(self, variable: str) -> bool:
        return self.variables.get(variable, "").lower() in _TRUE


def read_kube_vip(pod_spec: Mapping[str, Any]) -> Iterator[KubeVipSettings]:
    for container in pod_spec.get("containers") or ():
        image = ImageRef.parse(str(container.get("image", ""))).repository.rpartition("/")[2]
        if image in _NAMES or container.get("name") in _NAMES:
            entries = container.get("env") or ()
            yield KubeVipSettings({entry.get("name"): str(entry.get("value") or "") for entry in entries})
