"""A VM's own datastore, network, cache mode, serial number and disk for /var, on a fake Proxmox VE."""

from contextlib import contextmanager
from types import SimpleNamespace

import pulumi
import pytest
import yaml
from talos_stacks.components.nodes.proxmox.changes import rewires

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import with_pending
from talos_stacks.topology import load
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

UPDATE = Step("update", "VmLegacy", "small-worker")
PLACED = {
    "datastore": "local-zfs",
    "bridge": "vmbr7",
    "vlan": 30,
    "diskSize": 5,
    "ephemeral": {"size": 50, "cache": "unsafe"},
    "onBoot": False,
}


def cluster(**keys):
    """Return the small cluster with a worker that has its own place. None removes a key."""
    topology = small_cluster("proxmox") | {"manifests": {}}
    topology["nodes"][1] |= {key: value for key, value in (PLACED | keys).items() if value is not None}
    return topology


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    stack = Deployment(Site("proxmox", tmp_path_factory.mktemp("proxmox")))
    stack.up(cluster())
    return stack


@pytest.fixture
def stack(deployed, tmp_path):
    return deployed.copy(tmp_path)


@contextmanager
def worker_vm(stack):
    with Store(stack.site.path).transaction() as proxmox:
        yield proxmox["vms"]["121"]


def test_node_overrides_zone_overrides_role_overrides_platform():
    topology = small_cluster("proxmox")
    topology["platform"]["vlan"] = 9
    topology["roles"] = {
        "controlplane": {"nodes": {"datastore": "fast"}},
        "worker": {"nodes": {"datastore": "role", "bridge": "role", "vlan": 1}},
    }
    topology["zones"] = {"a": {"nodes": {"bridge": "zone", "vlan": 2}}}
    for node in topology["nodes"]:
        node["zone"] = "a"
    topology["nodes"][1]["vlan"] = 0
    loaded = load(topology)
    places = [(loaded.platform.datastore_of(node), loaded.platform.networks_of(node)) for node in loaded.nodes]
    assert places == [("fast", [("zone", 2)]), ("role", [("zone", None)])]


def test_new_vm_gets_its_own_place(stack):
    with worker_vm(stack) as vm:
        has = vm["has"]
    disks = [(disk["interface"], disk["datastoreId"], disk["size"], disk["cache"]) for disk in has["disks"]]
    assert disks == [("scsi0", "local-zfs", 5, "none"), ("scsi1", "local-zfs", 50, "unsafe")]
    assert {has[name]["datastoreId"] for name in ("efiDisk", "initialization")} == {"local-zfs"}
    assert (has["networkDevices"][0]["bridge"], has["networkDevices"][0]["vlanId"]) == ("vmbr7", 30)
    assert not has["onBoot"]


def test_serial_number_keeps_the_uuid_and_stays_with_the_cache_mode_without_its_key(stack):
    with worker_vm(stack) as vm:  # as in the web interface, without a refresh
        vm["has"]["smbios"] = {"family": "mine", "uuid": vm["uuid"]}
    assert stack.up(cluster(smbiosSerial=True, diskCache="writeback")) == [UPDATE]
    stack.refresh()
    assert stack.preview(cluster(smbiosSerial=True, diskCache="writeback")) == stack.up(cluster()) == []
    with worker_vm(stack) as vm:
        assert vm["has"]["smbios"] == {"family": "mine", "serial": "h=small-worker;i=121", "uuid": vm["uuid"]}
        assert [disk["cache"] for disk in with_pending(vm)["disks"]] == ["writeback", "unsafe"]
    assert stack.up(cluster(smbiosSerial=False)) == [UPDATE]
    with worker_vm(stack) as vm:
        assert (vm["has"]["smbios"].get("serial") or None, vm["has"]["smbios"]["uuid"]) == (None, vm["uuid"])


def test_disk_for_var_is_never_detached(stack):
    with pytest.raises(pulumi.RunError, match=r"nodes\[1\].ephemeral: is missing, but /var of small-worker is on its"):
        stack.up(cluster(ephemeral=None, diskSize=32))


