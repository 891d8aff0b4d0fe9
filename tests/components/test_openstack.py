"""The resources of a cluster on OpenStack."""

import json
from collections.abc import Mapping
from functools import cache
from typing import Any

import pytest
from talos_stacks.components.inputs.plan import check_environment
from talos_stacks.components.nodes.openstack import environment

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.topology import load
from tests.components.mocked import registered, requests
from tests.machineconfig.cilium_stacks import GENEVE, IPSEC, cilium_config
from tests.topology.stacks import valid
from tests.versions import TALOS

pytestmark = pytest.mark.slow

SECRETS = {"openstackSecret": "not-to-be-shown"}
OPEN = [{"check": "open-security-groups", "reason": "a test"}]
Resources = Mapping[tuple[str, str], Mapping[str, Any]]
PROVIDER_VARIABLES = [
    "OS_CLOUD",
    "OS_CLIENT_CONFIG_FILE",
    "OS_AUTH_URL",
    "OS_REGION_NAME",
    "OS_PROJECT_ID",
    "OS_PROJECT_NAME",
    "OS_TENANT_ID",
    "OS_TENANT_NAME",
    "OS_USERNAME",
    "OS_USER_ID",
    "OS_PASSWORD",
    "OS_TOKEN",
    "OS_AUTH_TOKEN",
    "OS_APPLICATION_CREDENTIAL_ID",
    "OS_APPLICATION_CREDENTIAL_NAME",
    "OS_APPLICATION_CREDENTIAL_SECRET",
    "OS_DOMAIN_ID",
    "OS_DOMAIN_NAME",
    "OS_USER_DOMAIN_ID",
    "OS_USER_DOMAIN_NAME",
    "OS_PROJECT_DOMAIN_ID",
    "OS_PROJECT_DOMAIN_NAME",
    "OS_DEFAULT_DOMAIN",
    "OS_SYSTEM_SCOPE",
    "OS_INSECURE",
    "OS_CACERT",
    "OS_CERT",
    "OS_KEY",
    "OS_ENDPOINT_TYPE",
    "OS_SWAUTH",
    "OS_DELAYED_AUTH",
    "OS_ALLOW_REAUTH",
    "OS_IMAGE_ID",
    "OS_IMAGE_NAME",
    "OS_FLAVOR_ID",
    "OS_FLAVOR_NAME",
    "OS_POOL_NAME",
]


def add_nodes_and_firewall(raw: Any) -> None:
    """Add one control plane that stays, one that retires, and a firewall."""
    for number, retires in ((2, False), (3, True)):
        node = {"name": f"cp-0{number}", "role": "controlplane", "address": f"10.20.0.1{number}", "flavor": "m1.large"}
        raw["nodes"].append({**node, "retire": retires})
    raw["firewall"] = {"talosApi": "198.51.100.0/24"}


@cache
def small() -> Resources:
    return registered(valid("openstack", add_nodes_and_firewall), secrets=SECRETS)


@cache
def full() -> Resources:
    return registered(valid("openstack-every-key"), secrets=SECRETS)


def of_kind(resources: Resources, kind: str) -> dict[str, Mapping[str, Any]]:
    return {name: inputs for (resource_kind, name), inputs in resources.items() if resource_kind == kind}


def test_server_boots_schematic_image_into_maintenance_mode() -> None:
    (image,) = of_kind(small(), "Image").values()
    assert image["imageSourceUrl"].endswith(f"/{TALOS}/openstack-amd64.qcow2") and image["diskFormat"] == "qcow2"
    for server in of_kind(small(), "Instance").values():
        assert server["imageId"] == f"{image['name']}-id" and server["userData"] == "#cloud-config"
    (boot,) = of_kind(full(), "Instance")["worker-01"]["blockDevices"]
    assert (boot["volumeSize"], boot["volumeType"], boot["bootIndex"]) == (40, "ssd", 0)


def test_servers_and_ports_set_their_region() -> None:
    regional = [
        inputs for (kind, _), inputs in {**small(), **full()}.items() if {"flavorName", "networkId"} & set(inputs)
    ]
    assert regional and all(inputs["region"] == "RegionOne" for inputs in regional)


def test_vip_is_reserved_for_control_planes() -> None:
    ports = of_kind(small(), "Port")
    assert ports["vip"]["fixedIps"][0]["ipAddress"] == "10.20.0.5"
    pairs = {name: port.get("allowedAddressPairs") for name, port in ports.items()}
    vip = [{"ipAddress": "10.20.0.5"}]
    assert pairs == {"vip": None, "cp-01": vip, "cp-02": vip, "worker-01": []}


