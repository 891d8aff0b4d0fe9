"""What becomes of a stack on OpenStack."""

import json
from collections.abc import Mapping
from functools import cache
from typing import Any

import pytest

from components.nodes.openstack import environment
from components.plan import contradictions
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.topology import load
from tests.components.mocked import registered, requests
from tests.topology.stacks import valid

SECRETS = {"openstackSecret": "not-to-be-shown"}
Found = Mapping[tuple[str, str], Mapping[str, Any]]
LISTED = [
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


def more(raw: Any) -> None:
    """Add a control plane that stays and one that retires, and say who may come in."""
    for number, retires in ((2, False), (3, True)):
        node = {"name": f"cp-0{number}", "role": "controlplane", "address": f"10.20.0.1{number}", "flavor": "m1.large"}
        raw["nodes"].append({**node, "retire": retires})
    raw["firewall"] = {"talosApi": "198.51.100.0/24"}


@cache
def small() -> Found:
    return registered(valid("openstack", more), secrets=SECRETS)


@cache
def whole() -> Found:
    return registered(valid("openstack-every-key"), secrets=SECRETS)


def of(found: Found, kind: str) -> dict[str, Mapping[str, Any]]:
    return {name: inputs for (each, name), inputs in found.items() if each == kind}


def test_a_server_boots_the_image_of_its_schematic_and_waits_for_its_configuration() -> None:
    (image,) = of(small(), "Image").values()
    assert image["imageSourceUrl"].endswith("/v1.13.9/openstack-amd64.qcow2") and image["diskFormat"] == "qcow2"
    for server in of(small(), "Instance").values():
        assert server["imageId"] == f"{image['name']}-id" and server["userData"] == "#cloud-config"
    (boot,) = of(whole(), "Instance")["worker-01"]["blockDevices"]
    assert (boot["volumeSize"], boot["volumeType"], boot["bootIndex"]) == (40, "ssd", 0)


def test_every_resource_says_its_region() -> None:
    ours = [inputs for (kind, _), inputs in {**small(), **whole()}.items() if {"flavorName", "networkId"} & set(inputs)]
    assert ours and all(inputs["region"] == "RegionOne" for inputs in ours)


def test_the_vip_is_reserved_and_only_control_planes_may_use_it() -> None:
    ports = of(small(), "Port")
    assert ports["vip"]["fixedIps"][0]["ipAddress"] == "10.20.0.5"
    pairs = {name: port.get("allowedAddressPairs") for name, port in ports.items()}
    vip = [{"ipAddress": "10.20.0.5"}]
    assert pairs == {"vip": None, "cp-01": vip, "cp-02": vip, "worker-01": []}


def test_servers_with_both_families_of_ip_have_an_address_in_a_subnet_of_each() -> None:
    made = registered(valid("openstack-dual-stack"), secrets=SECRETS)
    subnets = {name: (each["cidr"], each["gatewayIp"]) for name, each in of(made, "Subnet").items()}
    assert subnets == {"subnet": ("10.20.0.0/24", "10.20.0.1"), "subnet-ipv6": ("fd00:20::/64", "fd00:20::1")}
    assert of(made, "Subnet")["subnet-ipv6"]["ipVersion"] == 6
    assert {each["subnetId"] for each in of(made, "RouterInterface").values()} == {"subnet-id", "subnet-ipv6-id"}
    port = of(made, "Port")["cp-01"]
    assert port["fixedIps"] == [
        {"subnetId": "subnet-id", "ipAddress": "10.20.0.11"},
        {"subnetId": "subnet-ipv6-id", "ipAddress": "fd00:20::11"},
    ]
    assert port["allowedAddressPairs"] == [{"ipAddress": "10.20.0.5"}, {"ipAddress": "fd00:20::5"}]
    rules = [each for each in of(made, "SecGroupRule").values() if each.get("portRangeMin") == 50000]
    assert {(each["ethertype"], each["remoteIpPrefix"]) for each in rules} == {("IPv4", "0.0.0.0/0"), ("IPv6", "::/0")}


def test_a_network_that_exists_has_a_subnet_of_ipv6_too() -> None:
    def edit(raw: Any) -> None:
        raw["platform"]["network"] = {"id": OLD, "subnet": KEPT, "ipv6Subnet": POOL}
        del raw["platform"]["externalNetwork"]

    port = of(registered(valid("openstack-dual-stack", edit), secrets=SECRETS), "Port")["worker-01"]
    assert [each["subnetId"] for each in port["fixedIps"]] == [KEPT, POOL]


def test_only_control_planes_let_etcd_in_and_one_that_retires_until_it_has_left() -> None:
    rules = of(small(), "SecGroupRule")
    assert {rule["remoteIpPrefix"] for name, rule in rules.items() if "etcd" in name} == {
        "10.20.0.11/32",
        "10.20.0.12/32",
        "10.20.0.13/32",
    }
    assert not [name for name in rules if name.startswith("worker-") and ("etcd" in name or "6443" in name)]


def test_another_cni_has_its_own_ports_between_nodes_and_no_others() -> None:
    ports = {"tcp": [179], "udp": [4789], "ipip": True}
    stack = valid("openstack", lambda raw: raw["network"].update(cni="none", cniPorts=ports))
    rules = of(registered(stack, secrets=SECRETS), "SecGroupRule")
    found = {
        (rule["protocol"], rule.get("portRangeMin")) for name, rule in rules.items() if "worker-pod-network" in name
    }
    assert found == {("tcp", 179), ("udp", 4789), ("ipip", None)}


def test_the_firewall_of_the_stack_says_who_comes_in() -> None:
    def sources(found: Found, port: int) -> set[str]:
        return {
            rule["remoteIpPrefix"] for rule in of(found, "SecGroupRule").values() if rule.get("portRangeMin") == port
        }

    assert sources(small(), 50000) == {"10.20.0.0/24", "198.51.100.0/24"}
    assert sources(whole(), 50000) == sources(whole(), 6443) == {"0.0.0.0/0"}


def test_a_network_and_a_port_that_exist_are_used_and_not_made() -> None:
    assert not of(whole(), "Network") and not of(whole(), "Router")
    assert set(of(whole(), "Port")) == {"vip", "cp-01"}
    given = of(whole(), "PortSecGroupAssociate")["worker-01"]
    assert of(whole(), "Instance")["worker-01"]["networks"] == [{"port": given["portId"]}]
    assert given["securityGroupIds"][0] == "worker-id" and len(given["securityGroupIds"]) == 2


def test_pods_that_are_routed_pass_the_ports_with_their_own_addresses() -> None:
    assert {"ipAddress": "10.244.0.0/16"} in of(whole(), "Port")["cp-01"]["allowedAddressPairs"]
    assert "protocol" not in of(whole(), "SecGroupRule")["worker-pods-10.244.0.0/16"]


def test_the_load_balancer_is_at_the_address_in_the_certificate_before_the_control_planes() -> None:
    assert of(whole(), "LoadBalancer")["api"]["vipAddress"] == "10.20.0.6"
    assert {name: member["address"] for name, member in of(whole(), "Member").items()} == {"cp-01": "10.20.0.11"}
    assert of(whole(), "FloatingIpAssociate")["api"]["floatingIp"] == "203.0.113.10"


def test_volumes_are_attached_to_their_server() -> None:
    attached = {name: each["instanceId"] for name, each in of(whole(), "VolumeAttach").items()}
    assert attached == {"worker-01-data": "worker-01-id", "worker-01-logs": "worker-01-id"}


@pytest.mark.parametrize("stack", ["openstack", "openstack-every-key"])
def test_every_variable_that_the_provider_fills_gaps_from_is_refused_by_name(stack: str) -> None:
    faults = contradictions(environment(load(valid(stack))), dict.fromkeys(LISTED, "elsewhere"))
    assert sorted(fault.split()[3] for fault in faults) == sorted(LISTED)
    assert "elsewhere" not in "".join(faults)


def test_variables_that_say_what_the_stack_says_are_let_be() -> None:
    said = {"OS_AUTH_URL": "https://cloud.example.net:5000/v3", "OS_REGION_NAME": "RegionOne", "OS_USERNAME": "talos"}
    assert not contradictions(environment(load(valid("openstack-every-key"))), said)


def test_the_provider_asks_as_the_user_or_with_the_application_credential() -> None:
    user, credential = whole()["openstack", "openstack"], small()["openstack", "openstack"]
    assert {"userName", "password", "tenantName"} <= set(user) and "applicationCredentialSecret" not in user
    assert "applicationCredentialSecret" in credential and "password" not in credential


OLD, KEPT, POOL = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (1, 4, 6))


