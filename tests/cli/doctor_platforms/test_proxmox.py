"""The Proxmox VE checks, against responses shaped like those of pve-manager, pve-access-control and pve-storage 9."""

import re

import httpx
import pytest

from talos_stacks.findings import Severity
from tests.cli.doctor_platforms.support import deployed_state, diagnose, printed, problems
from tests.cli.support import ROOT
from tests.components.platforms.sites import SECRETS
from tests.docs.examples import guide_cluster
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster

GIB = 2**30
ROLE = re.search(r'--privs "([^"]+)"', (ROOT / "docs/how-to/proxmox.md").read_text())[1].split()


class Proxmox:
    """One host, prepared as the guide says."""

    def __init__(self):
        self.version, self.guests, self.pools, self.mappings = "9.0.3", set(), [], []
        self.acl, self.visible_guests = {"/": set(ROLE)}, []
        self.host = {"node": "pve", "status": "online", "maxcpu": 8, "maxmem": 64 * GIB, "mem": 4 * GIB}
        self.local = {"storage": "local", "type": "dir", "content": "iso,backup,import", "active": 1, "avail": 50 * GIB}
        self.lvm = {"storage": "local-lvm", "type": "lvmthin", "content": "images", "active": 1, "avail": 500 * GIB}
        self.bridges = [{"iface": "vmbr0", "type": "bridge"}]
        self.quorate, self.options = 1, {"allowed-tags": []}

    def __call__(self, request):
        assert request.headers["authorization"] == f"PVEAPIToken={SECRETS['proxmoxApiToken']}"
        query = request.url.params
        match request.url.path.removeprefix("/api2/json/").split("/"):
            case ["version"]:
                data = {"version": self.version, "release": self.version[:3], "repoid": "0123456789abcdef"}
            case ["cluster", "resources"]:
                data = {"node": [self.host], "vm": self.visible_guests}[query["type"]]
            case ["access", "permissions"]:  # The most specific entry of the ACL replaces inherited ones.
                nearest = max((path for path in self.acl if query["path"].startswith(path)), key=len)
                data = {query["path"]: dict.fromkeys(self.acl[nearest], 1)}
            case ["nodes", "pve", "storage"]:
                data = [self.local, self.lvm]
            case ["nodes", "pve", "network"] if query["type"] == "any_bridge":
                data = self.bridges
            case ["cluster", "nextid"] if int(query["vmid"]) in self.guests:
                return httpx.Response(400, json={"errors": {"vmid": f"VM {query['vmid']} already exists"}})
            case ["cluster", "nextid"]:
                data = query["vmid"]
            case ["pools"]:
                data = [{"poolid": pool} for pool in self.pools]
            case ["cluster", "mapping" | "options" | "status" as name, *_]:
                status = [{"type": "cluster", "quorate": self.quorate}, {"type": "node", "name": "pve", "online": 1}]
                data = {"mapping": self.mappings, "options": self.options, "status": status}[name]
            case _:
                pytest.fail(f"unexpected request: {request.url}")
        return httpx.Response(200, json={"data": data})


@pytest.fixture
def api():
    return Proxmox()


@pytest.fixture
def cluster():
    return small_cluster("proxmox")


def test_host_prepared_as_in_the_guide_passes(api, cluster):
    results = diagnose(api, cluster)
    assert {result.severity for result in results[:-1]} == {Severity.PASSED} and results[-1].check == "not checked"
    assert results[0].message == "Proxmox VE 9.0.3 at https://pve.example.internal:8006"


def test_all_problems_of_a_host_are_reported_together(api, cluster):
    api.version, api.guests, api.pools, api.local["content"] = "8.3.5", {121}, ["small"], "iso,backup"
    api.acl["/"] -= {"Sys.AccessNetwork", "VM.Config.HWType"}
    cluster["platform"]["bridge"], cluster["nodes"][0]["cores"] = "vmbr1", 16
    cluster["nodes"][1]["volumes"] = {"data": {"slot": 1, "size": 10, "datastore": "tank"}}
    results = diagnose(api, cluster)
    assert problems(results) == [
        "Proxmox VE 8.3.5 cannot download disk images",
        "the token lacks Sys.AccessNetwork on /nodes/pve",
        "the token lacks VM.Config.HWType on /vms/111 and /vms/121",
        "host pve starts no VM with more than 8 cores",
        "platform.imageDatastore: local cannot hold boot images on pve",
        "nodes[1].volumes.data.datastore: tank cannot hold VM disks on pve",
        "platform.bridge: vmbr1 is not a bridge on pve",
        "nodes[1].vmId: 121 already exists",
        "the pool small already exists, and the stack creates it",
    ]
    assert any("`pvesm set local --content iso,backup,import`" in result.hint for result in results)


