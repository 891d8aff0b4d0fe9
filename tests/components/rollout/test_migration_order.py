"""What the program registers where a kubeadm cluster is taken over: who waits for whom, and never a bootstrap."""

from pathlib import Path
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.components.mocked import Request, registered, requests
from tests.topology.stacks import valid

Requests = dict[tuple[str, str], Request]


@pytest.fixture
def stack(tmp_path: Path) -> Any:
    """The topology of a kubeadm cluster that is taken over."""
    file = tmp_path / "secrets.yaml"
    file.write_text(write_secrets_yaml(generate_secrets("v1.13")))
    return valid("kubeadm", lambda raw: raw.update(secrets={"importFrom": str(file)}))


def waits_for(found: Requests, kind: str, name: str) -> set[str]:
    """The machines whose configuration or departure a resource depends on itself, as ``+name`` or ``-name``."""
    signs = {"ConfigurationApply": "+", "Departure": "-"}
    parts = (urn.rpartition("::") for urn in found[kind, name].dependencies)
    kinds = ((kind.rpartition(":")[2], name) for kind, _, name in parts)
    return {f"{signs[kind]}{name}" for kind, name in kinds if kind in signs}


def test_each_machine_joins_after_the_one_before_and_the_old_one_goes_after_it(stack: Any) -> None:
    found = requests(stack)
    assert waits_for(found, "ConfigurationApply", "cp-1") == set()
    assert waits_for(found, "Departure", "master-1") == {"+cp-1"}
    assert waits_for(found, "ConfigurationApply", "cp-2") == {"-master-1"}
    assert waits_for(found, "Departure", "master-2") == {"+cp-2"}
    assert waits_for(found, "ConfigurationApply", "cp-3") == {"-master-1", "-master-2", "+worker-1"}
    assert not [kind for kind, _ in found if kind == "Bootstrap"]


def test_a_machine_that_keeps_its_address_waits_until_the_old_one_has_gone(stack: Any) -> None:
    found = requests(stack)
    assert waits_for(found, "Departure", "node-1.example.net") == {"-master-1", "-master-2"}
    for kind in ("Release", "ConfigurationApply"):
        assert "-node-1.example.net" in waits_for(found, kind, "worker-1")
    assert found["Departure", "node-1.example.net"].hooks.before_create, "it may be the first machine that moves"


def test_the_arithmetic_counts_who_is_there_when_a_machine_goes(stack: Any) -> None:
    departure = registered(stack)["Departure", "master-2"]
    assert [(each["node"], each.get("kubeadm", False)) for each in departure["controlPlanes"]] == [
        ("master-3", True),
        ("cp-1", False),
        ("cp-2", False),
    ]


def test_workers_go_in_batches(stack: Any) -> None:
    stack["rollout"] = {"workersAtOnce": 2}
    for number in (2, 3, 4):
        stack["kubeadm"]["nodes"].append(
            {"name": f"node-{number}", "role": "worker", "address": f"192.168.1.2{number}"}
        )
        disk = {"serial": f"W{number}"}
        joins = {"name": f"worker-{number}", "role": "worker", "address": f"192.168.1.13{number}", "installDisk": disk}
        stack["nodes"].append({**joins, "replaces": f"node-{number}"})
    found = requests(stack)
    planes = {"-master-1", "-master-2"}
    assert waits_for(found, "ConfigurationApply", "worker-2") == planes
    assert waits_for(found, "ConfigurationApply", "worker-3") == {*planes, "+worker-1"}
    assert waits_for(found, "ConfigurationApply", "worker-4") == {*planes, "+worker-1", "-node-2"}


def test_what_opens_kubeadms_control_planes_is_a_secret_of_the_provider_alone(stack: Any) -> None:
    found = requests(stack)
    machines = MessageToDict(found["talos-lifecycle", "machines"].object)
    for key in ("etcdCa", "etcdCaKey", "kubernetesCa", "kubernetesCaKey"):
        assert machines[key]["4dabf18193072939515e22adb298388d"] == "1b47061264138c4ac30d75fd1eb44270", key
    del stack["kubeadm"]
    for node in stack["nodes"]:
        del node["replaces"]
    assert "etcdCa" not in requests(stack)["talos-lifecycle", "machines"].object
