"""On every platform, a machine is replaced only when the user asks for it."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pulumi
import pytest

from talos_stacks.core.internal_variables import CONFIRMED_ERASURES
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.erasures import has_storage, storage_key
from tests.advice.reading import replaced_urns
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster
from tests.shared import shared
from tests.state_entries import machines_by_node, resource_kind

pytestmark = pytest.mark.slow

OTHER = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a09"
WORKER = {
    "openstack": {
        "availabilityZone": "az1",
        "bootVolume": {"size": 40},
        "volumes": {"data": {"size": 100, "availabilityZone": "az1"}},
    },
    "proxmox": {"tpm": True},
    "scaleway": {"ephemeral": {"size": 100}},
}
"""The keys that give the worker every kind of resource whose replacement would reset its node."""

DRIFT: Mapping[str, Mapping[str, Mapping[str, Any]]] = {
    "openstack": {
        "Instance": {
            "availabilityZone": "az2",
            "flavorName": "",  # deleted, which the provider's CustomizeDiff turns into a replacement
            "keyPair": "admin",
            "networks": [],
        },
        "Volume": {"availabilityZone": "az2", "backupId": OTHER, "snapshotId": OTHER, "sourceVolId": OTHER},
    },
    "proxmox": {
        "VmLegacy": {
            "amdSev": {"type": "std"},
            "bios": "seabios",
            "efiDisk.type": "2m",
            "initialization.type": "configdrive2",
            **{
                f"initialization.{name}DataFileId": "local:snippets/a" for name in ("meta", "network", "user", "vendor")
            },
            "nodeName": "pve2",
            "tpmState.version": "v1.2",
        }
    },
    "scaleway": {"Server": {"image": f"fr-par-1/{OTHER}", "rootVolume.volumeType": "l_ssd"}},
}
"""What a refresh can find, for each attribute that forces a replacement in the schema or in the provider's code."""

STABLE = {
    "openstack": {
        "Instance": "availabilityZoneHints blockDevices configDrive hypervisorHostname networkMode region"
        " schedulerHints userData",
        "Port": "deviceId deviceOwner macAddress networkId region tenantId valueSpecs",
        "Volume": "consistencyGroupId imageId region schedulerHints sourceReplica",
        "VolumeAttach": "instanceId multiattach region tag vendorOptions volumeId",
    },
    "proxmox": {"VmLegacy": "clone disks.fileId"},
    "scaleway": {
        "Ip": "address isIpv6 projectId region",
        "PrivateNic": "ipIds ipamIpIds privateNetworkId serverId zone",
        "Server": "privateNetworks projectId zone",
        "Volume": "instanceVolumeId projectId zone",
    },
}
"""The other such attributes. The provider never reads them, the platform cannot change them, or they are computed and
the program does not set them."""


def cluster(kind: str) -> Any:
    result = small_cluster(kind)
    result["nodes"][1] |= WORKER[kind]
    return result


@pytest.fixture(scope="module", params=KINDS)
def deployed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    deployment = Deployment(Site(request.param, tmp_path_factory.mktemp(request.param), cluster(request.param)))
    deployment.up(cluster(request.param))
    return deployment


def test_computed_values_change_nothing_after_a_refresh(deployed: Deployment, tmp_path: Path) -> None:
    stack = deployed.copy(tmp_path)
    stack.refresh()
    assert stack.preview(cluster(stack.site.kind)) == []


def test_drift_never_plans_a_replacement(deployed: Deployment, tmp_path: Path) -> None:
    stack = deployed.copy(tmp_path)
    for kind, values in DRIFT[stack.site.kind].items():
        resource = stack.resource(kind, "small-worker-data" if kind == "Volume" else "small-worker")
        for path, value in values.items():
            *parents, key = path.split(".")
            outputs, inputs = resource["outputs"], resource["inputs"]
            for parent in parents:
                outputs, inputs = outputs[parent], inputs.get(parent, {})
            outputs[key] = value
            if key in inputs:  # a refresh overwrites only the inputs that are set
                inputs[key] = value
    if stack.site.kind == "proxmox":
        with Store(stack.site.path).transaction() as proxmox:
            proxmox["vms"]["121"]["node"] = "pve2"
    assert [step for step in stack.preview(cluster(stack.site.kind)) if step.operation != "update"] == []


def demand_replacement(stack, monkeypatch, resource, name):
    """Make the fake replace a resource for an input, as a new plugin version might, and let that input drift."""
    fake = stack.plugin.provider.resources[resource["type"]]
    monkeypatch.setattr(
        fake, "replacements", lambda state, planned, changed: [item for item in changed if item == name]
    )
    monkeypatch.setattr(fake, "is_autonamed", True)  # so that the provider asks to delete first
    resource["outputs"][name] = "drifted"


