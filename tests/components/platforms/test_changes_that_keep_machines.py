"""Changes of the stack file that must leave a machine, or the address that it gets, as it is."""

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import OPEN_FORWARDS, small_cluster
from tests.versions import NEXT_TALOS_PATCH

pytestmark = pytest.mark.slow


def deploy(cluster, folder):
    stack = Deployment(Site(cluster["platform"]["kind"], folder, cluster))
    stack.up(cluster)
    return stack


def kinds(steps):
    return {(step.operation, step.kind) for step in steps}


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("openstack", {("create", "Image"), ("delete", "Image")}),
        ("scaleway", {("create", "Snapshot"), ("create", "Image")}),
    ],
)
def test_new_talos_version_changes_only_the_boot_image(kind, expected, tmp_path):
    cluster = small_cluster(kind)
    stack = deploy(cluster, tmp_path)
    cluster["versions"]["talos"] = NEXT_TALOS_PATCH
    assert kinds(stack.preview(cluster)) == expected


def test_permanently_open_ports_on_scaleway_only_add_forwards(tmp_path):
    cluster = small_cluster("scaleway") | OPEN_FORWARDS
    cluster["platform"]["talosApi"] = {"open": "during-up"}
    stack = deploy(cluster, tmp_path)
    cluster["platform"]["talosApi"] = {"open": True}
    assert kinds(stack.preview(cluster)) == {("create", "PublicGatewayPatRule")}


def test_proxmox_vm_with_dhcp_has_no_cloud_init_drive_and_its_successor_keeps_the_mac_address(tmp_path):
    cluster = small_cluster("proxmox")
    cluster["platform"]["dhcp"] = True
    del cluster["network"]["gateway"]
    for number, node in enumerate(cluster["nodes"], 1):
        node["mac"] = f"bc:24:11:00:01:0{number}"
    stack = deploy(cluster, tmp_path)
    cluster["nodes"][1]["bios"] = "seabios"
    assert stack.up(cluster) == [Step("replace", "VmLegacy", "small-worker")]
    vm = Store(stack.site.path).read()["vms"]["121"]["has"]
    assert vm["networkDevices"][0]["macAddress"] == "BC:24:11:00:01:02" and not vm.get("initialization")
