"""The OpenStack checks, against what real services answered them in a project with default quotas."""

import copy
import re

import httpx
import pytest

from talos_stacks.findings import Severity
from tests.cli.doctor_platforms.support import deployed_state, diagnose, printed, problems
from tests.contract.openstack.recordings import load, response_of
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster

PUBLIC, UNKNOWN = "68644713-51bd-4ea6-a6c4-2a857d9c210b", "8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c13"
NETWORK = {"id": "8f0a2454-9beb-4b48-8f17-b3c6ed916e39", "subnet": "4211606e-7350-4f85-986a-b8055961aca9"}
GROUP = "607fc90f-dd9b-4f8c-8fc2-b6d29b9a4d59"


class OpenStack:
    """Replays the recording. A test can edit the answers."""

    def __init__(self):
        self.calls = {call["url"]: call for call in load("doctor")}

    def __call__(self, request):
        is_login = request.method == "POST"  # Only this URL comes from the stack file.
        return response_of(next(iter(self.calls.values())) if is_login else self.calls[str(request.url)])

    def answer(self, url_part):
        (call,) = (call for call in self.calls.values() if url_part in call["url"])
        return call["answer"]


@pytest.fixture
def api():
    return OpenStack()


def with_new_network():
    cluster = small_cluster("openstack")
    cluster["apiServer"], cluster["endpoint"] = {"loadBalancers": ["10.30.0.5"]}, "https://10.30.0.5:6443"
    cluster["platform"] |= {"externalNetwork": PUBLIC, "loadBalancer": True, "floatingAddress": "203.0.113.177"}
    cluster["platform"] |= {"availabilityZone": "nova", "bootVolume": {"size": 40, "type": "__DEFAULT__"}}
    cluster["nodes"][1]["volumes"] = {"data": {"size": 100}}
    cluster["waivers"] = [{"check": "open-security-groups", "reason": "a test"}]
    return cluster


def in_existing_network():
    cluster = small_cluster("openstack")
    del cluster["platform"]["externalNetwork"]
    cluster["platform"] |= {"network": copy.copy(NETWORK), "securityGroups": [GROUP]}
    return cluster


def with_wrong_names():
    cluster = small_cluster("openstack")
    cluster["network"]["vip"] = "10.30.0.5"
    cluster["platform"] |= {"externalNetwork": NETWORK["id"], "availabilityZone": "az9", "securityGroups": [UNKNOWN]}
    cluster["platform"] |= {"floatingAddress": "203.0.113.10"}
    cluster["nodes"][0]["flavor"] = "m1.lage"
    cluster["nodes"][1] |= {"flavor": "diskless", "volumes": {"data": {"size": 2000, "type": "ssd"}}}
    return cluster


@pytest.mark.parametrize("cluster", [with_new_network, in_existing_network])
def test_cluster_that_fits_the_project_passes(api, cluster):
    results = diagnose(api, cluster())
    assert {result.severity for result in results[:-1]} == {Severity.PASSED} and results[-1].check == "not checked"


def test_all_wrong_names_are_reported_together(api):
    results = diagnose(api, with_wrong_names())
    assert problems(results) == [
        "nodes[0].flavor: m1.lage is not the name of exactly one flavor",
        "nodes[1].flavor: diskless has a disk of 0 GiB, and Talos needs 10",
        "platform.externalNetwork: the network own is not external",
        f"OpenStack failed to show platform.securityGroups[0]: Security group {UNKNOWN} does not exist",
        "the project has no floating IP 203.0.113.10",
        "platform.availabilityZone: az9 is not an available zone",
        "the project has no volume type ssd",
        "GiB of volumes: the update adds 2000, but 0 of 1000 are in use",
    ]
    assert any('did you mean "m1.large"' in result.hint for result in results)


def test_same_mistake_of_several_nodes_is_one_result(api):
    cluster = in_existing_network()
    for node in cluster["nodes"]:
        node["flavor"] = "m1.lage"
    assert problems(diagnose(api, cluster)) == [
        "nodes[0].flavor and nodes[1].flavor: m1.lage is not the name of exactly one flavor"
    ]