DEMANDS = {
    "openstack": [("Instance", "small-worker"), ("Port", "small-worker"), ("Volume", "small-worker-data")],
    "proxmox": [("VmLegacy", "small-worker")],
    "scaleway": [("Server", "small-worker"), ("Volume", "small-worker-ephemeral")],
}


def test_replacement_that_only_the_provider_wants_stops_preview_and_update(deployed, tmp_path, monkeypatch):
    for kind, name in DEMANDS[deployed.site.kind]:
        stack = deployed.copy(tmp_path)
        demand_replacement(stack, monkeypatch, stack.resource(kind, name), "name")
        before, error = (
            stack.site.path.read_text(),
            f"small-worker: its {kind} {name} differs in name;",
        )
        for run in (stack.preview, stack.up):
            with pytest.raises(pulumi.RunError, match=error):
                run(cluster(stack.site.kind))
        assert stack.site.path.read_text() == before and stack.site.machines.calls == []


@pytest.mark.parametrize("request_by", ["advice", "pattern", "taint"])
def test_user_can_accept_that_replacement(deployed, tmp_path, monkeypatch, request_by):
    stack = deployed.copy(tmp_path)
    machine = machines_by_node(stack.state.values())["small-worker"]
    demand_replacement(stack, monkeypatch, machine, "name")
    machine["taint"] = request_by == "taint"
    targets = [f"**:{resource_kind(machine)}::*-worker"] if request_by == "pattern" else []
    if request_by == "advice":
        with pytest.raises(pulumi.RunError, match="would erase their nodes") as error:
            stack.preview(cluster(stack.site.kind))
        targets = replaced_urns(str(error.value), stack.state.values())
    stack.up(cluster(stack.site.kind), replace=targets)
    assert [call[0] for call in stack.site.machines.calls if call[0] != "power"] == ["delete", "create"]


def test_machine_is_replaced_only_if_the_plan_listed_it(deployed, tmp_path, monkeypatch):
    stack = deployed.copy(tmp_path)
    machine = machines_by_node(stack.state.values())["small-worker"]
    machine["taint"] = True
    var = [storage_key(item) for item in StateIndex(stack.state.values()) if item.name.endswith("-ephemeral")]
    monkeypatch.setenv(CONFIRMED_ERASURES, " ".join(var))
    with pytest.raises(pulumi.RunError, match=f"small-worker: its VM with the ID {machine['id']} was not replaced"):
        stack.up(cluster(stack.site.kind), replace=[machine["urn"]])
    assert stack.site.machines.calls == []
    monkeypatch.setenv(CONFIRMED_ERASURES, " ".join([*var, storage_key(StateResource.of(machine))]))
    stack.up(cluster(stack.site.kind), replace=[machine["urn"]])
    assert [call[0] for call in stack.site.machines.calls if call[0] != "power"] == ["delete", "create"]


def test_machine_and_volumes_are_deleted_only_if_the_plan_listed_them(deployed, tmp_path, monkeypatch):
    stack, topology = deployed.copy(tmp_path), cluster(deployed.site.kind)
    topology["nodes"][1]["retire"] = True
    parts = [item for item in StateIndex(stack.state.values()) if item.is_part_of_node("small-worker")]
    keys = [storage_key(item) for item in parts if has_storage(item)]
    assert len(keys) == (1 if stack.site.kind == "proxmox" else 2)
    for missing in keys:
        monkeypatch.setenv(CONFIRMED_ERASURES, " ".join({*keys} - {missing}))
        with pytest.raises(pulumi.RunError, match=r"small-worker: its (VM|volume) .* was not deleted"):
            stack.up(topology)
    assert stack.site.machines.calls == []
    monkeypatch.setenv(CONFIRMED_ERASURES, " ".join(keys))
    stack.up(topology)
    assert "small-worker" not in machines_by_node(stack.state.values())


def var_volume(stack):
    (attached,) = stack.resource("Server", "small-worker")["outputs"]["additionalVolumeIds"]
    assert [item.id for item in StateIndex(stack.state.values()) if item.is_volume] == [attached]
    return next(item for item in stack.state.values() if item["id"] == attached)


@pytest.mark.parametrize("deployed", ["scaleway"], indirect=True)
def test_every_new_instance_gets_an_empty_volume_for_var(deployed, tmp_path):
    stack, topology = deployed.copy(tmp_path), cluster("scaleway")
    used = [var_volume(stack)["id"]]
    stack.up(topology, replace=[stack.resource("Server", "small-worker")["urn"]])
    used.append(var_volume(stack)["id"])
    assert Step("replace", "Server", "small-worker") in stack.up(topology, replace=[var_volume(stack)["urn"]])
    used.append(var_volume(stack)["id"])
    inventory = json.loads(stack.site.path.read_text())
    for kind in ("PrivateNic", "Server"):
        del inventory["things"][stack.resource(kind, "small-worker")["id"]]
    stack.site.path.write_text(json.dumps(inventory))
    stack.refresh()
    stack.up(topology)
    assert len({*used, var_volume(stack)["id"]}) == 4
    assert stack.preview(topology) == []
    topology["nodes"][1]["ephemeral"] = {"size": 50}
    with pytest.raises(pulumi.RunError, match=r"ephemeral\.size: 50"):
        stack.preview(topology)


