"""An import names the file and the key of a value that is missing or has the wrong type."""

import io
import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.migration.kubeadm.clusters import configuration
from tests.migration.talos.clusters import EXAMPLES, OlderCluster, configurations

Capture = pytest.CaptureFixture[str]
CONFIG = configurations(EXAMPLES["addresses_and_a_vip"])["cp-1"]


def error_of(capsys: Capture, *arguments: object) -> str:
    assert main([*map(str, arguments), "--stack", "old"]) == 1
    return capsys.readouterr().err


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        ({"clusterName": ""}, "cluster.clusterName is missing or empty"),
        ({"controlPlane": None}, "cluster.controlPlane.endpoint is missing or invalid"),
        ({"network": {"podSubnets": ["pods"]}}, "cluster.network.podSubnets: pods is not a subnet"),
    ],
)
def test_invalid_v1alpha1_field(cluster: dict[str, Any], expected: str, tmp_path: Path, capsys: Capture) -> None:
    first, *others = yaml.safe_load_all(configurations(OlderCluster())["cp-1"])
    first["cluster"] |= cluster
    (tmp_path / "cp-1.yaml").write_text(yaml.safe_dump_all([first, *others]))
    assert f"cp-1.yaml: {expected}; " in error_of(capsys, "import", "talosctl", tmp_path)


@pytest.mark.parametrize(
    ("kind", "values", "expected"),
    [
        ("KubeClusterConfig", {"clusterName": ""}, "KubeClusterConfig:clusterName is missing or empty"),
        ("KubeClusterConfig", {"endpoint": None}, "KubeClusterConfig:endpoint is missing or invalid"),
        ("KubeletConfig", {"image": "example.net/kubelet:latest"}, "KubeletConfig:image "),
    ],
)
def test_invalid_key_of_a_document(
    kind: str, values: dict[str, Any], expected: str, tmp_path: Path, capsys: Capture
) -> None:
    documents = [one | values if one.get("kind") == kind else one for one in yaml.safe_load_all(CONFIG)]
    (tmp_path / "cp-1.yaml").write_text(yaml.safe_dump_all(documents))
    assert f"cp-1.yaml: {expected}" in error_of(capsys, "import", "talosctl", tmp_path)


@pytest.mark.parametrize(
    ("kind", "attributes", "expected"),
    [
        ("talos_machine_configuration_apply", {"node": "10.1.0.12"}, "machine_configuration is missing"),
        ("proxmox_virtual_environment_vm", {"name": "cp-1", "node_name": "pve", "vm_id": None}, "vm_id is missing"),
        ("proxmox_virtual_environment_vm", {"name": "cp-1", "cpu": 4}, "cpu is not a list"),
        ("openstack_compute_instance_v2", {"name": "cp-1", "network": ["lan"]}, "network[0] is not a map"),
        ("scaleway_instance_server", {"name": "cp-1"}, "id is missing"),
    ],
)
def test_invalid_state(kind: str, attributes: dict[str, Any], expected: str, tmp_path: Path, capsys: Capture) -> None:
    pairs = [("talos_machine_configuration_apply", {"machine_configuration": CONFIG}), (kind, attributes)]
    resources = [{"type": name, "name": "this", "instances": [{"attributes": values}]} for name, values in pairs]
    (tmp_path / "state.json").write_text(json.dumps({"resources": resources}))
    error = error_of(capsys, "import", "tofu", tmp_path / "state.json", "--adopt")
    assert f"state.json: {kind}.this: {expected}; " in error


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("{kind: Node, metadata: {uid: a}}", "metadata.name: is missing"),
        ("{kind: NodeList, items: [{metadata: {name: a}, spec: {taints: [{}]}}]}", "spec.taints[0].key: is missing"),
        ("{kind: Pod, spec: {containers: [{env: hush}]}}", "spec.containers[0].env: is not a list"),
        ("{kind: Deployment, spec: {replicas: null}}", "spec.replicas: is not a number"),
        ("{kind: Secret, data: hush}", "data: is not a map"),
        ("{kind: JoinConfiguration, nodeRegistration: {kubeletExtraArgs: [a]}}", "Args[0]: is not a map"),
    ],
)
def test_invalid_kubernetes_object(text: str, expected: str, tmp_path: Path, capsys: Capture) -> None:
    (tmp_path / "kubeadm.yaml").write_text(configuration())
    (tmp_path / "object.yaml").write_text(text)
    error = error_of(capsys, "kubeadm", "transcribe", tmp_path)
    assert "object.yaml: " in error and f"{expected}; correct it in the " in error and "hush" not in error


@pytest.mark.parametrize("errors", ["strict", "surrogateescape"])
@pytest.mark.parametrize("command", ["kubeadm transcribe", "import tofu", "import pulumi"])
def test_binary_standard_input(command: str, errors: str, capsys: Capture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO("{}".encode("utf-16")), "utf-8", errors))
    assert "standard input is not UTF-8 text" in error_of(capsys, *command.split(), "-")
