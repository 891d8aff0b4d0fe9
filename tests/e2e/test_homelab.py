"""The homelab stack on a simulated Proxmox VE, under its own addresses."""

import sys
from collections.abc import Iterator

import pytest
import yaml

from tests.e2e.support.killing import output_of, started
from tests.e2e.support.rehearsal import LONGEST_RUN, Json, Rehearsal, name_of
from tests.waiting import eventually

pytestmark = pytest.mark.stack

EXTRA_CONTROL_PLANES = [
    {
        "name": f"talos-controlplane-0{n}",
        "role": "controlplane",
        "address": f"192.168.1.1{n}4",
        "cores": 2,
        "memory": 4096,
    }
    for n in (2, 3)
]


@pytest.fixture(scope="module")
def homelab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("homelab"), "homelab")
    with rehearsal.living():
        yield rehearsal


def inputs(rehearsal: Rehearsal, kind: str) -> dict[str, Json]:
    """Return the inputs of all resources of a kind, by resource name."""
    found = (resource for resource in rehearsal.state() if resource["type"].endswith(f":{kind}"))
    return {name_of(resource["urn"]).split(maxsplit=1)[1]: resource["inputs"] for resource in found}


def test_every_vm_has_the_shape_that_talos_needs(homelab: Rehearsal) -> None:
    machines = inputs(homelab, "VmLegacy")
    assert {name: vm["memory"] for name, vm in machines.items()} == {
        "talos-controlplane-01": {"dedicated": 8192, "floating": 0},
        "talos-worker-01": {"dedicated": 8192, "floating": 0},
        "talos-gpu-01": {"dedicated": 12288, "floating": 0},
    }
    for name, vm in machines.items():
        assert (vm["machine"], vm["bios"]) == ("q35", "ovmf")
        assert vm["efiDisk"] == {"datastoreId": "local-lvm", "type": "4m", "preEnrolledKeys": False}
        assert vm["cpu"]["type"] == "x86-64-v2-AES"
        assert vm["agent"]["enabled"] is True and vm["stopOnDestroy"] is False
        assert {key: vm["disks"][0][key] for key in ("discard", "ssd", "iothread")} == {
            "discard": "on",
            "ssd": True,
            "iothread": True,
        }
        address = vm["initialization"]["ipConfigs"][0]["ipv4"]["address"]
        assert vm["vmId"] == int(address.split("/")[0].split(".")[3]), name


def test_only_the_gpu_node_has_the_device_the_modules_and_its_own_image(homelab: Rehearsal) -> None:
    machines = inputs(homelab, "VmLegacy")
    devices = {name: vm.get("hostpcis", []) for name, vm in machines.items()}
    assert devices.pop("talos-gpu-01") == [
        {"device": "hostpci0", "mapping": "gpu0", "pcie": True, "rombar": True, "xvga": False}
    ]
    assert not any(devices.values())
    with_modules = {name for name, text in homelab.configurations().items() if "nvidia" in text}
    assert with_modules == {"talos-gpu-01"}
    assert len(inputs(homelab, "File")) == 2, "one image for each distinct schematic"


def test_an_image_is_a_qcow2_named_after_version_and_schematic(homelab: Rehearsal) -> None:
    for image in inputs(homelab, "File").values():
        assert image["contentType"] == "import"
        schematic = image["url"].split("/")[4]
        assert image["fileName"] == f"talos-v1.13.9-{schematic[:8]}-nocloud-amd64.qcow2"


def test_the_interface_is_declared_whole_with_the_vip_on_the_control_plane_only(homelab: Rehearsal) -> None:
    documents = {name: list(yaml.safe_load_all(text)) for name, text in homelab.configurations().items()}
    for name, found in documents.items():
        interface = found[0]["machine"]["network"]["interfaces"][0]
        assert interface["addresses"] == [f"{homelab.node(name)['address']}/24"]
        assert interface["routes"] == [{"network": "0.0.0.0/0", "gateway": "192.168.1.1"}]
        assert ("vip" in interface) is (name == "talos-controlplane-01")


def test_another_run_and_a_refresh_change_nothing(homelab: Rehearsal) -> None:
    assert homelab.steps("--refresh") == {}


def test_a_preview_says_that_the_only_control_plane_reboots(homelab: Rehearsal) -> None:
    homelab.node("talos-controlplane-01")["cores"] += 2
    homelab.save()
    said = homelab.pulumi("preview", "--non-interactive")
    homelab.node("talos-controlplane-01")["cores"] -= 2
    homelab.save()
    assert "cores: needs a reboot (talos-controlplane-01); the Kubernetes API is away meanwhile" in said


def test_a_new_talos_version_replaces_no_vm(homelab: Rehearsal) -> None:
    homelab.topology["versions"]["talos"] = "v1.13.8"
    homelab.save()
    steps = homelab.steps()
    homelab.topology["versions"]["talos"] = "v1.13.9"
    homelab.save()
    assert not [name for name, op in steps.items() if "replace" in op]
    assert not [name for name in steps if name.startswith("VmLegacy")]


