"""Read kube-vip's settings from a pod spec."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.releases.versions import ImageRef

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
    """Yield the settings of each kube-vip container."""
    for container in pod_spec.get("containers") or ():
        image = ImageRef.parse(str(container.get("image", ""))).repository.rpartition("/")[2]
        if image in _NAMES or container.get("name") in _NAMES:
            entries = container.get("env") or ()
            yield KubeVipSettings({entry.get("name"): str(entry.get("value") or "") for entry in entries})
