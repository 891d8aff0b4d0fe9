"""What becomes of a stack on Scaleway."""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest

from components.nodes.scaleway import environment, platform, route
from components.nodes.scaleway import port_forwards as door
from components.nodes.scaleway.images import available, in_use
from components.plan import contradictions
from talos_stacks.topology import load
from tests.components.mocked import registered, requests
from tests.topology.stacks import valid

SECRETS = {
    "scalewayAccessKey": "SCWXXXXXXXXXXXXXXXXX",
    "scalewaySecretKey": "not-to-be-shown",
    "scalewayClusterAccessKey": "SCWYYYYYYYYYYYYYYYYY",
    "scalewayClusterSecretKey": "not-to-be-shown-either",
}
PROJECT = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
IMAGE = "talos-v1.13.9-37656798-scaleway-amd64.qcow2"
Found = Mapping[tuple[str, str], Mapping[str, Any]]
LISTED = [
    "SCW_ACCESS_KEY",
    "SCW_SECRET_KEY",
    "SCW_API_URL",
    "SCW_INSECURE",
    "SCW_DEFAULT_ORGANIZATION_ID",
    "SCW_DEFAULT_PROJECT_ID",
    "SCW_DEFAULT_REGION",
    "SCW_DEFAULT_ZONE",
    "SCW_PROFILE",
    "SCW_CONFIG_PATH",
    "SCW_S3_ENDPOINT",
    "SCW_S3_USE_PATH_STYLE",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "SCALEWAY_ACCESS_KEY",
    "SCALEWAY_TOKEN",
    "SCALEWAY_ORGANIZATION",
    "SCALEWAY_REGION",
    "SCW_TOKEN",
    "SCW_ORGANIZATION",
    "SCW_REGION",
    "SCW_TLSVERIFY",
]


@cache
def small() -> Found:
    return registered(valid("scaleway"), secrets=SECRETS)


@cache
def whole() -> Found:
    return registered(valid("scaleway-every-key"), secrets=SECRETS)


def of(found: Found, kind: str) -> dict[str, Mapping[str, Any]]:
    return {name: inputs for (each, name), inputs in found.items() if each == kind}


def test_an_image_goes_from_the_factory_through_a_bucket_to_a_snapshot() -> None:
    (file,) = of(small(), "ImageFile").values()
    assert file["url"].endswith("/v1.13.9/scaleway-amd64.qcow2") and file["endpoint"] == "https://s3.fr-par.scw.cloud"
    assert (file["bucket"], file["largest"]) == ("demo-images-2b6f0c1e", 20 * 10**9)
    (snapshot,) = of(small(), "Snapshot").values()
    assert snapshot["import"] == {"bucket": file["bucket"], "key": file["key"]}
    assert of(small(), "Image")[IMAGE]["rootVolumeId"] == f"{IMAGE}-id"
    assert {server["image"] for server in of(small(), "Server").values()} == {f"{IMAGE}-id"}


def test_an_image_is_of_the_processors_that_it_was_made_for() -> None:
    def mixed(raw: Any) -> None:
        raw["images"] = {"default": {}, "arm": {"architecture": "arm64"}}
        raw["nodes"][1]["image"] = "arm"

    images = of(registered(valid("scaleway", mixed), secrets=SECRETS), "Image")
    found = {name.rpartition("-")[2]: image["architecture"] for name, image in images.items()}
    assert found == {"amd64.qcow2": "x86_64", "arm64.qcow2": "arm64"}


def test_an_image_in_error_is_refused_although_the_provider_has_waited_for_it() -> None:
    assert available(IMAGE, ("i1", "available")) == "i1"
    with pytest.raises(pulumi.RunError, match=rf"^image {IMAGE} is in state error at Scaleway.* `pulumi state taint`"):
        available(IMAGE, ("i1", "error"))


