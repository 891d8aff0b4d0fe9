"""The schemas read from the SDKs match those recorded from the real plugins."""

import json
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.cloud import CloudResource
from talos_stacks.simulator.fake_providers.openstack.port import PortSecGroupAssociate
from talos_stacks.simulator.fake_providers.openstack.provider import KINDS, Openstack
from talos_stacks.simulator.fake_providers.proxmoxve import provider as proxmoxve
from talos_stacks.simulator.fake_providers.scaleway.provider import KINDS as SCALEWAY
from talos_stacks.simulator.fake_providers.scaleway.provider import Scaleway
from talos_stacks.simulator.fake_providers.schema import (
    Failure,
    ListOf,
    MapOf,
    ObjectOf,
    Property,
    ResourceSchema,
    Scalar,
    Type,
    check_properties,
    mark_secrets,
)
from talos_stacks.simulator.fake_providers.talos import client as talos
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Secret
from tests.shared import shared

Flags = tuple[str, bool, bool]
#: Differences between SDK 8.6.0 and the recorded schema of 8.3.0. The recording strips every ``description`` key.
NEWER_SDK = {"proxmoxve:index/vmLegacy:VmLegacy": {"description"}}


def flatten(properties: dict[str, Property], path: str = "") -> dict[str, Flags]:
    actual: dict[str, Flags] = {}
    for name, declared in properties.items():
        actual[path + name] = (kind(declared.type), declared.required, declared.secret)
        inner = declared.type
        while isinstance(inner, ListOf | MapOf):
            inner = inner.item
        if isinstance(inner, ObjectOf):
            actual |= flatten(dict(inner.properties), f"{path}{name}.")
    return actual


def kind(declared: Type) -> str:
    if isinstance(declared, Scalar):
        return declared.name
    if isinstance(declared, ListOf):
        return f"list of {kind(declared.item)}"
    return f"map of {kind(declared.item)}" if isinstance(declared, MapOf) else "object"


def recorded(
    schema: dict[str, Any], properties: dict[str, Any], required: list[str], path: str = ""
) -> dict[str, Flags]:
    actual: dict[str, Flags] = {}
    for name, declared in properties.items():
        actual[path + name] = (recorded_kind(declared), name in required, declared.get("secret", False))
        inner = declared
        while "items" in inner or "additionalProperties" in inner:
            inner = inner.get("items") or inner["additionalProperties"]
        target = schema["types"].get(inner.get("$ref", "").removeprefix("#/types/"))
        if target and "properties" in target:
            actual |= recorded(schema, target["properties"], target.get("required", []), f"{path}{name}.")
    return actual


def recorded_kind(declared: dict[str, Any]) -> str:
    if "$ref" in declared:
        return "object"
    if declared["type"] == "array":
        return f"list of {recorded_kind(declared['items'])}"
    if declared["type"] == "object":
        return f"map of {recorded_kind(declared['additionalProperties'])}"
    return str(declared["type"])


def compare(actual: dict[str, Flags], expected: dict[str, Flags]) -> dict[str, tuple[Flags | None, Flags | None]]:
    names = actual.keys() | expected.keys()
    return {name: (actual.get(name), expected.get(name)) for name in names if actual.get(name) != expected.get(name)}


@pytest.mark.parametrize(
    "read", [proxmoxve.VM, proxmoxve.POOL, proxmoxve.FILE, proxmoxve.FILE_LEGACY, proxmoxve.PCI], ids=lambda s: s.token
)
def test_proxmoxve_resource_matches_the_real_schema(read: ResourceSchema) -> None:
    schema = json.loads(shared("providers/proxmoxve.json").read_text())
    real = schema["resources"][read.token]
    inputs = recorded(schema, real["inputProperties"], real.get("requiredInputs", []))
    outputs = recorded(schema, real["properties"], real.get("required", []))
    newer = NEWER_SDK.get(read.token, set())
    assert compare(flatten(dict(read.inputs)), inputs).keys() == newer
    assert compare(flatten(dict(read.outputs)), outputs).keys() == newer


def test_proxmoxve_configuration_matches_the_real_schema() -> None:
    schema = json.loads(shared("providers/proxmoxve.json").read_text())
    real = recorded(schema, schema["provider"]["inputProperties"], [])
    assert compare(flatten(dict(proxmoxve.CONFIGURATION)), real) == {}


RECORDED = [kind for kind in KINDS if kind is not PortSecGroupAssociate]


@pytest.mark.parametrize("kind", RECORDED, ids=lambda kind: kind.__name__)
def test_openstack_resource_matches_the_real_schema_and_replacements(
    kind: type[CloudResource],
) -> None:
    schema = json.loads(shared("providers/openstack.json").read_text())
    real = schema["resources"][kind.schema.token]
    inputs = recorded(schema, real["inputProperties"], real.get("requiredInputs", []))
    outputs = recorded(schema, real["properties"], real.get("required", []))
    assert compare(flatten(dict(kind.schema.inputs)), inputs).keys() <= {"description"}
    assert compare(flatten(dict(kind.schema.outputs)), outputs).keys() <= {"description"}
    assert kind.replaced_by - {"description"} == {
        name for name, declared in real["inputProperties"].items() if replaces(schema, declared)
    }


