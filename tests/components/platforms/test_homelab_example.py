"""The VMs, the images and the machine configs of the example stack ``homelab``."""

import re

import pytest
import yaml

from tests.components.mocked import plain, registered
from tests.components.platforms.sites import SECRETS
from tests.e2e.support.rehearsal import example_topology

pytestmark = pytest.mark.slow

CONTROL_PLANE, GPU = "talos-controlplane-01", "talos-gpu-01"
CLUSTER = example_topology("homelab")
NODES = {node["name"]: node for node in CLUSTER["nodes"]}


@pytest.fixture(scope="module")
def inputs():
    """Return the inputs of all resources of a kind, by name."""
    resources = plain(registered(CLUSTER, secrets=SECRETS))
    return lambda wanted: {name: values for (kind, name), values in resources.items() if kind == wanted}


@pytest.mark.parametrize("name", NODES)
def test_vm_has_the_settings_that_talos_needs(inputs, name):
    vm = inputs("VmLegacy")[name]
    assert vm["memory"] == {"dedicated": NODES[name]["memory"], "floating": 0}
    assert (vm["machine"], vm["bios"], vm["cpu"]["type"]) == ("q35", "ovmf", "x86-64-v2-AES")
    assert vm["efiDisk"] == {"datastoreId": "local-lvm", "type": "4m", "preEnrolledKeys": False}
    assert vm["agent"]["enabled"] and vm["agent"]["waitForIp"] == {"disabled": True} and vm["stopOnDestroy"]
    assert [vm["disks"][0][key] for key in ("discard", "ssd", "iothread")] == ["on", True, True]
    assert vm["vmId"] == int(NODES[name]["address"].rpartition(".")[2])


def test_only_the_gpu_node_has_the_device_and_its_modules(inputs):
    devices = {name: vm["hostpcis"] for name, vm in inputs("VmLegacy").items() if vm.get("hostpcis")}
    assert devices == {GPU: [{"device": "hostpci0", "mapping": "gpu0", "pcie": True, "rombar": True, "xvga": False}]}
    applies = inputs("ConfigurationApply")
    assert [name for name in NODES if "nvidia_uvm" in applies[name]["machineConfigurationInput"]] == [GPU]


def test_each_schematic_has_one_image_named_after_cluster_version_and_schematic(inputs):
    images, talos = inputs("File").values(), CLUSTER["versions"]["talos"]
    assert [image["contentType"] for image in images] == ["import", "import"]
    for image in images:
        schematic = image["url"].split("/")[4]
        assert re.fullmatch(rf"homelab-\w{{8}}-talos-{talos}-{schematic[:8]}-nocloud-amd64.qcow2", image["fileName"])


@pytest.mark.parametrize("name", NODES)
def test_interface_has_the_address_and_the_route_and_the_vip_only_on_the_control_plane(inputs, name):
    documents = yaml.safe_load_all(inputs("ConfigurationApply")[name]["machineConfigurationInput"])
    by_kind = {document.get("kind"): document for document in documents}
    assert by_kind["LinkConfig"]["addresses"] == [{"address": f"{NODES[name]['address']}/24"}]
    assert by_kind["LinkConfig"]["routes"] == [{"gateway": "192.168.1.1"}]
    assert ("Layer2VIPConfig" in by_kind) is (name == CONTROL_PLANE)