def test_an_image_is_kept_as_long_as_an_instance_was_made_from_it() -> None:
    def resource(kind: str, name: str, identity: str, **inputs: str) -> dict[str, Any]:
        return {"type": f"a:b:{kind}", "urn": f"urn:pulumi:x::y::a:b:{kind}::{name}", "id": identity, "inputs": inputs}

    state = [
        resource("ImageFile", "old", "f1", url="https://factory/old"),
        resource("ImageFile", "unused", "f2", url="https://factory/unused"),
        resource("Image", "old", "i1"),
        resource("Image", "unused", "i2"),
        resource("Server", "cp-01", "s1", image="i1"),
    ]
    assert list(in_use(state)) == [("old", "https://factory/old")]
    assert list(in_use(())) == []


def test_every_resource_says_its_project_and_its_place() -> None:
    without = {"Backend", "Frontend", "ImageFile"}  # of a load balancer, and of a bucket
    for found, zone in ((small(), "fr-par-1"), (whole(), "nl-ams-2")):
        ours = {key: inputs for key, inputs in found.items() if key[0] not in without and _is_scaleways(inputs)}
        assert len(ours) > 10
        for (kind, _), inputs in ours.items():
            assert inputs.get("zone", zone) == zone and inputs.get("region", zone[:-2]) == zone[:-2]
            assert inputs.get("projectId") == PROJECT or kind in (
                "GatewayNetwork",
                "PrivateNic",
                "PublicGatewayPatRule",
            )


def _is_scaleways(inputs: Mapping[str, Any]) -> bool:
    return bool({"zone", "region", "projectId"} & set(inputs))


def test_no_machine_has_a_public_address() -> None:
    for server in (*of(small(), "Server").values(), *of(whole(), "Server").values()):
        assert not {"ipId", "ipIds", "enableDynamicIp", "privateNetworks"} & set(server)


def test_addresses_are_reserved_and_cards_take_them() -> None:
    reserved = {name: address["address"] for name, address in of(small(), "Ip").items()}
    assert reserved == {"gateway": "172.16.20.2", "cp-01": "172.16.20.11", "worker-01": "172.16.20.21"}
    cards = {name: (card["serverId"], card["ipamIpIds"]) for name, card in of(small(), "PrivateNic").items()}
    assert cards == {name: (f"{name}-id", [f"{name}-id"]) for name in ("cp-01", "worker-01")}


def test_the_gateway_pushes_the_route_that_machines_start_with() -> None:
    (inside,) = of(small(), "GatewayNetwork").values()
    assert inside["enableMasquerade"] and inside["ipamConfigs"] == [
        {"pushDefaultRoute": True, "ipamIpId": "gateway-id"}
    ]


def test_a_private_network_that_exists_is_used_and_not_made() -> None:
    for kind in ("Vpc", "PrivateNetwork", "PublicGateway", "GatewayNetwork"):
        assert of(small(), kind) and not of(whole(), kind)
    network = "nl-ams/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
    assert {card["privateNetworkId"] for card in of(whole(), "PrivateNic").values()} == {network}