@pytest.mark.parametrize("deployed", ["scaleway"], indirect=True)
def test_replacement_that_has_not_deleted_the_instance_can_be_resumed_or_given_up(deployed, tmp_path, monkeypatch):
    stack, topology = deployed.copy(tmp_path), cluster("scaleway")
    server = stack.resource("Server", "small-worker")["urn"]
    monkeypatch.setenv(CONFIRMED_ERASURES, storage_key(StateResource.of(var_volume(stack))))
    with pytest.raises(pulumi.RunError, match="was not replaced"):
        stack.up(topology, replace=[server])
    monkeypatch.delenv(CONFIRMED_ERASURES)
    assert stack.preview(topology) == [Step("delete", "Volume", "small-worker-ephemeral@2")]
    resumed = [step for step in stack.preview(topology, replace=[server]) if step.kind == "Volume"]
    assert resumed == [Step("delete", "Volume", "small-worker-ephemeral")]


def test_request_for_a_new_machine_does_not_cover_its_volume(tmp_path, monkeypatch):
    topology = small_cluster("openstack")
    topology["nodes"][1]["volumes"] = {"data": {"size": 100}}
    stack = Deployment(Site("openstack", tmp_path))
    stack.up(topology)
    volume = stack.resource("Volume", "small-worker-data")
    demand_replacement(stack, monkeypatch, volume, "name")
    with pytest.raises(
        pulumi.RunError, match=r"accept it with `talos-stacks up --replace '\S+:Volume::small-worker-data'`"
    ):
        stack.preview(topology, replace=[stack.resource("Instance", "small-worker")["urn"]])
    assert Step("replace", "Volume", "small-worker-data") in stack.preview(topology, replace=[volume["urn"]])


def test_volume_that_an_instance_lists_is_replaced_by_retiring_its_node(tmp_path, monkeypatch):
    topology = small_cluster("scaleway")
    topology["nodes"][1]["volumes"] = {"data": {"size": 100}, "kept": {"size": 50}}
    stack = Deployment(Site("scaleway", tmp_path))
    stack.up(topology)
    demand_replacement(stack, monkeypatch, stack.resource("Volume", "small-worker-data"), "name")
    state = dict(stack.state)
    with pytest.raises(pulumi.RunError, match="retire the node and add it again, which erases it and all its volumes"):
        stack.up(topology)
    stack.state = state  # Unlike Pulumi, this engine deletes in the order of the state, which a failed update changes.
    topology["nodes"][1]["retire"] = True
    deleted = {step.name for step in stack.up(topology) if step.kind in ("Server", "Volume")}
    assert deleted == {"small-worker", "small-worker-data", "small-worker-kept"}
    del topology["nodes"][1]["retire"]
    assert Step("create", "Volume", "small-worker-data") in stack.up(topology)


def test_shared_resource_is_not_deleted_with_the_machines_that_use_it(tmp_path, monkeypatch):
    stack = Deployment(Site("openstack", tmp_path))
    stack.up(small_cluster("openstack"))
    demand_replacement(stack, monkeypatch, stack.resource("Network", "network"), "region")
    stack.site.machines.calls.clear()
    with pytest.raises(pulumi.RunError, match=r"its Port small-.* differs in .*networkId"):
        stack.up(small_cluster("openstack"))
    assert stack.site.machines.calls == []


def forcing_attributes(schema: Any, properties: Mapping[str, Any]) -> Iterator[str]:
    for name, declared in properties.items():
        if declared.get("willReplaceOnChanges"):
            yield name
        nested = schema["types"].get(declared.get("items", declared).get("$ref", "").removeprefix("#/types/"), {})
        yield from (f"{name}.{inner}" for inner in forcing_attributes(schema, nested.get("properties", {})))


def test_tables_cover_the_real_provider_schema(deployed: Deployment) -> None:
    platform = deployed.site.kind
    schema = json.loads(shared(f"providers/{deployed.plugin.package}.json").read_text())
    resources = {item["type"]: resource_kind(item) for item in deployed.state.values()}
    types = {token: kind for token, kind in resources.items() if kind in STABLE[platform]}
    assert set(types.values()) == STABLE[platform].keys()
    for token, kind in types.items():
        covered = {*DRIFT[platform].get(kind, ()), *STABLE[platform][kind].split()}
        attributes = forcing_attributes(schema, schema["resources"][token]["inputProperties"])
        assert [name for name in attributes if not covered & {name, name.partition(".")[0]}] == [], token
