"""Where the description of an old cluster comes from: the stack file, and a ClusterConfiguration if there is one."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.description import Description, Part
from talos_stacks.simulator.stackfile import StackFile

GIVEN = "LAB_KUBEADM"
"""The variable that names a file with the ClusterConfiguration of the old cluster."""


def given() -> dict[str, Any]:
    """Return the ClusterConfiguration that LAB_KUBEADM names, empty without it; raises LabError for what is none."""
    name = os.environ.get(GIVEN)
    if not name:
        return {}
    try:
        documents = [*yaml.safe_load_all(Path(name).read_text())]
    except (OSError, yaml.YAMLError) as error:
        raise LabError(f"{GIVEN}={name}: {error}") from error
    found = [each for each in documents if isinstance(each, dict) and each.get("kind") == "ClusterConfiguration"]
    if len(found) != 1:
        raise LabError(
            f"{GIVEN}={name}: the file needs one document of the kind ClusterConfiguration, not {len(found)}"
        )
    if (found[0].get("etcd") or {}).get("external"):
        raise LabError(f"{GIVEN}={name}: etcd.external: Talos joins an etcd only that runs on the control planes")
    return found[0]


def runs_older_etcd(configuration: Mapping[str, Any]) -> bool:
    """Tell whether a ClusterConfiguration names an image of etcd 3.5; otherwise it is the one of the lab."""
    local = (configuration.get("etcd") or {}).get("local") or {}
    return str(local.get("imageTag", "")).startswith("3.5.")


def description(stack: StackFile, kubernetes: str, configuration: Mapping[str, Any]) -> Description:
    """Return the old cluster of a stack, with this version of Kubernetes; raises LabError for one without etcd."""
    parts = tuple(Part(str(each["name"]), str(each["address"]), str(each.get("role", ""))) for each in stack.kubeadm)
    network = stack.cluster.get("network") or {}
    found = Description(
        parts,
        f"{stack.endpoint_host}:{stack.endpoint_port}",
        kubernetes,
        network.get("podSubnets") or (),
        network.get("serviceSubnets") or (),
        str(network.get("dnsDomain") or ""),
        configuration,
    )
    if not found.control_planes:
        raise LabError(f"{stack.path.name}: kubeadm.nodes: a cluster has a machine with the role controlplane")
    return found
