"""The CNI that runs: what the nodes have to let in from each other for it."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import Existing

LISTS: Mapping[str, Mapping[str, str]] = {
    "/apis/apps/v1/daemonsets": {},
    "/apis/crd.projectcalico.org/v1/ippools": {},
}
"""What tells it in a living cluster, beside kubeadm's own: queries by path."""
_CILIUM, _FLANNEL, _CALICO = "cilium", "kube-flannel-ds", "calico-node"
_PLACE = "network.cniPorts of the stack file"


def cni(existing: Existing, out: Transcript) -> None:
    """Write the ports of one that is known; without them a stack lets in what Cilium sends."""
    agents = {str((each.value.get("metadata") or {}).get("name")): each for each in existing.all("DaemonSet")}
    pools = existing.all("IPPool")
    if agent := agents.get(_CILIUM):
        out.carry(agent.place(), "", "its ports are open where the stack file has no network.cniPorts")
    elif agent := agents.get(_FLANNEL):
        out.stack["network"]["cniPorts"] = {"udp": [8472]}
        out.carry(agent.place(), "", _PLACE)
    elif (agent := agents.get(_CALICO)) and pools:
        out.stack["network"]["cniPorts"] = _of_calico(pools)
        out.carry(agent.place(), "", f"{_PLACE}, by its pools of addresses")
    elif agent:
        why = "hand in its IPPools, which say whether pods talk in IPIP or VXLAN, or write network.cniPorts yourself"
        out.change(agent.place(), "", why)


def _of_calico(pools: list[Object]) -> dict[str, Any]:
    """BGP and Typha run whatever the pools use."""

    def some(mode: str) -> bool:
        return any((pool.value.get("spec") or {}).get(mode, "Never") != "Never" for pool in pools)

    udp = {"udp": [4789]} if some("vxlanMode") else {}
    return {"tcp": [179, 5473], **udp, **({"ipip": True} if some("ipipMode") else {})}
