"""An old cluster is described by the stack file, and by the ClusterConfiguration that it was made with."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.kubeadm.description import Description
from talos_stacks.simulator.kubeadm.reading import description, given
from talos_stacks.simulator.stackfile import StackFile
from talos_stacks.simulator.tools import ETCD

CLUSTER: dict[str, Any] = {
    "network": {"vip": "10.5.0.5", "podSubnets": ["10.1.0.0/16"], "dnsDomain": "corp.example"},
    "kubeadm": {"nodes": [{"name": "old-1", "address": "10.5.0.11", "role": "controlplane"}]},
    "nodes": [{"name": "new-1", "address": "10.5.0.31", "role": "controlplane"}],
}


def described(configuration: dict[str, Any], **changes: Any) -> Description:
    return description(StackFile("mine", Path("Pulumi.mine.yaml"), CLUSTER | changes), "v1.35.4", configuration)


def cluster_configuration(found: Description) -> dict[str, Any]:
    _, cluster = found.documents(found.parts[0], "abcdef.0123456789abcdef").split("\n---\n")
    read: dict[str, Any] = json.loads(cluster)
    return read


def test_the_stack_file_is_enough() -> None:
    found = cluster_configuration(described({}))
    assert found["controlPlaneEndpoint"] == "10.5.0.5:6443"
    assert found["networking"] == {
        "podSubnet": "10.1.0.0/16",
        "serviceSubnet": "10.96.0.0/12",
        "dnsDomain": "corp.example",
    }
    assert found["apiServer"]["certSANs"] == ["localhost", "127.0.0.1"]


def test_a_configuration_that_is_given_counts_as_it_stands_but_for_the_version() -> None:
    own = {"kubernetesVersion": "v1.33.1", "networking": {"dnsDomain": "cluster.local"}, "clusterName": "old"}
    found = cluster_configuration(described(own))
    assert (found["kubernetesVersion"], found["clusterName"]) == ("v1.35.4", "old")
    assert found["networking"] == {
        "podSubnet": "10.1.0.0/16",
        "serviceSubnet": "10.96.0.0/12",
        "dnsDomain": "cluster.local",
    }
    assert "apiServer" not in found, "its API servers are not known as localhost"


@pytest.mark.parametrize(
    ("kubernetes", "local", "expected"),
    [
        ("v1.34.3", {}, {}),
        ("v1.33.4", {"dataDir": "/data"}, {"dataDir": "/data", "imageTag": f"{ETCD.version}-0"}),
        ("v1.33.4", {"imageTag": "3.5.27-0"}, {"imageTag": "3.5.27-0"}),
    ],
)
def test_manifest_names_the_etcd_that_the_lab_runs(kubernetes, local, expected):
    found = replace(described({"etcd": {"local": local}}), kubernetes=kubernetes)
    assert cluster_configuration(found)["etcd"] == {"local": expected}


def test_a_cluster_needs_a_control_plane() -> None:
    worker = {"nodes": [{"name": "old-1", "address": "10.5.0.11", "role": "worker"}]}
    with pytest.raises(
        LabError, match=r"Pulumi.mine.yaml: kubeadm.nodes: a cluster has a machine with the role control"
    ):
        described({}, kubeadm=worker)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("kind: InitConfiguration", "needs one document of the kind ClusterConfiguration, not 0"),
        ("kind: ClusterConfiguration\netcd: {external: {endpoints: [a]}}", "etcd.external: Talos joins an etcd only"),
        ("a: [", "while parsing a flow"),
    ],
)
def test_a_file_that_is_no_configuration_of_such_a_cluster_is_refused(
    text: str, why: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "kubeadm.yaml").write_text(text)
    monkeypatch.setenv("LAB_KUBEADM", str(tmp_path / "kubeadm.yaml"))
    with pytest.raises(LabError, match=why):
        given()
