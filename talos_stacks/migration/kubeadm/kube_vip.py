"""Find kube-vip, which holds the API's address or those of Services, as a static pod or as a DaemonSet."""

from dataclasses import dataclass
from ipaddress import IPv4Address

from talos_stacks.clients.kubernetes.addons import KubeVipSettings, read_kube_vip
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented

LINK_HINT = "remove the variable, so that kube-vip uses the link of each node's default route"


@dataclass(frozen=True)
class KubeVip(KubeVipSettings):
    """One installation."""

    source: Object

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
        return not self.is_routed

    @property
    def is_needed_on_talos(self) -> bool:
        """Whether it is a DaemonSet, or has to become one."""
        if not self.is_static or self.serves_services:
            return True
        return bool(self.api_address) and not self.suits_talos_vip


def find_kube_vip(existing: SourceCluster) -> list[KubeVip]:
    """Return the installations. The static pods of several nodes count as one if they hold the same addresses."""
    found: dict[tuple[object, ...], KubeVip] = {}
    for index, item in enumerate((*existing.other_pods, *existing.all("DaemonSet"))):
        pod = get(item.value, "spec", "template") or item.value
        for settings in read_kube_vip(get(pod, "spec") or {}):
            instance = KubeVip(settings.variables, item)
            owner = None if instance.is_static else index
            found.setdefault((owner, instance.api_address, instance.serves_services), instance)
    return list(found.values())


def convert_kube_vip(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Let Talos take over the API's address from static pods. A DaemonSet keeps it."""
    for instance in find_kube_vip(existing):
        _convert_api_address(instance, out)
        if not instance.is_needed_on_talos:
            continue
        note = "kube-vip adds addresses to the nodes' links. The kubelet and etcd must not use them."
        out.stack["network"]["exactAddresses"] = Commented(True, (note,))
        for variable, link in instance.required_links.items():
            why = f"kube-vip exits on a Talos node that has no link with the name in {variable}; {LINK_HINT}"
            out.change(instance.source.location(), link, why)


def _convert_api_address(instance: KubeVip, out: ConversionBuilder) -> None:
    location, address = instance.source.location(), instance.api_address
    if not address:
        return
    if not instance.is_static:
        out.carry(location, address, "kube-vip also runs on the Talos nodes and keeps it, so leave out network.vip")
    elif instance.is_needed_on_talos:
        reason = "Talos can hold only an IPv4 address, with ARP, so kube-vip"
        if instance.serves_services:
            reason = "kube-vip also announces Services, so it"
        out.change(location, address, f"{reason} must become a DaemonSet, which keeps it; leave out network.vip")
    else:
        note = "kube-vip's address. Talos takes it over when the last kubeadm control plane node is removed."
        out.stack["network"]["vip"] = Commented(address, (note,))
        out.carry(location, address, "network.vip in the stack file")
