"""No false positives: recorded patches that the real provider and Talos accept produce no findings."""

from collections.abc import Iterator
from typing import Any

import pytest

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.checks import final_findings, patch_findings
from talos_stacks.topology import Topology, load
from tests.machinery.golden import CASES

ADDRESSES = {
    "interfaces-bond": "10.1.0.11",
    "kubelet-valid-subnets": "10.0.0.11",
    "etcd-advertised-subnets": "10.0.0.11",
    "subnets-replace": "10.0.0.11",
}
"""The node address that each case's patches refer to. All other cases use 192.168.1.121."""
VALID = [case for case in CASES if case.get("talosctl_validate") == "ok"]
REJECTED_BY_TALOSCTL = [case for case in CASES if case.get("talosctl_validate") not in ("ok", None)]
REJECTED_BY_PROVIDER = [case for case in CASES if "error" in case and "endpoint" not in case["name"]]
"""Cases with an invalid endpoint are excluded, because the topology rejects those."""

EXTENSIONS = {"nut-client": "siderolabs/nut-client", "nvidia": "siderolabs/nvidia-open-gpu-kernel-modules-lts"}
"""The extensions that the cases' kernel modules and services need."""

HAZARDS: dict[str, tuple[str, str]] = {
    "kubelet-extra-mounts-append": ("list-doubles", "Talos mounts the directory twice, one mount over the other"),
    "patch-replace-list-item": ("patch-word", "Talos writes `$patch: replace` into the audit policy"),
    "node-taints-labels": ("worker-taint", "Kubernetes rejects a worker's own taints, and its labels with them"),
}
"""Cases that Talos accepts but that do not do what they appear to: the one check that must report each, and why."""


def topology(case: dict[str, Any]) -> Topology:
    """Build a stack for a case: one control plane node, plus the case's node if that is a worker."""
    args, name = case["args"], "cp-01"
    minor = ".".join(args["talosVersion"].removeprefix("v").split(".")[:2])
    endpoint = args["clusterEndpoint"] + ("" if args["clusterEndpoint"].count(":") > 1 else ":443")
    if case["name"] == "subnets-replace":  # its pod subnet contains its endpoint
        endpoint = "https://k8s.example.net:6443"
    address = ADDRESSES.get(case["name"], "192.168.1.121")
    network = address.rpartition(".")[0]
    vip = "192.168.1.120" if any("vip" in text.lower() for text in case["patches"]) else None
    nodes = [{"name": name, "role": "controlplane", "address": address, "installDisk": "/dev/disk/by-id/x"}]
    if args["machineType"] == "worker":
        nodes = [{**nodes[0], "name": "cp-02", "address": f"{network}.122"}, {**nodes[0], "role": "worker"}]
    # One case has a Kubernetes version that is too new on purpose, which the topology would reject.
    kubernetes = "v1.33.0" if case["name"] == "error-kubernetes-version-too-new" else args["kubernetesVersion"]
    return load(
        {
            **_settings_from_patches(case),
            "name": args["clusterName"],
            "versions": {"talos": f"v{minor}.0", "kubernetes": kubernetes, "contract": f"v{minor}"},
            "secrets": {"generate": True},
            "endpoint": endpoint,
            "network": {
                "nodes": f"{network}.0/24",
                "vip": vip,
                "interface": "eth0",
                **_network_from_patches(case),
            },
            "images": {
                "default": {"extensions": [name for word, name in EXTENSIONS.items() if word in str(case["patches"])]}
            },
            "platform": {"kind": "bare-metal"},
            "nodes": nodes,
        }
    )


def _settings_from_patches(case: dict[str, Any]) -> dict[str, Any]:
    """Return the stack settings that agree with the case's patches."""
    cluster = _cluster(case)
    return {"allowSchedulingOnControlPlanes": cluster.get("allowSchedulingOnControlPlanes") or False}


def _network_from_patches(case: dict[str, Any]) -> dict[str, Any]:
    cluster = _cluster(case)
    network = {key: value for key, value in cluster.get("network", {}).items() if key != "cni" and value}
    cni = cluster.get("network", {}).get("cni", {}).get("name", "flannel")
    kube_proxy = not cluster.get("proxy", {}).get("disabled", False)
    discovery = cluster.get("discovery", {}).get("enabled", True)
    return {**network, "cni": cni, "kubeProxy": kube_proxy, "discovery": discovery}


def _cluster(case: dict[str, Any]) -> dict[str, Any]:
    main: dict[str, Any] = next((document for document in case.get("documents", ()) if "kind" not in document), {})
    cluster: dict[str, Any] = main.get("cluster", {})
    return cluster


def check_ids(case: dict[str, Any]) -> set[str]:
    stack = topology(case)
    patches = [Patch("all/60-certificates.yaml", f"machine: {{certSANs: [{stack.nodes[-1].address}]}}\n")]
    patches += [Patch("all/40-subnets.yaml", text) for text in _subnets(stack)]
    patches += [Patch(f"all/{70 + index}-x.yaml", text) for index, text in enumerate(case["patches"])]
    patches.append(Patch("node/cp-01/15-install.yaml", "machine: {install: {disk: /dev/disk/by-id/x}}\n"))
    rendered = {"cp-01": tuple(patches)}
    findings = list(patch_findings(stack, rendered))
    checks = {finding.check for finding in (*findings, *final_findings(stack, rendered, findings))}
    return checks - {"release-defect"}  # about the patch release that `topology` picks, not about the case


def _subnets(stack: Topology) -> Iterator[str]:
    """Yield patches that keep the kubelet and etcd off a floating address, as the built-in patches do."""
    if floating := stack.network.vip or stack.unexplained_endpoint:
        subnets = f'["{stack.network.nodes[0]}", "!{floating}/32"]'
        yield f"machine: {{kubelet: {{nodeIP: {{validSubnets: {subnets}}}}}}}\n"
        if stack.node("cp-01").is_controlplane:
            yield f"cluster: {{etcd: {{advertisedSubnets: {subnets}}}}}\n"


@pytest.mark.parametrize("case", VALID, ids=lambda case: case["name"])
def test_valid_case_has_only_its_expected_finding(case: dict[str, Any]) -> None:
    assert check_ids(case) == ({HAZARDS[case["name"]][0]} if case["name"] in HAZARDS else set())


@pytest.mark.parametrize("case", REJECTED_BY_TALOSCTL, ids=lambda case: case["name"])
def test_case_rejected_by_talosctl_has_a_finding(case: dict[str, Any]) -> None:
    assert check_ids(case)


@pytest.mark.parametrize("case", REJECTED_BY_PROVIDER, ids=lambda case: case["name"])
def test_case_rejected_by_the_provider_has_a_finding(case: dict[str, Any]) -> None:
    assert check_ids(case)
