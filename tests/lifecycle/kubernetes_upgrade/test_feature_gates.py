"""Removed feature gates, which block a Kubernetes upgrade because the new version would not start."""

import pytest

from talos_stacks.clients.talos.machine_config import arguments
from talos_stacks.machinery.component_arguments import removed_in
from talos_stacks.machinery.releases.versions import Contract


@pytest.mark.parametrize(
    ("gate", "minor"),
    [
        ("SeccompDefault", 29),
        ("ExperimentalHostUserNamespaceDefaulting", 30),
        ("WatchBookmark", 33),
        ("AllowServiceLBStatusOnNonLB", 35),
        ("UserNamespacesPodSecurityStandards", 35),
        ("MemoryManager", 36),
        ("SidecarContainers", 37),
    ],
)
def test_gate_is_rejected_from_the_version_that_removes_it(gate: str, minor: int) -> None:
    assert removed_in("kubelet", "feature gate", gate, Contract(1, minor - 1)) is None
    assert removed_in("kubelet", "feature gate", gate, Contract(1, 37)) == Contract(1, minor)


@pytest.mark.parametrize("gate", ["UserNamespacesHostNetworkSupport", "DeclarativeValidationTakeover"])
def test_gate_that_still_exists_is_accepted(gate: str) -> None:
    assert removed_in("kube-apiserver", "feature gate", gate, Contract(1, 37)) is None


def test_gates_of_a_kubelet_document_are_checked() -> None:
    (argument,) = arguments("kind: KubeletConfig\nconfig: {featureGates: {MemoryManager: true}}\n")
    assert (argument.component, argument.name, argument.path) == (
        "kubelet",
        "MemoryManager",
        "KubeletConfig:config.featureGates.MemoryManager",
    )
