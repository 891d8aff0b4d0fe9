"""Detect the running CNI, and set the ports that it needs open between nodes."""

import contextlib
from collections.abc import Mapping
from ipaddress import ip_network
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.machineconfig.cilium.settings import CONFIG_MAP
from talos_stacks.machineconfig.ingress import add_cilium_ports, default_cni_ports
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
    """Set ``network.cniPorts`` for a known CNI. Without that key, a stack opens Cilium's default ports."""
    agents = {
        str((daemon_set.value.get("metadata") or {}).get("name")): daemon_set
        for daemon_set in existing.all("DaemonSet")
    }
    pools = existing.all("IPPool")
    if agent := agents.get(_CILIUM):
        _convert_cilium(agent, existing, out)
    elif agent := agents.get(_FLANNEL):
        out.stack["network"]["cniPorts"] = {"udp": [8472]}
        out.carry(agent.location(), "", _TARGET)
    elif (agent := agents.get(_CALICO)) and pools:
        out.stack["network"]["cniPorts"] = _calico_ports(pools)
        out.carry(agent.location(), "", f"{_TARGET}, derived from its IPPools")
    elif agent:
        why = "pass its IPPools, which show whether it uses IPIP or VXLAN, or set network.cniPorts yourself"
        out.change(agent.location(), "", why)


def _convert_cilium(agent: Object, existing: SourceCluster, out: ConversionBuilder) -> None:
    cilium, location = existing.cilium, agent.location()
    if cilium is None:
        why = f"pass the ConfigMap {CONFIG_MAP}, which shows its ports, or set network.cniPorts yourself"
        out.change(location, "", why)
        return
    defaults = default_cni_ports("none")
    ports = add_cilium_ports(defaults, cilium)
    if (ports.tcp, ports.udp) == (defaults.tcp, defaults.udp):
        out.carry(location, "", "its ports are open by default, without network.cniPorts")
    else:
        out.stack["network"]["cniPorts"] = {"tcp": list(ports.tcp), "udp": list(ports.udp)}
        out.carry(location, "", f"{_TARGET}, for {join_names(cilium.node_ports)}")
    if cilium.has_ipsec:
        out.change(location, "", "its IPsec needs ESP, which `firewall` and the stack's security groups block")
    if cilium.has_native_routing:
        out.change(location, "", "its native routing needs platform.routesPods on OpenStack")
    pod_subnets = []
    for text in existing.configuration.pod_subnet.split(","):
        with contextlib.suppress(ValueError):  # The conversion of the networks reports it.
            pod_subnets.append(ip_network(text.strip(), strict=False))
    if pools := cilium.pools_outside(pod_subnets):
        why = (
            f"its pods have addresses from {join_names(pools)}, which is not within podSubnet; if you use `firewall`,"
            " add that network to firewall.kubernetesApi and firewall.kubelet"
        )
        out.change(location, "", why)


def _calico_ports(pools: list[Object]) -> dict[str, Any]:
    """Return Calico's ports. BGP and Typha are needed with any encapsulation."""

    def is_enabled(mode: str) -> bool:
        return any((pool.value.get("spec") or {}).get(mode, "Never") != "Never" for pool in pools)

    udp = {"udp": [4789]} if is_enabled("vxlanMode") else {}
    return {"tcp": [179, 5473], **udp, **({"ipip": True} if is_enabled("ipipMode") else {})}
