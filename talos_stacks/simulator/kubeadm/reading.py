"""Read the specification of the kubeadm cluster from the stack file and an optional ClusterConfiguration."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.description import ClusterSpec, NodeSpec
from talos_stacks.simulator.stackfile import StackFile, strings_in
from talos_stacks.topology.node_ranges import mapping

KUBEADM_VARIABLE = "LAB_KUBEADM"
"""The environment variable that names a file with the kubeadm cluster's ClusterConfiguration."""


def read_cluster_configuration() -> dict[str, Any]:
    """Return the ClusterConfiguration in the file LAB_KUBEADM, or {} if unset. Raises LabError for an invalid file."""
    name = os.environ.get(KUBEADM_VARIABLE)
    if not name:
        return {}
    try:
        documents = [*yaml.safe_load_all(Path(name).read_text())]
    except (OSError, yaml.YAMLError) as error:
        raise LabError(f"{KUBEADM_VARIABLE}={name}: {error}") from error
    configurations = [
        document
        for document in documents
        if isinstance(document, dict) and document.get("kind") == "ClusterConfiguration"
    ]
    if len(configurations) != 1:
        raise LabError(
            f"{KUBEADM_VARIABLE}={name}: expected exactly one ClusterConfiguration"
            f" document, found {len(configurations)}"
        )
    if (configurations[0].get("etcd") or {}).get("external"):
        raise LabError(
            f"{KUBEADM_VARIABLE}={name}: etcd.external: not supported; Talos can only"
            " join etcd on the control plane nodes"
        )
    return configurations[0]


def runs_older_etcd(configuration: Mapping[str, Any]) -> bool:
    """Return whether a ClusterConfiguration names an etcd 3.5 image. Otherwise the lab's default etcd runs."""
    local = (configuration.get("etcd") or {}).get("local") or {}
    return str(local.get("imageTag", "")).removeprefix("v").startswith("3.5.")


def lacks_encryption_keys(stack: StackFile, configuration: Mapping[str, Any]) -> bool:
    """Return whether the real cluster encrypts data at rest, which needs a waiver, while the lab's does not."""
    waivers = mapping(stack.cluster.get("kubeadm")).get("waivers")
    flags = mapping(configuration.get("apiServer")).get("extraArgs")
    return "encryption-keys" in strings_in(waivers) and "encryption-provider-config" not in str(flags)


def read_cluster_spec(stack: StackFile, kubernetes: str, configuration: Mapping[str, Any]) -> ClusterSpec:
    """Return the stack's kubeadm cluster at this Kubernetes version. Raises LabError if it has no control plane."""
    nodes = tuple(
        NodeSpec(str(entry["name"]), str(entry["address"]), str(entry.get("role", ""))) for entry in stack.kubeadm
    )
    network = stack.cluster.get("network") or {}
    spec = ClusterSpec(
        nodes,
        f"{stack.endpoint_host}:{stack.endpoint_port}",
        kubernetes,
        network.get("podSubnets") or (),
        network.get("serviceSubnets") or (),
        str(network.get("dnsDomain") or ""),
        configuration,
    )
    if not spec.control_planes:
        raise LabError(f"{stack.path.name}: kubeadm.nodes: at least one node must have the role controlplane")
    return spec