@pytest.mark.parametrize(
    ("routes", "cures"),
    [
        ({}, ["create gateway-id=GATEWAY private-network-id=6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"]),
        ({"one": False}, ["update one"]),
        ({"one": False, "other": True}, []),
    ],
)
def test_a_preview_warns_of_a_missing_route_in_a_network_that_exists(
    routes: dict[str, bool], cures: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    said: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", said.append)
    monkeypatch.setattr(route, "default_routes", AsyncMock(return_value=routes))
    requests(valid("scaleway-every-key"), secrets=SECRETS, preview=True)
    found = [each.split("`")[1] for each in said if each.startswith("platform.privateNetwork: no gateway in nl-ams-2")]
    assert found == [f"scw vpc-gw gateway-network {cure} push-default-route=true zone=nl-ams-2" for cure in cures]


def test_the_load_balancer_is_private_and_notices_soon_that_a_control_plane_is_down() -> None:
    balancer, backend = of(whole(), "LoadBalancer")["api"], of(whole(), "Backend")["api"]
    assert balancer["assignFlexibleIp"] is False and of(whole(), "Ip")["api"]["address"] == "172.16.20.5"
    assert balancer["privateNetworks"][0]["ipamIds"] == "api-id"
    assert backend["serverIps"] == ["172.16.20.11"] and "healthCheckTcp" in backend
    assert (backend["healthCheckDelay"], backend["healthCheckTimeout"]) == ("5s", "3s")


def test_open_ports_lead_to_the_machines_and_their_provider_goes_by_them() -> None:
    rules = of(whole(), "PublicGatewayPatRule").values()
    keys = ("publicPort", "privateIp", "privatePort")
    assert {tuple(rule[key] for key in keys) for rule in rules} == {
        (50011, "172.16.20.11", 50000),
        (50021, "172.16.20.21", 50000),
        (40011, "172.16.20.11", 6443),
        (40005, "172.16.20.5", 6443),
    }
    assert {rule["protocol"] for rule in rules} == {"tcp"} and not of(small(), "PublicGatewayPatRule")
    applied = of(whole(), "ConfigurationApply")
    assert {name: each["endpoint"] for name, each in applied.items()} == {
        "cp-01": "203.0.113.10:50011",
        "worker-01": "203.0.113.10:50021",
    }
    assert not [each for each in of(small(), "ConfigurationApply").values() if "endpoint" in each]


def test_machines_that_wait_for_a_configuration_behind_an_open_port_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    risk = "until a new machine has its configuration, it takes one from anybody who finds its port"
    configured = [
        {"type": "talos:machine/configurationApply:ConfigurationApply", "urn": f"urn:pulumi:x::y::z::{name}"}
        for name in ("cp-01", "worker-01")
    ]
    said: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", said.append)

    def warned(way: object, state: Sequence[Mapping[str, Any]]) -> list[str]:
        said.clear()
        door.warn(load(valid("scaleway", lambda raw: raw["platform"].update(talosApi={"open": way}))), state)
        return [*said]

    assert warned("during-up", []) == [f"platform.talosApi.open: cp-01 and worker-01: {risk}"]
    assert warned("during-up", configured[:1]) == [f"platform.talosApi.open: worker-01: {risk}"]
    assert warned("during-up", configured) == warned(False, []) == []
    rule = {"type": "scaleway:network:PublicGatewayPatRule", "outputs": {"createdAt": "2026-08-01T09:00:00Z"}}
    (warning,) = warned(True, [*configured, rule])
    assert "open to the whole Internet since 2026-08-01T09:00:00Z" in warning


def test_volumes_are_there_when_the_machine_starts() -> None:
    (server,) = [each for name, each in of(whole(), "Server").items() if name == "worker-01"]
    assert server["rootVolume"] == {"volumeType": "l_ssd", "sizeInGb": 40}
    assert server["additionalVolumeIds"] == [f"worker-01-{name}-id" for name in ("ephemeral", "data", "logs")]
    assert of(whole(), "Volume")["worker-01-ephemeral"]["iops"] == 15000


@pytest.mark.parametrize("stack", ["scaleway", "scaleway-every-key"])
def test_every_variable_that_the_provider_puts_first_is_refused_by_name(stack: str) -> None:
    faults = contradictions(environment(load(valid(stack))), dict.fromkeys(LISTED, "elsewhere"))
    assert sorted(fault.split()[3] for fault in faults) == sorted(LISTED)
    assert "elsewhere" not in "".join(faults)


def test_variables_that_say_what_the_stack_says_are_let_be() -> None:
    said = {"SCW_DEFAULT_PROJECT_ID": PROJECT, "SCW_DEFAULT_ZONE": "fr-par-1", "SCW_DEFAULT_REGION": "fr-par"}
    assert not contradictions(environment(load(valid("scaleway"))), said)


async def test_a_volume_is_not_taken_from_an_instance_that_runs() -> None:
    def change(old: list[str], new: list[str]) -> pulumi.ResourceHookArgs:
        inputs = ({"additionalVolumeIds": each} for each in (new, old))
        return pulumi.ResourceHookArgs("urn", "id", "cp-01", "type", *inputs)

    with pytest.raises(pulumi.RunError, match=r"^cp-01 would lose a volume while it runs"):
        await platform.tell(change(["a", "b"], ["a"]))
    await platform.tell(change(["a"], ["a", "b"]))
