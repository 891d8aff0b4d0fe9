"""Check that the nodes have what kube-proxy needs."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.releases.talos_features import has_ipvs_modules
from talos_stacks.machinery.values import get

IPVS_MODULES = ("ip_vs", "ip_vs_rr", "ip_vs_wrr", "ip_vs_lc", "ip_vs_sh", "ip_vs_mh", "xt_ipvs")
"""Source: the release notes of Talos v1.15.0."""


def check_ipvs_modules(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject a node with Talos 1.15 or later that does not load `ip_vs`, if kube-proxy runs in IPVS mode."""
    control_plane = next(filter(_runs_ipvs_proxy, finals), None)
    if control_plane is None:
        return
    modules = ", ".join(f"{{name: {name}}}" for name in IPVS_MODULES)
    finding = control_plane.finding(
        f"kube-proxy's IPVS mode needs kernel modules, which Talos {has_ipvs_modules.contract} and later do not load",
        f"put `{{machine: {{kernel: {{modules: [{modules}]}}}}}}` into patches/all/80-ipvs.yaml",
        path=("cluster", "proxy", "mode"),
    )
    for final in finals:
        loaded = [name for _, _, name in final.all_at("machine", "kernel", "modules", "*", "name")]
        if has_ipvs_modules(final.talos) and "ip_vs" not in loaded:
            yield replace(finding, location=replace(finding.location, nodes=(final.node.name,)))


def _runs_ipvs_proxy(final: FinalConfig) -> bool:
    proxy = final.find("cluster", "proxy") or {}
    modes = (proxy.get("mode"), get(proxy, "extraArgs", "proxy-mode"))
    return final.node.is_controlplane and not proxy.get("disabled") and "ipvs" in modes