def test_the_vm_of_the_only_control_plane_is_not_replaced(homelab: Rehearsal) -> None:
    homelab.node("talos-controlplane-01")["vmId"] = 501
    homelab.save()
    before = len(homelab.journal("power-off"))
    output = homelab.up(fails=True)
    del homelab.node("talos-controlplane-01")["vmId"]
    homelab.save()
    assert "it is the last voter, and has the only copy of the data; add a control plane first" in output
    assert len(homelab.journal("power-off")) == before


def test_a_sick_worker_gets_its_memory_first_though_the_engine_has_room_for_one_step(homelab: Rehearsal) -> None:
    sick, healthy, before = "talos-gpu-01", "talos-worker-01", len(homelab.journal("boot"))
    for name in (sick, healthy):
        homelab.node(name)["memory"] += 1024
    homelab.save()
    homelab.fault(sick, "clock-skew", seconds=30)
    with started(homelab, "--parallel", "1") as up:
        try:
            eventually(lambda: len(homelab.journal("boot")) > before, what="a first change")
        finally:
            homelab.clear(sick, "clock-skew")
        assert up.wait(LONGEST_RUN) == 0, output_of(homelab).read_text()
    assert [entry["machine"] for entry in homelab.journal("boot")[before:]] == [sick, healthy]


def test_control_planes_and_a_worker_may_join_and_another_change_in_the_same_run(homelab: Rehearsal) -> None:
    node: Json = {"name": "talos-worker-02", "role": "worker", "address": "192.168.1.132", "cores": 2, "memory": 4096}
    node["diskEncryption"] = {"nodeID": True, "passphrase": "diskPassphrase"}
    homelab.topology["nodes"] += [*EXTRA_CONTROL_PLANES, node]
    homelab.node("talos-worker-01")["memory"] += 1024
    homelab.save()
    homelab.up()
    names = {each["name"] for each in homelab.topology["nodes"]}
    eventually(lambda: {each["machine"] for each in homelab.journal("kubelet-joined")} == names, what="every kubelet")
    assert "passphrase: lab-" in homelab.configurations()["talos-worker-02"]


@pytest.mark.exhaustive
def test_a_replaced_vm_gets_its_configuration_again(homelab: Rehearsal) -> None:
    homelab.node("talos-worker-01")["bios"] = "seabios"
    homelab.save()
    steps = homelab.steps()
    assert "replace" in steps["VmLegacy talos-worker-01"]
    assert "replace" in steps["ConfigurationApply talos-worker-01"]
    before = len(homelab.journal("configuration"))
    homelab.up()
    assert [entry["machine"] for entry in homelab.journal("configuration")[before:]] == ["talos-worker-01"]
    assert homelab.steps() == {}


def test_control_planes_change_one_at_a_time_and_one_whose_vm_is_replaced_leaves_etcd_before(
    homelab: Rehearsal,
) -> None:
    name = "talos-controlplane-02"
    homelab.node(name)["vmId"] = 502
    for node in homelab.topology["nodes"]:
        node["memory"] += 1024
    homelab.save()
    since = len(homelab.journal())
    homelab.up()
    seen = homelab.journal()[since:]
    events = [
        each["event"]
        for each in seen
        if name in (each["machine"], each.get("member"))
        and each["event"] in {"etcd-left", "reset", "deleted", "etcd-voting"}
    ]
    assert events == ["reset", "etcd-left", "deleted", "etcd-voting"]
    booted = [each["machine"] for each in seen if each["event"] == "boot" and "controlplane" in each["machine"]]
    assert sorted(each for each in booted if each != name) == ["talos-controlplane-01", "talos-controlplane-03"]
    assert homelab.journal("violation") == []


def test_a_control_plane_and_a_worker_leave_with_their_vms_and_that_is_said(homelab: Rehearsal) -> None:
    leaving = {"talos-controlplane-03", "talos-worker-02"}
    for name in leaving:
        homelab.node(name)["retire"] = True
    homelab.save()
    said = homelab.up()
    assert "talos-worker-02 (192.168.1.132) leaves, after everything else is done: its pods are moved away" in said
    assert "its Node is deleted, and its VM is deleted" in said
    assert leaving.isdisjoint(inputs(homelab, "VmLegacy"))
    assert homelab.steps() == {} and homelab.journal("violation") == []


def test_destroy_is_refused_before_anything_is_deleted_and_the_command_for_it_ends_clean(homelab: Rehearsal) -> None:
    before, machines = [each["urn"] for each in homelab.state()], len(homelab.journal("power-off"))
    output = homelab.pulumi("destroy", "--yes", "--skip-preview", "--non-interactive", fails=True)
    assert "protect" in output
    assert [each["urn"] for each in homelab.state()] == before and len(homelab.journal("power-off")) == machines
    homelab.command(sys.executable, "-m", "talos_stacks.cli", "destroy", "--stack", "homelab", "--yes")
    assert homelab.state() == []
