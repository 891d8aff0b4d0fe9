"""Find kube-vip, which holds the API's address or those of Services, as a static pod or as a DaemonSet."""

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address

from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented
from talos_stacks.releases.versions import ImageRef

_NAMES = ("kube-vip", "kube-vip-iptables")
_TRUE = ("true", "t", "1")


@dataclass(frozen=True)
class KubeVip:
    """One installation. ``api_address`` is empty if it does not hold the API's address."""

    source: Object
    api_address: str
    serves_services: bool
    uses_bgp: bool

    @property
    def is_static(self) -> bool:
        """Whether it disappears with the kubeadm machines. A DaemonSet also runs on the Talos nodes."""
        return self.source.kind == "Pod"

    @property
    def suits_talos_vip(self) -> bool:
        """Whether Talos can hold the API's address in the same way, with ARP."""
        try:
            IPv4Address(self.api_address)
        except ValueError:
            return False
        return not self.uses_bgp


def find_kube_vip(existing: SourceCluster) -> list[KubeVip]:
    """Return the installations. The static pods of several nodes count as one if their settings agree."""
    found: dict[tuple[object, ...], KubeVip] = {}
    for item in (*existing.other_pods, *existing.all("DaemonSet")):
        for instance in _read(item):
            found.setdefault((item.kind, instance.api_address, instance.serves_services), instance)
    return list(found.values())


def _read(item: Object) -> Iterator[KubeVip]:
    pod = get(item.value, "spec", "template") or item.value
    for container in get(pod, "spec", "containers") or ():
        image = ImageRef.parse(str(container.get("image", ""))).repository.rpartition("/")[2]
        if image not in _NAMES and container.get("name") not in _NAMES:
            continue
        variables = {entry.get("name"): str(entry.get("value", "")) for entry in container.get("env") or ()}
        enabled = {name for name, value in variables.items() if value.lower() in _TRUE}
        address = variables.get("address") or variables.get("vip_address", "")
        yield KubeVip(item, address if "cp_enable" in enabled else "", "svc_enable" in enabled, "bgp_enable" in enabled)


def convert_kube_vip(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Let Talos take over the API's address from static pods. A DaemonSet keeps it."""
    for instance in find_kube_vip(existing):
        location, address = instance.source.location(), instance.api_address
        if address and not instance.is_static:
            out.carry(location, address, "kube-vip also runs on the Talos nodes and keeps it, so leave out network.vip")
        elif address and instance.serves_services:
            why = (
                "kube-vip also announces Services, so it must become a DaemonSet, which keeps it; leave out network.vip"
            )
            out.change(location, address, why)
        elif instance.suits_talos_vip:
            note = "kube-vip's address. Talos takes it over when the last kubeadm control plane node is removed."
            out.stack["network"]["vip"] = Commented(address, (note,))
            out.carry(location, address, "network.vip in the stack file")