def taken_over(raw: Any) -> None:
    """A control plane and a worker get the addresses of kubeadm's, the worker with its port."""
    addresses = {"controlplane": "10.20.0.11", "worker": "10.20.0.21"}
    old = [{"name": f"old-{role}", "role": role, "address": where} for role, where in addresses.items()]
    old.append({"name": "master-2", "role": "controlplane", "address": "10.20.0.51", "server": OLD})
    raw |= {"kubeadm": {"nodes": old}, "secrets": {"importFrom": "machineSecrets"}}
    raw["backup"] = valid("kubeadm")["backup"]
    raw["endpoint"] = "https://k8s.example.net:6443"
    raw["platform"] |= {"network": {"id": OLD, "subnet": KEPT}, "loadBalancerPool": POOL}
    del raw["platform"]["externalNetwork"], raw["network"]["vip"]
    for node in raw["nodes"]:
        node["replaces"] = f"old-{node['role']}"
    raw["nodes"][1]["port"] = KEPT


@cache
def moving() -> dict[str, str]:
    return SECRETS | {"machineSecrets": write_secrets_yaml(generate_secrets("v1.13"))}


def test_servers_of_kubeadms_are_asked_for_by_who_asks_for_the_others() -> None:
    found = registered(valid("openstack", taken_over), secrets=moving())
    who = json.loads(found["talos-lifecycle", "machines"]["cloud"]["value"])
    assert who["auth_url"] == "https://cloud.example.net:5000/v3" and who["region"] == "RegionOne"
    assert who["auth"]["identity"]["application_credential"]["secret"] == SECRETS["openstackSecret"]
    assert (who["subnet"], who["ports"], who["pool"]) == (KEPT, {"10.20.0.21": KEPT}, POOL)
    assert found["Member", "cp-01"]["poolId"] == POOL
    assert "cloud" not in registered(valid("openstack"), secrets=SECRETS)["talos-lifecycle", "machines"]


def test_a_server_is_made_when_the_one_of_kubeadms_that_had_its_address_has_gone() -> None:
    found = requests(valid("openstack", taken_over), secrets=moving(), preview=True)
    waiting = {key for key, request in found.items() if any("Departure::old-" in each for each in request.dependencies)}
    assert {("Port", "cp-01"), ("Member", "cp-01"), ("PortSecGroupAssociate", "worker-01")} <= waiting


def test_a_port_that_keeps_the_vip_is_used_and_not_made() -> None:
    def with_a_port(raw: Any) -> None:
        raw["platform"] |= {"vipPort": KEPT, "floatingAddress": "203.0.113.10"}

    found = registered(valid("openstack", with_a_port), secrets=SECRETS)
    assert "vip" not in of(found, "Port") and of(found, "FloatingIpAssociate")["api"]["portId"] == KEPT
