"""Detect the running CNI, and set the ports that it needs open between nodes."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster

LISTS: Mapping[str, Mapping[str, str]] = {
    "/apis/apps/v1/daemonsets": {},
    "/apis/crd.projectcalico.org/v1/ippools": {},
}
"""The API lists that identify the CNI in a running cluster: query parameters by path."""
_CILIUM, _FLANNEL, _CALICO = "cilium", "kube-flannel-ds", "calico-node"
_TARGET = "network.cniPorts in the stack file"


def convert_cni(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Set ``network.cniPorts`` for a known CNI. Without that key, a stack opens Cilium's ports."""
    agents = {
        str((daemon_set.value.get("metadata") or {}).get("name")): daemon_set
        for daemon_set in existing.all("DaemonSet")
    }
    pools = existing.all("IPPool")
    if agent := agents.get(_CILIUM):
        out.carry(agent.location(), "", "its ports are open by default, without network.cniPorts")
    elif agent := agents.get(_FLANNEL):
        out.stack["network"]["cniPorts"] = {"udp": [8472]}
        out.carry(agent.location(), "", _TARGET)
    elif (agent := agents.get(_CALICO)) and pools:
        out.stack["network"]["cniPorts"] = _calico_ports(pools)
        out.carry(agent.location(), "", f"{_TARGET}, derived from its IPPools")
    elif agent:
        why = "pass its IPPools, which show whether it uses IPIP or VXLAN, or set network.cniPorts yourself"
        out.change(agent.location(), "", why)


def _calico_ports(pools: list[Object]) -> dict[str, Any]:
    """Return Calico's ports. BGP and Typha are needed with any encapsulation."""

    def is_enabled(mode: str) -> bool:
        return any((pool.value.get("spec") or {}).get(mode, "Never") != "Never" for pool in pools)

    udp = {"udp": [4789]} if is_enabled("vxlanMode") else {}
    return {"tcp": [179, 5473], **udp, **({"ipip": True} if is_enabled("ipipMode") else {})}
