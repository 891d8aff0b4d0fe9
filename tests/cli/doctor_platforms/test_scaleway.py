"""The Scaleway checks, against responses shaped like the recordings of its provider and the types of its SDK."""

import httpx
import pytest

from talos_stacks.findings import Severity
from tests.cli.doctor_platforms.support import deployed_state, diagnose, printed, problems
from tests.docs.examples import guide_cluster
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster

DENIED = {"message": "insufficient permissions", "type": "permissions_denied"}
LISTS = {"servers", "volumes", "vpcs", "private-networks", "ips", "gateways", "lbs", "instances"}


class Scaleway:
    """An empty project with a reserved gateway address. Requests to the APIs in ``denied`` are forbidden."""

    def __init__(self):
        self.denied, self.stock, self.used = set(), {}, {}
        self.address = {"address": "203.0.113.10"}
        self.quota = [{"name": "cp_servers_type_PRO2_XXS", "limits": [{"global": True, "limit": 2}]}]
        self.types = {
            "PRO2-XXS": {"arch": "x86_64", "ncpus": 2, "ram": 2**33},
            "COPARM1-2C-8G": {"arch": "arm64", "ncpus": 2, "ram": 2**33},
            "STARDUST1-S": {"arch": "x86_64", "ncpus": 1, "ram": 2**30},
        }

    def __call__(self, request):
        api, *path = request.url.path.split("/")[1:]
        if api in self.denied:
            return httpx.Response(403, json=DENIED)
        match path:
            case [*_, "products", "servers"]:
                body = {"servers": self.types}
            case [*_, "availability"]:
                body = {"servers": {name: {"availability": self.stock.get(name, "available")} for name in self.types}}
            case [*_, "dashboard"]:
                body = {"dashboard": {"servers_by_types": self.used}}
            case ["v3", "projects", _]:
                body = {"organization_id": "organization"}
            case ["v1alpha1", "quota"]:
                body = {"quota": self.quota, "total_count": len(self.quota)}
            case [*_, "ips", _] if self.address:
                body = self.address
            case [*_, collection] if collection in LISTS:
                body = {collection.replace("-", "_"): [], "total_count": 0}
            case _:
                return httpx.Response(404, json={"message": "resource is not found", "type": "not_found"})
        return httpx.Response(200, json=body)


@pytest.fixture
def api():
    return Scaleway()


@pytest.fixture
def cluster():
    return small_cluster("scaleway")


def test_prepared_project_passes_every_check(api, cluster):
    results = diagnose(api, cluster)
    assert {result.severity for result in results[:-1]} == {Severity.PASSED} and results[-1].check == "not checked"


def test_all_problems_of_a_project_are_reported_together(api, cluster):
    api.denied, api.stock, api.used = {"block", "ipam", "lb"}, {"PRO2-XXS": "shortage"}, {"PRO2-XXS": 2}
    api.address = {"address": "203.0.113.99", "gateway_id": "other"}
    cluster["nodes"][1]["type"] = "PRO2-XSS"
    cluster["nodes"].append({"name": "arm", "role": "worker", "address": "10.30.0.122", "type": "COPARM1-2C-8G"})
    assert problems(diagnose(api, cluster)) == [
        "the key lacks BlockStorageFullAccess and IPAMFullAccess in the project",
        "platform.gateway.ip has the address 203.0.113.99, not 203.0.113.10",
        "platform.gateway.ip is in use by the gateway other",
        "nodes[0].type: PRO2-XXS is out of stock in fr-par-1",
        'nodes[1].type: PRO2-XSS is not an Instance type in fr-par-1 (did you mean "PRO2-XXS"?)',
        "nodes[2].type: COPARM1-2C-8G is an arm64 type, but the node's image is for amd64",
        "the update adds 1 PRO2-XXS Instance, but 2 of 2 are in use",
    ]


def test_unknown_address_and_small_type_are_reported(api, cluster):
    api.address, cluster["nodes"][0]["type"] = None, "STARDUST1-S"
    results = diagnose(api, cluster)
    assert problems(results) == [
        f"platform.gateway.ip: {cluster['platform']['gateway']['ip']} does not exist in fr-par-1"
    ]
    assert problems(results, Severity.WARNING) == [
        "STARDUST1-S has 1 vCPU and 1 GiB, and Talos needs 2 vCPUs and 2 GiB",
        "not checked: no quota is named after STARDUST1-S",
    ]


@pytest.mark.parametrize(
    ("quota", "is_enough"),
    [
        ({"limit": 1}, False),
        ({"unlimited": True}, True),
        ({"limits": [{"zone": "nl-ams-1", "limit": 0}, {"zone": "fr-par-1", "limit": 2}]}, True),
        ({"limits": [{"region": "fr-par", "limit": 0}]}, False),
    ],
)
def test_quota_of_the_stacks_zone_applies(api, cluster, quota, is_enough):
    api.quota = [{"name": "instances_pro2_xs", "limit": 0}, {"name": "instances_pro2_xxs", **quota}]
    assert (problems(diagnose(api, cluster)) == []) == is_enough


def test_stock_and_quota_are_checked_in_each_nodes_zone(api, cluster):
    cluster["zones"] = {"fr-par-1": {}, "fr-par-2": {}, "fr-par-3": {}}
    cluster["endpoint"] = "https://k8s.example.net:6443"
    template = cluster["nodes"][0]
    cluster["nodes"] = [
        template | {"name": f"cp-{n}", "address": f"10.30.0.1{n}", "zone": f"fr-par-{n}"} for n in (1, 2, 3)
    ]

    def sold_out_in_one_zone(request):
        api.stock = {"PRO2-XXS": "shortage"} if "/fr-par-3/" in request.url.path else {}
        return api(request)

    assert problems(diagnose(sold_out_in_one_zone, cluster)) == [
        "nodes[2].type: PRO2-XXS is out of stock in fr-par-3",
        "the update adds 3 PRO2-XXS Instances, but 0 of 2 are in use",
    ]
    api.stock = {}
    api.quota[0]["limits"] = [{"zone": f"fr-par-{n}", "limit": int(n != 2)} for n in (1, 2, 3)]
    assert problems(diagnose(api, cluster)) == ["fr-par-2: the update adds 1 PRO2-XXS Instance, but 0 of 0 are in use"]


def test_key_without_organization_rights_skips_the_quota(api, cluster):
    api.denied = {"account", "iam"}
    results = diagnose(api, cluster)
    assert problems(results) == []
    assert problems(results, Severity.WARNING) == ["not checked: the key may not read the Organization's quotas"]


def test_deployed_instances_need_no_quota_or_stock(api, cluster, tmp_path):
    api.stock, api.used, api.address["gateway_id"] = {"PRO2-XXS": "shortage"}, {"PRO2-XXS": 2}, "own"
    assert problems(diagnose(api, cluster, deployed_state(cluster, tmp_path))) == []


def test_foundation_needs_only_the_permissions_of_its_parts(api, cluster):
    api.denied = {"instance", "ipam", "rdb"}
    foundation = {"name": "small", "network": {"subnet": "10.30.0.0/24"}}
    foundation |= {key: cluster["platform"][key] for key in ("project", "zone")}
    assert problems(diagnose(api, foundation, part="foundation")) == ["the key lacks IPAMFullAccess in the project"]


def test_guide_shows_the_results_for_its_cluster(api):
    api.types["DEV1-M"], api.denied = {"arch": "x86_64", "ncpus": 3, "ram": 2**32}, {"account", "iam"}
    assert_documented("scaleway-doctor", printed(diagnose(api, guide_cluster("scaleway"))))
