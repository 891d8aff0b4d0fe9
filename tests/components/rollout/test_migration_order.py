"""The resources and dependencies that the program registers for a kubeadm migration."""

from pathlib import Path
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.state import SIGNATURE_KEY, urn_name, urn_type
from tests.components.mocked import Request, registered, requests
from tests.topology.stacks import valid

pytestmark = pytest.mark.slow

Requests = dict[tuple[str, str], Request]


@pytest.fixture
def stack(tmp_path: Path) -> Any:
    """The topology of a kubeadm migration."""
    file = tmp_path / "secrets.yaml"
    file.write_text(write_secrets_yaml(generate_secrets("v1.13")))
    return valid("kubeadm", lambda raw: raw.update(secrets={"importFrom": str(file)}))


def waits_for(resources: Requests, kind: str, name: str) -> set[str]:
    """Return the direct dependencies of a resource: ``+name`` for a node's apply, ``-name`` for a node's removal."""
    signs = {"ConfigurationApply": "+", "Departure": "-"}
    kinds = {urn: urn_type(urn).rpartition(":")[2] for urn in resources[kind, name].dependencies}
    return {f"{signs[kind]}{urn_name(urn)}" for urn, kind in kinds.items() if kind in signs}


def test_each_node_joins_before_the_node_it_replaces_is_removed(stack: Any) -> None:
    resources = requests(stack, preview=True)
    assert waits_for(resources, "ConfigurationApply", "cp-1") == set()
    assert waits_for(resources, "Departure", "master-1") == {"+cp-1"}
    assert waits_for(resources, "ConfigurationApply", "cp-2") == {"-master-1"}
    assert waits_for(resources, "Departure", "master-2") == {"+cp-2"}
    assert waits_for(resources, "ConfigurationApply", "cp-3") == {"-master-1", "-master-2", "+worker-1"}
    assert not [kind for kind, _ in resources if kind == "Bootstrap"]


def test_node_with_a_reused_address_waits_for_the_removal(stack: Any) -> None:
    resources = requests(stack, preview=True)
    assert waits_for(resources, "Departure", "node-1.example.net") == {"-master-1", "-master-2"}
    for kind in ("Release", "ConfigurationApply"):
        assert "-node-1.example.net" in waits_for(resources, kind, "worker-1")
    assert resources["Departure", "node-1.example.net"].hooks.before_create, "the removal can be the first step"


def test_removal_counts_the_control_planes_present_at_that_time(stack: Any) -> None:
    removal = registered(stack)["Departure", "master-2"]
    assert [(node["node"], node.get("kubeadm", False)) for node in removal["controlPlanes"]] == [
        ("master-3", True),
        ("cp-1", False),
        ("cp-2", False),
    ]


def test_workers_migrate_in_batches(stack: Any) -> None:
    stack["rollout"] = {"workersAtOnce": 2}
    for number in (2, 3, 4):
        stack["kubeadm"]["nodes"].append(
            {"name": f"node-{number}", "role": "worker", "address": f"192.168.1.2{number}"}
        )
        disk = {"serial": f"W{number}"}
        new = {"name": f"worker-{number}", "role": "worker", "address": f"192.168.1.13{number}", "installDisk": disk}
        stack["nodes"].append({**new, "replaces": f"node-{number}"})
    resources = requests(stack, preview=True)
    control_planes = {"-master-1", "-master-2"}
    assert waits_for(resources, "ConfigurationApply", "worker-2") == control_planes
    assert waits_for(resources, "ConfigurationApply", "worker-3") == {*control_planes, "+worker-1"}
    assert waits_for(resources, "ConfigurationApply", "worker-4") == {*control_planes, "+worker-1", "-node-2"}
    assert waits_for(resources, "Departure", "node-2") == {"+worker-1", "+worker-2"}, "only the joins overlap"

    stack["zones"] = {zone: {} for zone in "abc"}
    for node in stack["nodes"]:
        node["zone"] = {"cp-2": "b", "cp-3": "c", "worker-2": "b"}.get(node["name"], "a")
    resources = requests(stack, preview=True)
    assert waits_for(resources, "ConfigurationApply", "worker-2") == {*control_planes, "+worker-1"}
    assert "-node-2" in waits_for(resources, "ConfigurationApply", "worker-3")


def test_kubeadm_cas_are_provider_secrets_only_during_a_migration(stack: Any) -> None:
    resources = requests(stack, preview=True)
    machines = MessageToDict(resources["talos-lifecycle", "machines"].object)
    for key in ("etcdCa", "etcdCaKey", "kubernetesCa", "kubernetesCaKey"):
        assert machines[key][SIGNATURE_KEY] == "1b47061264138c4ac30d75fd1eb44270", key
    del stack["kubeadm"]
    for node in stack["nodes"]:
        del node["replaces"]
    assert "etcdCa" not in requests(stack, preview=True)["talos-lifecycle", "machines"].object