def test_own_names_of_a_new_vm_are_checked(stack, tmp_path, monkeypatch):
    stores = {name: {"content": ["images", "import"]} for name in ("local", "local-lvm", "local-zfs")}
    (tmp_path / "site.yaml").write_text(yaml.safe_dump({"datastores": stores, "bridges": ["vmbr0", "vmbr7"]}))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    topology = cluster()
    added = {"name": "added", "address": "10.30.0.122", "datastore": "tank", "bridge": "vmbr8"}
    topology["nodes"].append(topology["nodes"][1] | added)
    with pytest.raises(
        pulumi.RunError, match=r"(?s)nodes\[2\].datastore: tank cannot .*nodes\[2\].bridge: vmbr8 is not"
    ):
        stack.preview(topology)


@pytest.mark.parametrize(
    ("devices", "expected"),
    [
        ([{"bridge": "vmbr0", "vlanId": 7}, {"bridge": "vmbr1"}], False),
        ([{"bridge": "vmbr1", "vlanId": 7}], True),
        ([{"bridge": "vmbr0"}], True),
    ],
)
def test_another_bridge_or_vlan_can_cut_a_node_off(devices, expected):
    old = {"networkDevices": [{"bridge": "vmbr0", "vlanId": 7.0}]}
    assert rewires(SimpleNamespace(old_outputs=old, new_inputs={"networkDevices": devices})) is expected


def test_vm_as_people_have_it_is_adopted_unchanged_or_its_differences_are_named(stack):
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["pools"].clear()
        has = proxmox["vms"]["121"]["has"]
        has["networkDevices"][0] |= {"trunks": "40;50", "mtu": 9000}
        has["memory"]["hugepages"] = "2"
        has["hostpcis"] = [{"device": "hostpci0", "id": "0000:01:00"}]
        has["smbios"] = {"serial": "theirs", "uuid": proxmox["vms"]["121"]["uuid"]}

    def adopting(**keys):
        topology = cluster(adopt=True, vmId=121, **keys)
        topology["nodes"][0] |= {"adopt": True, "vmId": 111}
        return topology

    wrong = adopting(datastore=None, bridge=None, vlan=None, smbiosSerial=True, ephemeral={"size": 60})
    with pytest.raises(pulumi.RunError) as caught:
        Deployment(stack.site).preview(wrong)
    assert sorted(line.strip().partition("; use")[0] for line in str(caught.value).splitlines()[1:]) == [
        "nodes[1].bridge: vmbr0 does not match small-worker, which has vmbr7",
        "nodes[1].datastore: local-lvm does not match small-worker, which has local-zfs",
        "nodes[1].ephemeral.datastore: local-lvm does not match small-worker, which has local-zfs",
        "nodes[1].ephemeral.size: 60 does not match small-worker, which has 50",
        'nodes[1].smbiosSerial: "h=small-worker;i=121" does not match small-worker, which has theirs',
        "nodes[1].vlan: 0 does not match small-worker, which has 30",
    ]
    adopter = Deployment(stack.site)
    adopter.up(adopting())
    assert (adopter.up(cluster()), stack.site.machines.calls) == ([], [])
    with worker_vm(stack) as vm:
        for name in ("disks", "hostpcis", "memory", "networkDevices", "smbios"):
            assert vm["has"][name] == has[name]


def test_adopted_disk_for_var_without_a_serial_number_is_never_detached(stack):
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["pools"].clear()
        proxmox["vms"]["121"]["has"]["disks"][1]["serial"] = ""
    topology, adopter = cluster(adopt=True, vmId=121), Deployment(stack.site)
    topology["nodes"][0] |= {"adopt": True, "vmId": 111}
    adopter.up(topology)
    assert adopter.preview(cluster()) == []
    with pytest.raises(pulumi.RunError, match="/var of small-worker is on its disk scsi1"):
        adopter.preview(cluster(ephemeral=None, diskSize=32))