@pytest.mark.parametrize("kind", SCALEWAY, ids=lambda kind: kind.__name__)
def test_scaleway_resource_matches_the_real_schema_and_replacements(
    kind: type[CloudResource],
) -> None:
    schema = json.loads(shared("providers/scaleway.json").read_text())
    real = schema["resources"][kind.schema.token]
    inputs = recorded(schema, real["inputProperties"], real.get("requiredInputs", []))
    actual = flatten(dict(kind.schema.inputs))
    assert {name.rpartition(".")[2] for name in compare(actual, inputs)} <= {"description"}
    assert kind.replaced_by == {
        name for name, declared in real["inputProperties"].items() if replaces(schema, declared)
    }


def test_scaleway_configuration_matches_the_real_schema() -> None:
    schema = json.loads(shared("providers/scaleway.json").read_text())
    real = recorded(schema, schema["provider"]["inputProperties"], [])
    assert compare(flatten(dict(Scaleway.configuration)), real) == {}


def replaces(schema: dict[str, Any], declared: dict[str, Any]) -> bool:
    """Return whether a change to a property, or to anything in it, replaces the resource."""
    target = schema["types"].get(declared.get("items", declared).get("$ref", "").removeprefix("#/types/"), {})
    inner = target.get("properties", {}).values()
    return declared.get("willReplaceOnChanges", False) or any(replaces(schema, item) for item in inner)


def test_openstack_configuration_matches_the_real_schema() -> None:
    schema = json.loads(shared("providers/openstack.json").read_text())
    real = recorded(schema, schema["provider"]["inputProperties"], [])
    assert compare(flatten(dict(Openstack.configuration)), real) == {}


def test_undeclared_property_is_rejected() -> None:
    failures = check_properties(proxmoxve.VM.inputs, {"nodeName": "pve", "memory": {"dedicated": 512, "size": 1}})
    assert [failure.property for failure in failures] == ["memory.size"]
    assert "unknown property memory.size; valid properties: dedicated" in failures[0].reason


def test_wrong_types_and_missing_properties_are_reported_together() -> None:
    failures = check_properties(
        proxmoxve.VM.inputs, {"vmId": "121", "started": 1, "tags": "talos", "disks": [{"size": True}], "cpu": []}
    )
    assert sorted(failure.reason for failure in failures) == [
        "cpu must be an object, not a list",
        "disks[0].size must be of type integer, not boolean",
        "missing required property disks[0].interface",
        "missing required property nodeName",
        "started must be of type boolean, not integer",
        "tags must be a list, not string",
        "vmId must be of type integer, not string",
    ]


def test_unknown_values_fit_every_type() -> None:
    assert check_properties(proxmoxve.POOL.inputs, {"poolId": UNKNOWN, "comment": UNKNOWN}) == []
    assert check_properties(proxmoxve.POOL.inputs, {}) == [Failure("poolId", "missing required property poolId")]


def test_schema_secrets_are_marked_and_hidden_from_repr() -> None:
    marked = mark_secrets(proxmoxve.VM.inputs, {"initialization": {"userAccount": {"username": "a", "password": "b"}}})
    account = marked["initialization"]["userAccount"]
    assert account["username"] == "a"
    assert isinstance(account["password"], Secret)
    assert account["password"].value == "b"
    assert repr(account["password"]) == "Secret(...)"


@pytest.mark.parametrize(
    "read",
    [talos.MACHINE_SECRETS, talos.CONFIGURATION_APPLY, talos.BOOTSTRAP, talos.KUBECONFIG, talos.SCHEMATIC],
    ids=lambda s: s.token,
)
def test_talos_resource_matches_the_real_schema(read: ResourceSchema) -> None:
    schema = json.loads(shared("providers/talos.json").read_text())
    real = schema["resources"][read.token]
    inputs = recorded(schema, real["inputProperties"], real.get("requiredInputs", []))
    outputs = recorded(schema, real["properties"], real.get("required", []))
    assert compare(without_generated(flatten(dict(read.inputs))), inputs) == {}
    assert compare(without_generated(flatten(dict(read.outputs))), outputs) == {}


def without_generated(actual: dict[str, Flags]) -> dict[str, Flags]:
    """Drop the fields of the four parts of ``MachineSecrets``, which the recorded schema only names."""
    return {
        name: flags for name, flags in actual.items() if name.count(".") < 2 or not name.startswith("machineSecrets")
    }


def test_talos_configuration_matches_the_real_schema() -> None:
    schema = json.loads(shared("providers/talos.json").read_text())
    real = recorded(schema, schema["provider"]["inputProperties"], [])
    assert compare(flatten(dict(talos.CONFIGURATION)), real) == {}


def test_every_private_part_of_the_machine_secrets_is_marked() -> None:
    actual = flatten(dict(talos.MACHINE_SECRETS.outputs))
    assert sorted(name for name, (_, _, secret) in actual.items() if secret) == [
        "clientConfiguration.clientKey",
        "machineSecrets.certs.etcd.key",
        "machineSecrets.certs.k8s.key",
        "machineSecrets.certs.k8sAggregator.key",
        "machineSecrets.certs.k8sServiceaccount.key",
        "machineSecrets.certs.os.key",
        "machineSecrets.cluster.secret",
        "machineSecrets.secrets.aescbcEncryptionSecret",
        "machineSecrets.secrets.bootstrapToken",
        "machineSecrets.secrets.secretboxEncryptionSecret",
        "machineSecrets.trustdinfo.token",
    ]
