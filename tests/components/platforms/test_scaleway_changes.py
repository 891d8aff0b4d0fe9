"""Changes to a running cluster on Scaleway, deployed to the fake provider and checked with the simulator's API."""

import json
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import httpx
import pulumi
import pytest

from talos_stacks.clients.scaleway import Gateway, ScalewayError
from tests.advice.reading import named_in, replaced_urns
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster
from tests.engine.recovery.interrupted import InterruptedStack, delete_orphan
from tests.simulator.scaleway_api import LabApi, answer_with
from tests.state_entries import resource_kind

pytestmark = pytest.mark.slow

WORKER, ID = "small-worker", "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
VOLUMES = {"data": {"size": 50}, "logs": {"size": 60}}


def cluster(platform: Any = None, **worker: Any) -> Any:
    raw = small_cluster("scaleway")
    raw["platform"] |= platform or {}
    raw["nodes"][1] |= {"volumes": VOLUMES, **worker}
    return raw


@pytest.fixture(scope="module")
def first(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    deployment = Deployment(Site("scaleway", tmp_path_factory.mktemp("site")))
    deployment.up(cluster())
    return deployment


@pytest.fixture
def stack(first: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    answer_with(monkeypatch, LabApi(tmp_path))
    return first.copy(tmp_path)


@pytest.fixture
def warnings(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    logged: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", logged.append)
    return logged


def inventory(stack: Deployment) -> dict[str, Any]:
    return dict(json.loads(stack.site.path.read_text())["things"])


def drift(stack: Deployment, change: Callable[[dict[str, Any], dict[str, Any]], object]) -> None:
    """Change the inventory and the worker's Instance outside Pulumi."""
    things = inventory(stack)
    change(things, things[stack.resource("Server", WORKER)["id"]])
    stack.site.path.write_text(json.dumps({"things": things}))


def slots(stack: Deployment) -> list[str]:
    """Return the names of the volumes that are attached to the worker, in the order of their slots."""
    things = inventory(stack)
    attached = things[stack.resource("Server", WORKER)["id"]]["state"]["additionalVolumeIds"]
    return [things[volume]["name"].removeprefix(f"{WORKER}-") for volume in attached]


def groups(stack: Deployment) -> dict[str, str]:
    things = inventory(stack)
    return {item["name"]: things[item["group"]]["name"] for item in things.values() if item["kind"] == "server"}


def with_workers(count: int, platform: Any = None) -> Any:
    raw = cluster(platform)
    network = raw["nodes"][1]["address"].rpartition(".")[0]
    node = {"role": "worker", "type": "PRO2-XXS"}
    raw["nodes"][1:1] = [{**node, "name": f"more-{n}", "address": f"{network}.{200 + n}"} for n in range(count)]
    return raw


def test_twenty_first_worker_gets_a_second_placement_group(stack: Deployment) -> None:
    steps = stack.up(with_workers(20))
    assert {step.operation for step in steps} == {"create"}
    assert Counter(groups(stack).values()) == {"small-controlplane": 1, "small-worker": 20, "small-worker.2": 1}
    assert groups(stack)[WORKER] == "small-worker"


def test_new_placement_mode_applies_only_to_new_instances(stack: Deployment, warnings: list[str]) -> None:
    changed = with_workers(1, {"placementGroups": {"worker": "enforced"}})
    assert {step.operation for step in stack.up(changed)} == {"create"}
    assert (groups(stack)[WORKER], groups(stack)["more-0"]) == ("small-worker", "small-worker.2")
    assert stack.resource("PlacementGroup", "worker.2")["outputs"]["policyMode"] == "enforced"
    assert any(f"the mode does not apply to {WORKER}," in warning for warning in warnings)
    assert stack.preview(changed) == []


def test_instance_keeps_its_group_when_its_role_changes(stack: Deployment) -> None:
    steps = stack.up(cluster(role="system"))
    assert set(steps) == {Step("create", "PlacementGroup", "system"), Step("update", "Server", WORKER)}


def test_volumes_keep_their_slots_when_added_or_reordered(stack: Deployment) -> None:
    many = {f"a{n}": {"size": 10 + n} for n in range(9)}
    volumes = many | dict(reversed(VOLUMES.items()))
    stack.up(cluster(volumes=volumes))
    assert slots(stack) == [*VOLUMES, *many]
    assert stack.preview(cluster(volumes=volumes)) == []
    stack.up(cluster(volumes=volumes, ephemeral={"size": 100}))
    assert slots(stack) == [*VOLUMES, *many, "ephemeral"]


def attach_csi_volume(things: dict[str, Any], server: dict[str, Any]) -> None:
    things[f"fr-par-1/{ID}"] = {"kind": "volume", "name": "pvc", "size": 1, "uses": []}
    server["state"]["additionalVolumeIds"].append(f"fr-par-1/{ID}")


def test_volumes_of_the_csi_driver_are_never_detached(stack: Deployment) -> None:
    drift(stack, attach_csi_volume)
    stack.refresh()
    assert stack.up(cluster(type="PRO2-XS")) == [Step("update", "Server", WORKER)]
    assert slots(stack) == [*VOLUMES, "pvc"]


def test_volumes_grow_and_are_added_beside_those_of_the_csi_driver(stack: Deployment) -> None:
    drift(stack, attach_csi_volume)
    changed = cluster(rootVolume={"size": 30}, volumes=VOLUMES | {"more": {"size": 77}})
    assert stack.up(changed) == [Step("create", "Volume", f"{WORKER}-more"), Step("update", "Server", WORKER)]
    assert slots(stack) == [*VOLUMES, "pvc", "more"]
    assert inventory(stack)[stack.resource("Server", WORKER)["id"]]["root"] == 30
    assert stack.preview(changed) == []
    stack.refresh()
    assert stack.preview(changed) == []


def test_volume_that_is_attached_during_the_update_is_not_detached(
    stack: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    api = LabApi(tmp_path)

    async def attach_after_preflight(request: httpx.Request) -> httpx.Response:
        response = await api(request)
        if request.url.path.endswith(stack.resource("Server", WORKER)["id"].rpartition("/")[2]) and "pvc" not in slots(
            stack
        ):
            drift(stack, attach_csi_volume)
        return response

    answer_with(monkeypatch, attach_after_preflight)
    with pytest.raises(pulumi.RunError, match=f"{WORKER} cannot be changed: .* would detach fr-par-1/{ID}"):
        stack.up(cluster(rootVolume={"size": 30}))
    assert slots(stack) == [*VOLUMES, "pvc"]


SET_BY_HAND = {"protected": True, "enableDynamicIp": True, "ipId": f"fr-par-1/{ID}"}


def set_by_hand(_: dict[str, Any], server: dict[str, Any]) -> None:
    server["state"] |= SET_BY_HAND
    server["state"]["rootVolume"]["boot"] = True


def delete_image(things: dict[str, Any], server: dict[str, Any]) -> None:
    del things[server["state"]["image"]]


def test_protection_and_public_address_survive_a_refresh(stack: Deployment) -> None:
    drift(stack, set_by_hand)
    stack.refresh()
    assert stack.up(cluster()) == []


def test_protected_instance_is_neither_resized_nor_replaced(stack: Deployment) -> None:
    drift(stack, set_by_hand)
    with pytest.raises(pulumi.RunError, match=rf"{WORKER} is a protected Instance.* not stop; run .*protected=false"):
        stack.up(cluster(type="PRO2-XS"))
    with pytest.raises(pulumi.RunError, match=f"{WORKER} is a protected Instance.* not delete"):
        stack.up(cluster(), replace=[stack.resource("Server", WORKER)["urn"]])
    assert Step("update", "Server", WORKER) in stack.up(cluster(rootVolume={"size": 30}))


def test_deleted_image_is_imported_again_and_its_instances_stay(stack: Deployment) -> None:
    drift(stack, delete_image)
    stack.refresh()
    steps = {(step.operation, step.kind) for step in stack.up(cluster(type="PRO2-XS"))}
    assert steps == {("create", "Image"), ("update", "Server")}


def test_instance_of_another_tool_is_adopted_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    answer_with(monkeypatch, LabApi(tmp_path))
    existing = cluster({"privateNetwork": ID, "gateway": {"address": "203.0.113.10"}}, volumes={})
    stack = Deployment(Site("scaleway", tmp_path, existing))
    stack.up(existing | {"platform": existing["platform"] | {"bootImage": "scaleway"}})
    drift(stack, set_by_hand)
    drift(stack, delete_image)
    parts = {"id": "Server", "privateNic": "PrivateNic", "address": "Ip"}
    adopt = {key: stack.state.pop(stack.resource(kind, WORKER)["urn"])["id"][-36:] for key, kind in parts.items()}
    stack.up(existing | {"nodes": [existing["nodes"][0], existing["nodes"][1] | {"adopt": adopt}]})
    assert stack.up(existing) == []
    server = inventory(stack)[stack.resource("Server", WORKER)["id"]]["state"]
    assert SET_BY_HAND.items() <= server.items() and server["rootVolume"]["boot"]


def test_load_balancer_moves_to_a_new_address(stack: Deployment) -> None:
    raw = cluster({"loadBalancer": "LB-S"}) | {"endpoint": "https://k8s.example.net:6443"}
    for address in ("10.30.0.5", "10.30.0.6"):
        stack.up(raw | {"apiServer": {"loadBalancers": [address]}})
        assert [item["address"] for item in inventory(stack).values() if item["kind"] == "load balancer"] == [address]


@pytest.mark.parametrize(
    ("changed", "error"),
    [
        (
            cluster(volumes={"data": {"size": 50}, "journal": {"size": 60}}),
            "has no entry for the volume logs of small-worker",
        ),
        (cluster({"project": ID}), r"platform.project: \S+ would delete every Instance and volume"),
        (cluster({"vpc": ID}), r"platform.vpc: \S+ would take the Instances out of their private network"),
        (
            cluster({"privateNetwork": ID, "gateway": {"address": "203.0.113.10"}}),
            r"platform.privateNetwork: \S+ would take the Instances out",
        ),
        (cluster(type="pro2-xl"), r'pro2-xl is not an Instance type in fr-par-1 \(did you mean "PRO2-'),
        (
            cluster(type="BASIC2-A2C-8G", image="arm") | {"images": {"default": {}, "arm": {"architecture": "arm64"}}},
            "an Instance cannot change its architecture",
        ),
    ],
    ids=["renamed volume", "project", "vpc", "network", "unknown type", "architecture"],
)
def test_impossible_change_is_rejected_before_any_step(stack: Deployment, changed: Any, error: str) -> None:
    before = inventory(stack)
    with pytest.raises(pulumi.RunError, match=error):
        stack.up(changed)
    assert inventory(stack) == before


def test_managed_volume_cannot_be_adopted_under_another_name(stack: Deployment) -> None:
    volume = stack.resource("Volume", f"{WORKER}-data")["id"].rpartition("/")[2]
    with pytest.raises(pulumi.RunError, match=f"is already in the stack as {WORKER}-data.*; keep the entry"):
        stack.preview(cluster(volumes=VOLUMES | {"copy": {"size": 70, "adopt": volume}}))
    stack.up(cluster(volumes=VOLUMES | {"copy": {"size": 70}}))
    assert slots(stack) == [*VOLUMES, "copy"]


def storage(stack: Deployment) -> dict[str, str]:
    """Return the name of each Instance and volume by its ID."""
    return {key: item["name"] for key, item in inventory(stack).items() if item["kind"] in ("server", "volume")}


def lost_since(before: dict[str, str], stack: Deployment) -> set[str]:
    return {before[key] for key in before.keys() - storage(stack).keys()}


WORKER_WITH_VOLUMES = {WORKER, f"{WORKER}-data", f"{WORKER}-logs"}


def test_volume_is_removed_by_retiring_its_node(stack: Deployment) -> None:
    before, volumes = storage(stack), {"data": VOLUMES["data"]}
    advice = f"(from|of) {WORKER}.* retire the node and add it again, which erases it and all its volumes"
    with pytest.raises(pulumi.RunError, match=advice):
        stack.preview(cluster(), replace=[stack.resource("Volume", f"{WORKER}-logs")["urn"]])
    with pytest.raises(pulumi.RunError, match=advice):
        stack.preview(cluster(volumes=volumes))
    stack.up(cluster(volumes=volumes, retire=True))
    stack.up(cluster(volumes=volumes))
    assert slots(stack) == ["data"] and lost_since(before, stack) == WORKER_WITH_VOLUMES


def test_instance_of_another_architecture_succeeds_the_old_one(stack: Deployment) -> None:
    before = storage(stack)
    raw = cluster(type="BASIC2-A2C-8G", image="arm") | {"images": {"default": {}, "arm": {"architecture": "arm64"}}}
    with pytest.raises(pulumi.RunError, match="and retire the old one, which erases it and all its volumes"):
        stack.preview(raw)
    raw["nodes"].append(raw["nodes"][1] | {"name": "successor", "address": "10.30.0.122"})
    raw["nodes"][1]["retire"] = True
    stack.up(raw)
    assert stack.resource("Server", "successor")["outputs"]["type"] == "BASIC2-A2C-8G"
    assert lost_since(before, stack) == WORKER_WITH_VOLUMES


def test_public_load_balancer_is_replaced_and_gets_its_frontend(stack: Deployment) -> None:
    before = storage(stack)
    raw = cluster({"loadBalancer": "LB-S"}) | {"endpoint": "https://k8s.example.net:6443"}
    raw["apiServer"] = {"loadBalancers": ["10.30.0.5"]}
    fake = stack.plugin.provider.resources["scaleway:loadbalancers/loadBalancer:LoadBalancer"]
    assigned = fake.assigned
    with pytest.MonkeyPatch.context() as other_version:
        other_version.setattr(fake, "assigned", lambda *values: assigned(*values) | {"ipAddress": "203.0.113.99"})
        with pytest.raises(pulumi.RunError, match="was not put behind it") as error:
            stack.up(raw)
    steps = stack.up(raw, replace=replaced_urns(str(error.value), stack.state.values()))
    assert {Step("replace", "LoadBalancer", "api"), Step("create", "Frontend", "api")} <= set(steps)
    assert not stack.resource("LoadBalancer", "api")["outputs"].get("ipAddress") and storage(stack) == before


def test_type_out_of_stock_blocks_a_resize_and_a_replacement(
    stack: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    api = LabApi(tmp_path)

    async def sold_out(request: httpx.Request) -> httpx.Response:
        stock = {name: {"availability": "shortage"} for name in ("PRO2-XXS", "PRO2-S")}
        is_stock = request.url.path.endswith("/availability")
        return httpx.Response(200, json={"servers": stock}) if is_stock else await api(request)

    answer_with(monkeypatch, sold_out)
    with pytest.raises(pulumi.RunError, match="PRO2-S is out of stock in fr-par-1"):
        stack.up(cluster(type="PRO2-S"))
    with pytest.raises(pulumi.RunError, match=r"no Instance was changed:\n.*PRO2-XXS is out of stock"):
        stack.up(cluster(), replace=[stack.resource("Server", WORKER)["urn"]])
    assert stack.site.machines.calls == []


def test_instances_of_earlier_releases_stay_unchanged(stack: Deployment) -> None:
    for resource in stack.state.values():
        for values in (resource["inputs"], resource["outputs"]):
            if resource_kind(resource) == "Server":
                values["tags"] = values["tags"][:3]
                del values["state"]
            elif resource_kind(resource) == "Volume":
                del values["tags"]
    assert stack.preview(cluster()) == []


def test_adopted_instance_keeps_its_local_root_volume(stack: Deployment) -> None:
    for part in ("inputs", "outputs"):
        stack.resource("Server", WORKER)[part]["rootVolume"]["volumeType"] = "l_ssd"
    assert stack.preview(cluster(rootVolume={"size": 20, "type": "l_ssd"})) == []
    with pytest.raises(pulumi.RunError, match=r"rootVolume.type: l_ssd is not possible"):
        stack.preview(cluster(rootVolume={"size": 30, "type": "l_ssd"}))


def test_stopped_instance_is_started_after_a_refresh(stack: Deployment) -> None:
    drift(stack, lambda _, server: server.update(stopped=True))
    stack.refresh()
    assert stack.up(cluster()) == [Step("update", "Server", WORKER)]
    assert stack.site.machines.calls[-1][2] == "on"


def test_node_name_of_another_stack_is_rejected(stack: Deployment) -> None:
    with pytest.raises(
        pulumi.RunError, match=rf"name: {WORKER} is also the name of Instance \S+ in this project"
    ) as error:
        Deployment(stack.site, "other").preview(cluster() | {"name": "other"})
    assert "delete" not in str(error.value)


def test_instance_of_an_interrupted_update_is_deleted(stack: Deployment) -> None:
    before, raw = storage(stack), with_workers(1)
    drift(stack, lambda things, entry: things.update({f"fr-par-1/{ID}": entry | {"name": "more-0"}}))
    drift(stack, lambda things, _: things[f"fr-par-1/{ID}"]["state"].update(name="more-0"))
    with pytest.raises(pulumi.RunError, match="delete that Instance with its disks") as error:
        stack.preview(raw)
    orphan = named_in(str(error.value), r"the name of Instance (\S+)")
    drift(stack, lambda things, _: things.pop(f"fr-par-1/{orphan}"))
    assert Step("create", "Server", "more-0") in stack.up(raw) and lost_since(before, stack) == set()


@pytest.mark.parametrize("is_stopped", [False, True])
def test_recovery_deletes_the_twin_of_an_interrupted_instance(
    stack: Deployment, monkeypatch: pytest.MonkeyPatch, is_stopped: bool
) -> None:
    before, server = inventory(stack), stack.resource("Server", WORKER)
    drift(stack, lambda things, entry: things.update({f"fr-par-1/{ID}": entry | {"stopped": is_stopped}}))
    monkeypatch.setattr(InterruptedStack, "deployment", lambda _: {"resources": [*stack.state.values()]})
    assert delete_orphan(server) == "it existed at Scaleway and was deleted"
    assert inventory(stack) == before


def test_port_forwards_need_the_gateway_of_an_existing_network_in_the_zone(
    stack: Deployment, warnings: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    network = stack.resource("PrivateNetwork", "network")["id"].rpartition("/")[2]
    raw = cluster({"privateNetwork": network, "gateway": {"address": "203.0.113.10"}})
    raw["platform"]["talosApi"] = {"open": "during-up"}
    raw |= {"firewall": {"talosApi": "198.51.100.7/32"}, "manifests": {}}
    other = Deployment(stack.site, "other")
    assert other.preview(raw)
    raw["platform"]["zone"] = "fr-par-2"
    with pytest.raises(pulumi.RunError, match=r"gateway\.address: 203\.0\.113\.10 belongs to no gateway in fr-par-2"):
        other.preview(raw)
    monkeypatch.setattr(Gateway, "exists", AsyncMock(side_effect=ScalewayError(None, "no response")))
    assert other.preview(raw) and "could not check the gateway: Scaleway: no response" in warnings