def test_dual_stack_server_has_address_in_each_subnet() -> None:
    resources = registered(valid("openstack-dual-stack"), secrets=SECRETS)
    subnets = {name: (subnet["cidr"], subnet["gatewayIp"]) for name, subnet in of_kind(resources, "Subnet").items()}
    assert subnets == {"subnet": ("10.20.0.0/24", "10.20.0.1"), "subnet-ipv6": ("fd00:20::/64", "fd00:20::1")}
    assert of_kind(resources, "Subnet")["subnet-ipv6"]["ipVersion"] == 6
    assert {item["subnetId"] for item in of_kind(resources, "RouterInterface").values()} == {
        "subnet-id",
        "subnet-ipv6-id",
    }
    port = of_kind(resources, "Port")["cp-01"]
    assert port["fixedIps"] == [
        {"subnetId": "subnet-id", "ipAddress": "10.20.0.11"},
        {"subnetId": "subnet-ipv6-id", "ipAddress": "fd00:20::11"},
    ]
    assert port["allowedAddressPairs"] == [{"ipAddress": "10.20.0.5"}, {"ipAddress": "fd00:20::5"}]
    rules = [item for item in of_kind(resources, "SecGroupRule").values() if item.get("portRangeMin") == 50000]
    assert {(item["ethertype"], item["remoteIpPrefix"]) for item in rules} == {("IPv4", "0.0.0.0/0"), ("IPv6", "::/0")}


def test_existing_network_can_have_ipv6_subnet() -> None:
    def edit(raw: Any) -> None:
        raw["platform"]["network"] = {"id": EXISTING_ID, "subnet": REUSED_ID, "ipv6Subnet": POOL_ID}
        raw["waivers"] = OPEN
        del raw["platform"]["externalNetwork"]

    port = of_kind(registered(valid("openstack-dual-stack", edit), secrets=SECRETS), "Port")["worker-01"]
    assert [item["subnetId"] for item in port["fixedIps"]] == [REUSED_ID, POOL_ID]


def test_etcd_is_open_only_between_control_planes_including_retiring() -> None:
    rules = of_kind(small(), "SecGroupRule")
    assert {rule["remoteIpPrefix"] for name, rule in rules.items() if "etcd" in name} == {
        "10.20.0.11/32",
        "10.20.0.12/32",
        "10.20.0.13/32",
    }
    assert not [name for name in rules if name.startswith("worker-") and ("etcd" in name or "6443" in name)]


def test_custom_cni_opens_only_its_own_ports() -> None:
    ports = {"tcp": [179], "udp": [4789], "ipip": True}
    stack = valid("openstack", lambda raw: raw["network"].update(cni="none", cniPorts=ports))
    rules = of_kind(registered(stack, secrets=SECRETS), "SecGroupRule")
    allowed = {
        (rule["protocol"], rule.get("portRangeMin")) for name, rule in rules.items() if "worker-pod-network" in name
    }
    assert allowed == {("tcp", 179), ("udp", 4789), ("ipip", None)}


def test_security_groups_follow_the_settings_of_cilium(tmp_path, monkeypatch) -> None:
    (tmp_path / "talos-stacks.json").write_text("{}")
    (tmp_path / "patches/manifests/cilium").mkdir(parents=True)
    (tmp_path / "patches/manifests/cilium/config.yaml").write_text(json.dumps(cilium_config(**GENEVE, **IPSEC)))
    monkeypatch.setattr("talos_stacks.components.inputs.project_folder.PROJECT", tmp_path)
    stack = valid("openstack", lambda raw: raw["network"].update(cni="none")) | {"manifests": {"folders": ["cilium"]}}
    rules = of_kind(registered(stack, secrets=SECRETS), "SecGroupRule")
    allowed = {(rule["protocol"], rule.get("portRangeMin")) for name, rule in rules.items() if "worker-cilium" in name}
    assert allowed == {("udp", 6081), ("esp", None)}


def test_security_groups_follow_the_firewall_settings() -> None:
    def sources(resources: Resources, port: int) -> set[str]:
        return {
            rule["remoteIpPrefix"]
            for rule in of_kind(resources, "SecGroupRule").values()
            if rule.get("portRangeMin") == port
        }

    assert sources(small(), 50000) == {"10.20.0.0/24", "198.51.100.0/24"}
    assert sources(full(), 50000) == sources(full(), 6443) == {"0.0.0.0/0"}


def test_existing_network_and_port_are_reused() -> None:
    assert not of_kind(full(), "Network") and not of_kind(full(), "Router")
    assert set(of_kind(full(), "Port")) == {"vip", "cp-01"}
    association = of_kind(full(), "PortSecGroupAssociate")["worker-01"]
    assert of_kind(full(), "Instance")["worker-01"]["networks"] == [{"port": association["portId"]}]
    assert association["securityGroupIds"][0] == "worker-id" and len(association["securityGroupIds"]) == 2


def test_routed_pod_subnets_pass_port_security() -> None:
    assert {"ipAddress": "10.244.0.0/16"} in of_kind(full(), "Port")["cp-01"]["allowedAddressPairs"]
    assert "protocol" not in of_kind(full(), "SecGroupRule")["worker-pods-10.244.0.0/16"]


