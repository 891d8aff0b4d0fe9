"""The resources of a cluster on Scaleway."""

from collections.abc import Mapping
from functools import cache
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.inputs.plan import check_environment
from talos_stacks.components.nodes.scaleway import environment, network, platform
from talos_stacks.components.nodes.scaleway.images import images_in_use, require_available

from talos_stacks.topology import load
from tests.components.mocked import registered, requests
from tests.components.scaleway import SECRETS, Resources, of_kind
from tests.topology.stacks import valid
from tests.versions import TALOS

pytestmark = pytest.mark.slow

PROJECT = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
IMAGE = f"talos-{TALOS}-37656798-nocloud-amd64.qcow2"
PROVIDER_VARIABLES = [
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
def small() -> Resources:
    return registered(valid("scaleway"), secrets=SECRETS)


@cache
def full() -> Resources:
    return registered(valid("scaleway-every-key"), secrets=SECRETS)


def test_image_is_imported_through_bucket_and_snapshot() -> None:
    (file,) = of_kind(small(), "ImageFile").values()
    assert file["url"].endswith(f"/{TALOS}/nocloud-amd64.qcow2") and file["endpoint"] == "https://s3.fr-par.scw.cloud"
    assert (file["bucket"], file["largest"]) == ("demo-images-2b6f0c1e", 20 * 10**9)
    (snapshot,) = of_kind(small(), "Snapshot").values()
    assert snapshot["import"] == {"bucket": file["bucket"], "key": file["key"]}
    assert of_kind(small(), "Image")[IMAGE]["rootVolumeId"] == f"{IMAGE}-id"
    assert {server["image"] for server in of_kind(small(), "Server").values()} == {f"{IMAGE}-id"}


def test_image_has_its_node_architecture() -> None:
    def mixed(raw: Any) -> None:
        raw["images"] = {"default": {}, "arm": {"architecture": "arm64"}}
        raw["nodes"][1]["image"] = "arm"

    images = of_kind(registered(valid("scaleway", mixed), secrets=SECRETS), "Image")
    architectures = {name.rpartition("-")[2]: image["architecture"] for name, image in images.items()}
    assert architectures == {"amd64.qcow2": "x86_64", "arm64.qcow2": "arm64"}


def test_image_in_error_state_is_rejected() -> None:
    assert require_available(IMAGE, ("i1", "available")) == "i1"
    with pytest.raises(
        pulumi.RunError, match=rf"^image {IMAGE} is in state error at Scaleway.* `talos-stacks pulumi state taint`"
    ):
        require_available(IMAGE, ("i1", "error"))


def test_old_image_is_kept_while_an_instance_uses_it() -> None:
    def resource(kind: str, name: str, resource_id: str, **inputs: str) -> dict[str, Any]:
        return {
            "type": f"a:b:{kind}",
            "urn": f"urn:pulumi:x::y::a:b:{kind}::{name}",
            "id": resource_id,
            "inputs": inputs,
        }

    state = [
        resource("ImageFile", "old", "f1", url="https://factory/old"),
        resource("ImageFile", "unused", "f2", url="https://factory/unused"),
        resource("Image", "old", "i1"),
        resource("Image", "unused", "i2"),
        resource("Server", "cp-01", "s1", image="i1"),
    ]
    assert list(images_in_use(state)) == [("old", "https://factory/old")]
    assert list(images_in_use(())) == []


def test_every_resource_sets_project_and_location() -> None:
    exempt = {"Backend", "Frontend", "ImageFile"}  # these belong to a load balancer or a bucket
    for resources, zone in ((small(), "fr-par-1"), (full(), "nl-ams-2")):
        located = {key: inputs for key, inputs in resources.items() if key[0] not in exempt and _has_location(inputs)}
        assert len(located) > 10
        for (kind, _), inputs in located.items():
            assert inputs.get("zone", zone) == zone and inputs.get("region", zone[:-2]) == zone[:-2]
            assert inputs.get("projectId") == PROJECT or kind in (
                "GatewayNetwork",
                "PrivateNic",
                "PublicGatewayPatRule",
            )


def _has_location(inputs: Mapping[str, Any]) -> bool:
    return bool({"zone", "region", "projectId"} & set(inputs))


def test_no_machine_has_a_public_address() -> None:
    for server in (*of_kind(small(), "Server").values(), *of_kind(full(), "Server").values()):
        assert not {"ipId", "ipIds", "enableDynamicIp", "privateNetworks"} & set(server)


def test_private_nics_use_reserved_addresses() -> None:
    reserved = {name: address["address"] for name, address in of_kind(small(), "Ip").items()}
    assert reserved == {"gateway": "172.16.20.2", "cp-01": "172.16.20.11", "worker-01": "172.16.20.21"}
    nics = {name: (nic["serverId"], nic["ipamIpIds"]) for name, nic in of_kind(small(), "PrivateNic").items()}
    assert nics == {name: (f"{name}-id", [f"{name}-id"]) for name in ("cp-01", "worker-01")}


def test_gateway_pushes_default_route() -> None:
    (attachment,) = of_kind(small(), "GatewayNetwork").values()
    assert attachment["enableMasquerade"] and attachment["ipamConfigs"] == [
        {"pushDefaultRoute": True, "ipamIpId": "gateway-id"}
    ]


def test_existing_private_network_is_reused() -> None:
    for kind in ("Vpc", "PrivateNetwork", "PublicGateway", "GatewayNetwork"):
        assert of_kind(small(), kind) and not of_kind(full(), kind)
    network = "nl-ams/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
    assert {nic["privateNetworkId"] for nic in of_kind(full(), "PrivateNic").values()} == {network}


@pytest.mark.parametrize(
    ("routes", "hints"),
    [
        ({}, ["create gateway-id=GATEWAY private-network-id=6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"]),
        ({"one": False}, ["update one"]),
        ({"one": False, "other": True}, []),
    ],
)
def test_preview_warns_of_missing_route_in_existing_network(
    routes: dict[str, bool], hints: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    monkeypatch.setattr(network, "default_routes", AsyncMock(return_value=routes))
    requests(valid("scaleway-every-key"), secrets=SECRETS, preview=True)
    commands = [
        warning.split("`")[1]
        for warning in warnings
        if warning.startswith("platform.privateNetwork: no gateway in nl-ams-2")
    ]
    assert commands == [f"scw vpc-gw gateway-network {hint} push-default-route=true zone=nl-ams-2" for hint in hints]


def test_load_balancer_is_private_with_fast_health_checks() -> None:
    balancer, backend = of_kind(full(), "LoadBalancer")["api"], of_kind(full(), "Backend")["api"]
    assert balancer["assignFlexibleIp"] is False and of_kind(full(), "Ip")["api"]["address"] == "172.16.20.5"
    assert balancer["privateNetworks"][0]["ipamIds"] == "api-id"
    assert backend["serverIps"] == ["172.16.20.11"] and "healthCheckTcp" in backend
    assert (backend["healthCheckDelay"], backend["healthCheckTimeout"]) == ("5s", "3s")


def test_load_balancer_with_public_address_gets_no_frontend() -> None:
    def outputs(kind: str, name: str) -> dict[str, str]:
        return {"ipAddress": "203.0.113.99"} if kind == "LoadBalancer" else {}

    with pytest.raises(pulumi.RunError, match=r"public address 203.0.113.99, so the Kubernetes API was not put behind"):
        registered(valid("scaleway-every-key"), secrets=SECRETS, outputs=outputs)


def test_talos_provider_reaches_nodes_through_port_forwards() -> None:
    rules = of_kind(full(), "PublicGatewayPatRule").values()
    keys = ("publicPort", "privateIp", "privatePort")
    assert {tuple(rule[key] for key in keys) for rule in rules} == {
        (50011, "172.16.20.11", 50000),
        (50021, "172.16.20.21", 50000),
        (40011, "172.16.20.11", 6443),
        (40005, "172.16.20.5", 6443),
    }
    assert {rule["protocol"] for rule in rules} == {"tcp"} and not of_kind(small(), "PublicGatewayPatRule")


def test_volumes_are_attached_at_first_boot() -> None:
    (server,) = [inputs for name, inputs in of_kind(full(), "Server").items() if name == "worker-01"]
    assert server["rootVolume"] == {"volumeType": "sbs_volume", "sizeInGb": 40}
    assert server["additionalVolumeIds"] == [f"worker-01-{name}-id" for name in ("ephemeral", "data", "logs")]
    assert of_kind(full(), "Volume")["worker-01-ephemeral"]["iops"] == 15000


@pytest.mark.parametrize("stack", ["scaleway", "scaleway-every-key"])
def test_conflicting_provider_variables_are_rejected_by_name(stack: str) -> None:
    errors = check_environment(environment(load(valid(stack))), dict.fromkeys(PROVIDER_VARIABLES, "elsewhere"))
    assert sorted(error.split()[3] for error in errors) == sorted(PROVIDER_VARIABLES)
    assert "elsewhere" not in "".join(errors)


def test_variables_matching_the_stack_are_allowed() -> None:
    variables = {"SCW_DEFAULT_PROJECT_ID": PROJECT, "SCW_DEFAULT_ZONE": "fr-par-1", "SCW_DEFAULT_REGION": "fr-par"}
    assert not check_environment(environment(load(valid("scaleway"))), variables)


async def test_removing_volume_from_running_instance_is_rejected() -> None:
    def change(old: list[str], new: list[str]) -> pulumi.ResourceHookArgs:
        inputs = ({"additionalVolumeIds": volumes} for volumes in (new, old))
        return pulumi.ResourceHookArgs("urn", "id", "cp-01", "type", *inputs)

    with pytest.raises(pulumi.RunError, match=r"^cannot remove a volume from cp-01 while Talos has it mounted"):
        await platform.reject_volume_removal(change(["a", "b"], ["a"]))
    await platform.reject_volume_removal(change(["a"], ["a", "b"]))
