"""Check that only one CNI and one service proxy run in the cluster."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.ingress import is_cni_change_waived
from talos_stacks.machineconfig.pod_network import FLANNEL, KUBE_PROXY, network_parts

_MANUAL = "docs/reference/changes.md#changes-of-the-pod-network"


def check_second_cni(final: FinalConfig) -> Iterator[Finding]:
    """Reject a second CNI unless `cni-change` is waived, and warn about two service proxies."""
    if not final.node.is_controlplane:
        return
    cni, service_proxy = "", ""
    for part in network_parts(final.configuration):
        cni, service_proxy = cni or part.cni, service_proxy or part.service_proxy
        if part.cni not in ("", cni):
            message = f"installs {part.cni} beside {cni}, and pods of different CNIs may not reach each other"
            fix = "set `network.cni: none`" if cni == FLANNEL else "remove one of them"
            finding = final.finding(message, f"{fix} ({_MANUAL})", path=part.path)
            yield replace(finding, is_guess=is_cni_change_waived(final.topology))
        if part.service_proxy not in ("", service_proxy):
            message = f"runs {part.service_proxy} beside {service_proxy}, so both forward the traffic of Services"
            fix = "set `network.kubeProxy: false`" if service_proxy == KUBE_PROXY else "remove one of them"
            yield replace(final.finding(message, f"{fix} ({_MANUAL})", path=part.path), is_guess=True)