def test_vm_with_the_nodes_id_and_name_is_not_called_an_orphan_without_a_state(api, cluster):
    api.guests = {121}
    api.visible_guests = [{"vmid": 121, "name": "small-worker", "node": "pve", "tags": "small;talos"}]
    (result,) = (result for result in diagnose(api, cluster) if result.severity is Severity.ERROR)
    assert result.message == "nodes[1].vmId: 121 already exists as small-worker on pve"
    assert result.hint.startswith("that VM may be in use, so keep it")


def test_privileges_may_come_from_the_pool_or_vlan(api, cluster):
    cluster["platform"]["vlan"] = 20
    api.acl = {"/": {"Sys.Audit", "Sys.Modify"}, "/pool/small": set(ROLE), "/storage": set(ROLE)}
    assert problems(diagnose(api, cluster)) == ["the token lacks SDN.Use on /sdn/zones/localnetwork/vmbr0/20"]
    api.acl["/sdn/zones/localnetwork/vmbr0/20"] = {"SDN.Use"}
    assert problems(diagnose(api, cluster)) == []


def test_host_that_reports_no_status_is_not_blamed_on_the_token(api, cluster):
    api.host = {"node": "pve", "status": "unknown"}
    assert "pvestatd" in next(result.hint for result in diagnose(api, cluster) if result.check == "hosts")


def test_token_with_privilege_separation_is_explained(api, cluster):
    api.acl, api.host = {"/": set()}, {"node": "pve", "status": "online"}
    results = diagnose(api, cluster)
    assert "--privsep 0" in next(result.hint for result in results if result.check == "privileges")
    assert problems(results, Severity.WARNING) == [
        "not checked: the capacity of pve",
        "not checked: the quorum of the Proxmox cluster",
        "not checked: the datacenter's tag options",
    ]


@pytest.mark.parametrize(
    ("host", "message"),
    [({"node": "pve1"}, "there is no host pve"), ({"status": "offline"}, "host pve is offline, so it was not checked")],
)
def test_unusable_host_is_reported_only_once(api, cluster, host, message):
    api.host |= host
    assert problems(diagnose(api, cluster)) == [message]


def test_cluster_without_quorum_fails_although_the_stacks_host_is_online(api, cluster):
    api.quorate = 0
    assert problems(diagnose(api, cluster)) == [
        "the Proxmox cluster has no quorum, so no VM can be created, changed or started"
    ]


def test_restricted_tags_are_reported(api, cluster, tmp_path):
    api.options = {"user-tag-access": {"user-allow": "existing"}, "allowed-tags": ["controlplane", "talos", "worker"]}
    assert problems(diagnose(api, cluster)) == ["the token may not set the tag small"]
    results = diagnose(api, cluster, deployed_state(cluster, tmp_path))
    (notice,) = problems(results, Severity.WARNING)
    assert problems(results) == [] and notice.startswith("the token may not set new tags, so the disks")
    api.acl["/"].add("Sys.Modify")
    results = diagnose(api, cluster)
    assert problems(results) == problems(results, Severity.WARNING) == []


def test_pci_mapping_needs_a_device_on_the_host(api, cluster):
    cluster["platform"]["pciMappings"] = ["gpu0", "gpu1"]
    cluster["nodes"][1]["pci"] = [{"mapping": "gpu0"}, {"mapping": "gpu1"}]
    api.mappings = [{"id": "gpu0", "map": ["id=10de:2204,node=pve2,path=0000:01:00.0"]}]
    assert problems(diagnose(api, cluster)) == [
        "nodes[1].pci[0].mapping: gpu0 is not a PCI mapping with a device on pve",
        "nodes[1].pci[1].mapping: gpu1 is not a PCI mapping with a device on pve",
    ]