def test_port_must_exist_and_have_the_nodes_address_but_may_be_attached(api):
    cluster, port = in_existing_network(), {}
    cluster["nodes"][1]["port"], address = UNKNOWN, cluster["nodes"][1]["address"]

    def respond(request):
        if not request.url.path.endswith(f"/ports/{UNKNOWN}"):
            return api(request)
        return httpx.Response(200 if port else 404, json={"port": port})

    assert problems(diagnose(respond, cluster)) == [f"nodes[1].port: {UNKNOWN} is not a port of this project"]
    port |= {"device_id": "kubeadm-server", "fixed_ips": [{"ip_address": "10.30.0.250"}]}
    assert problems(diagnose(respond, cluster)) == [f"nodes[1].port: {UNKNOWN} does not have the address {address}"]
    port["fixed_ips"].append({"ip_address": address})
    assert problems(diagnose(respond, cluster)) == []


def test_subnet_must_match_the_nodes_network(api):
    api.answer("/subnets/")["subnet"]["cidr"] = "10.31.0.0/24"
    assert problems(diagnose(api, in_existing_network())) == [
        "platform.network.subnet: the subnet is 10.31.0.0/24, but network.nodes is 10.30.0.0/24"
    ]


def test_network_without_port_security_must_be_declared(api):
    cluster = in_existing_network()
    api.answer(f"/networks/{NETWORK['id']}")["network"]["port_security_enabled"] = False
    (message,) = problems(diagnose(api, cluster))
    assert "portSecurity is not false" in message
    cluster["platform"]["network"]["portSecurity"], cluster["platform"]["securityGroups"] = False, []
    assert problems(diagnose(api, cluster)) == []


def test_wrong_region_lists_the_clouds_regions(api):
    cluster = with_new_network()
    cluster["platform"]["region"] = "RegionTwo"
    (result,) = diagnose(api, cluster)
    assert result.severity == Severity.ERROR and "available: RegionOne" in result.hint


def test_reader_of_an_old_cloud_without_octavia_fails(api):
    token = api.answer("/auth/tokens")["token"]
    token["roles"] = [role for role in token["roles"] if role["name"] == "reader"]
    token["catalog"] = [service for service in token["catalog"] if service["type"] != "load-balancer"]
    next(call for call in api.calls.values() if call["url"].endswith("/v2.1/"))["answer"]["version"]["version"] = "2.60"
    assert problems(diagnose(api, with_new_network())) == [
        "the region RegionOne has no load-balancer service",
        "the compute API has version 2.60, and `bootVolume.type` needs 2.67",
        "the credentials have the roles reader, but not member",
    ]


def test_quota_counts_only_what_the_stack_lacks(api, tmp_path):
    for path in ("/v2.1/limits", "/v3/limits"):
        limits = api.answer(path)["limits"]["absolute"]
        limits |= dict.fromkeys(limits.keys() - {"maxServerGroupMembers"}, 0)
    for entry in api.answer("/details")["quota"].values():
        entry |= {"limit": 0, "used": 0}
    api.answer("/lbaas/quotas/")["quota"]["load_balancer"] = 0

    def added(state=()):
        lines = problems(diagnose(api, cluster, state))
        return [re.sub(r"(.+): the update adds (\d+), .*", r"\2 \1", line) for line in lines]

    cluster = with_new_network()
    state = deployed_state(cluster, tmp_path)
    rules = sum(resource["type"].endswith(":SecGroupRule") for resource in state) + 2 * 2  # with Neutron's egress rules
    assert added() == [
        *("2 servers", "2 server groups", "8 cores", "16384 MiB of memory"),
        *("1 networks", "1 routers", "1 subnets", "2 security groups", f"{rules} security group rules", "4 ports"),
        *("3 volumes", "180 GiB of volumes", "1 load balancers"),
    ]
    assert added(state) == []
    cluster["nodes"][1] |= {"flavor": "m1.xlarge", "volumes": {"data": {"size": 150}}}
    assert added(state) == ["4 cores", "8192 MiB of memory", "50 GiB of volumes"]


def test_guide_shows_the_results_for_a_prepared_project(api):
    assert_documented("openstack-doctor", printed(diagnose(api, with_new_network())))