def test_load_balancer_fronts_control_planes_at_certificate_address() -> None:
    assert of_kind(full(), "LoadBalancer")["api"]["vipAddress"] == "10.20.0.6"
    assert {name: member["address"] for name, member in of_kind(full(), "Member").items()} == {"cp-01": "10.20.0.11"}
    assert of_kind(full(), "FloatingIpAssociate")["api"]["floatingIp"] == "203.0.113.10"


def test_volumes_are_attached_to_their_server() -> None:
    attached = {name: item["instanceId"] for name, item in of_kind(full(), "VolumeAttach").items()}
    assert attached == {"worker-01-data": "worker-01-id", "worker-01-logs": "worker-01-id"}


@pytest.mark.parametrize("stack", ["openstack", "openstack-every-key"])
def test_conflicting_provider_variables_are_rejected_by_name(stack: str) -> None:
    errors = check_environment(environment(load(valid(stack))), dict.fromkeys(PROVIDER_VARIABLES, "elsewhere"))
    assert sorted(error.split()[3] for error in errors) == sorted(PROVIDER_VARIABLES)
    assert "elsewhere" not in "".join(errors)


def test_variables_matching_the_stack_are_allowed() -> None:
    variables = {
        "OS_AUTH_URL": "https://cloud.example.net:5000/v3",
        "OS_REGION_NAME": "RegionOne",
        "OS_USERNAME": "talos",
    }
    assert not check_environment(environment(load(valid("openstack-every-key"))), variables)


def test_provider_authenticates_as_user_or_application_credential() -> None:
    user, credential = full()["openstack", "openstack"], small()["openstack", "openstack"]
    assert {"userName", "password", "tenantName"} <= set(user) and "applicationCredentialSecret" not in user
    assert "applicationCredentialSecret" in credential and "password" not in credential


EXISTING_ID, REUSED_ID, POOL_ID = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (1, 4, 6))


def with_kubeadm(raw: Any) -> None:
    """Let a control plane and a worker take over the addresses of kubeadm nodes. The worker also keeps the port."""
    addresses = {"controlplane": "10.20.0.11", "worker": "10.20.0.21"}
    old = [{"name": f"old-{role}", "role": role, "address": address} for role, address in addresses.items()]
    old.append({"name": "master-2", "role": "controlplane", "address": "10.20.0.51", "server": EXISTING_ID})
    raw |= {"kubeadm": {"nodes": old}, "secrets": {"importFrom": "machineSecrets"}}
    raw["waivers"] = OPEN
    raw["endpoint"] = "https://k8s.example.net:6443"
    raw["platform"] |= {"network": {"id": EXISTING_ID, "subnet": REUSED_ID}, "loadBalancerPool": POOL_ID}
    del raw["platform"]["externalNetwork"], raw["network"]["vip"]
    for node in raw["nodes"]:
        node["replaces"] = f"old-{node['role']}"
    raw["nodes"][1]["port"] = REUSED_ID


@cache
def migration_secrets() -> dict[str, str]:
    return SECRETS | {"machineSecrets": write_secrets_yaml(generate_secrets("v1.6"))}


def test_kubeadm_migration_reuses_the_openstack_credentials() -> None:
    resources = registered(valid("openstack", with_kubeadm), secrets=migration_secrets())
    cloud = json.loads(resources["talos-lifecycle", "machines"]["cloud"]["value"])
    assert cloud["auth_url"] == "https://cloud.example.net:5000/v3" and cloud["region"] == "RegionOne"
    assert cloud["auth"]["identity"]["application_credential"]["secret"] == SECRETS["openstackSecret"]
    assert (cloud["subnet"], cloud["ports"], cloud["pool"]) == (REUSED_ID, {"10.20.0.21": REUSED_ID}, POOL_ID)
    assert resources["Member", "cp-01"]["poolId"] == POOL_ID
    assert "cloud" not in registered(valid("openstack"), secrets=SECRETS)["talos-lifecycle", "machines"]


def test_address_is_reused_only_after_kubeadm_node_removal() -> None:
    resources = requests(valid("openstack", with_kubeadm), secrets=migration_secrets(), preview=True)
    waiting = {
        key for key, request in resources.items() if any("Departure::old-" in urn for urn in request.dependencies)
    }
    assert {("Port", "cp-01"), ("Member", "cp-01"), ("PortSecGroupAssociate", "worker-01")} <= waiting


def test_existing_vip_port_is_reused() -> None:
    def with_a_port(raw: Any) -> None:
        raw["platform"] |= {"vipPort": REUSED_ID, "floatingAddress": "203.0.113.10"}
        raw["waivers"] = OPEN

    resources = registered(valid("openstack", with_a_port), secrets=SECRETS)
    assert (
        "vip" not in of_kind(resources, "Port")
        and of_kind(resources, "FloatingIpAssociate")["api"]["portId"] == REUSED_ID
    )