def test_deployed_vms_need_no_free_id_or_space(api, cluster, tmp_path):
    api.lvm |= {"type": "lvm", "avail": 40 * GIB}
    api.host["mem"] = 60 * GIB
    results = diagnose(api, cluster)
    assert problems(results) == ["local-lvm on pve has 40 GiB free, and new disks need 64 GiB"]
    assert problems(results, Severity.WARNING) == ["host pve has 4.0 GiB of free memory, and needs 8.0 GiB"]
    state, api.guests, api.pools = deployed_state(cluster, tmp_path), {111, 121}, ["small"]
    next(resource for resource in state if resource["type"].endswith(":VmLegacy"))["outputs"]["disks"].append(None)
    results = diagnose(api, cluster, state)
    assert problems(results) == problems(results, Severity.WARNING) == []
    cluster["nodes"][1]["diskSize"] = 100
    assert problems(diagnose(api, cluster, state)) == ["local-lvm on pve has 40 GiB free, and new disks need 68 GiB"]


def test_failed_query_leaves_the_other_checks_running(api, cluster):
    def respond(request):
        return httpx.Response(500, json={"message": "timeout\n"}) if "storage" in request.url.path else api(request)

    results = diagnose(respond, cluster)
    assert (
        problems(results, Severity.WARNING) == ["not checked: Proxmox VE: timeout"]
        and len(problems(results, Severity.PASSED)) == 7
    )


@pytest.mark.parametrize(
    ("pool", "problem"),
    [("1abc", "the name of the pool 1abc does not start with a letter"), ("a/b", "the pool a/b has no parent")],
)
def test_pool_that_cannot_be_created_is_reported(api, cluster, pool, problem):
    cluster["platform"]["pool"] = pool
    assert problems(diagnose(api, cluster)) == [problem]


def test_content_type_is_not_suggested_for_a_datastore_that_drops_it(api, cluster):
    cluster["platform"]["imageDatastore"] = "local-lvm"
    (hint,) = (result.hint for result in diagnose(api, cluster) if result.severity == Severity.ERROR)
    assert hint.startswith("a datastore of type lvmthin never allows") and "pvesm" not in hint
    assert "available: local" in hint


@pytest.mark.parametrize(
    ("reason", "hint"),
    [
        ("unable to get local issuer certificate", "pve-root-ca.pem"),
        ("Hostname mismatch, certificate is not valid for 'pve.example.internal'.", "is not for this name"),
        ("IP address mismatch, certificate is not valid for '192.0.2.1'.", "is not for this name"),
    ],
)
def test_certificate_error_has_the_hint_for_its_cause(cluster, reason, hint):
    def fail(request):
        raise httpx.ConnectError(f"[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: {reason} (_ssl.c:1006)")

    assert hint in diagnose(fail, cluster)[0].hint


@pytest.mark.parametrize("system", ["Darwin", "Linux"])
def test_failed_connection_names_the_settings_of_macos_only_there(cluster, system, monkeypatch):
    def fail(request):
        raise httpx.ConnectError("All connection attempts failed")

    monkeypatch.setattr("platform.system", lambda: system)
    assert ("Local Network" in diagnose(fail, cluster)[0].hint) is (system == "Darwin")


def test_privileges_for_moving_the_cloud_init_drive_are_required(api, cluster):
    api.acl["/"] -= {"VM.Config.CDROM", "VM.Config.Cloudinit"}
    (problem,) = problems(diagnose(api, cluster))
    assert problem.startswith("the token lacks VM.Config.CDROM and VM.Config.Cloudinit on /vms/111")


def test_guide_shows_the_results_for_its_cluster(api):
    assert_documented("proxmox-doctor", printed(diagnose(api, guide_cluster("proxmox"))))


def test_token_that_cannot_delete_old_images_gets_only_a_warning(api, cluster):
    api.acl["/"] -= {"Datastore.Allocate"}
    results = diagnose(api, cluster)
    (warning,) = problems(results, Severity.WARNING)
    assert warning.startswith("the token lacks Datastore.Allocate on /storage/local,") and problems(results) == []


def test_only_the_vm_that_lacks_a_privilege_is_named(api, cluster):
    api.acl |= {"/pool": {"Pool.Allocate", "Pool.Audit"}, "/vms/121": set(ROLE) - {"VM.PowerMgmt"}}
    assert problems(diagnose(api, cluster)) == ["the token lacks VM.PowerMgmt on /vms/121"]
