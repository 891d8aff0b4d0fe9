"""The example stack ``homelab`` on a simulated Proxmox VE. The tests run in order on one cluster."""

import json
import re
import shlex
from collections.abc import Iterator

import pytest
import yaml

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.terraform import without_marks
from tests.e2e.support.killing import background_up, up_log
from tests.e2e.support.rehearsal import LONGEST_RUN, Json, Rehearsal, kind_and_name, next_patch
from tests.state_entries import machines_by_node
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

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
    with rehearsal.deployed():
        yield rehearsal


def inputs(rehearsal: Rehearsal, kind: str) -> dict[str, Json]:
    """Return the inputs of all resources of a kind, by resource name."""
    resources = (resource for resource in rehearsal.state() if resource["type"].endswith(f":{kind}"))
    return {
        kind_and_name(resource["urn"]).split(maxsplit=1)[1]: without_marks(resource["inputs"]) for resource in resources
    }


def test_every_vm_has_the_settings_that_talos_needs(homelab: Rehearsal) -> None:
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
        assert vm["agent"] == {"enabled": True, "waitForIp": {"disabled": True}, "timeout": "15m", "type": "virtio"}
        assert vm["stopOnDestroy"] is True
        assert {key: vm["disks"][0][key] for key in ("discard", "ssd", "iothread")} == {
            "discard": "on",
            "ssd": True,
            "iothread": True,
        }
        address = vm["initialization"]["ipConfigs"][0]["ipv4"]["address"]
        assert vm["vmId"] == int(address.split("/")[0].split(".")[3]), name


def test_only_gpu_node_has_the_device_modules_and_image(homelab: Rehearsal) -> None:
    machines = inputs(homelab, "VmLegacy")
    devices = {name: vm.get("hostpcis", []) for name, vm in machines.items()}
    assert devices.pop("talos-gpu-01") == [
        {"device": "hostpci0", "mapping": "gpu0", "pcie": True, "rombar": True, "xvga": False}
    ]
    assert not any(devices.values())
    with_modules = {name for name, text in homelab.configurations().items() if "nvidia_uvm" in text}
    assert with_modules == {"talos-gpu-01"}
    assert len(inputs(homelab, "File")) == 2, "one image for each distinct schematic"


def test_image_is_a_qcow2_named_after_cluster_version_and_schematic(homelab: Rehearsal) -> None:
    talos = homelab.topology["versions"]["talos"]
    for image in inputs(homelab, "File").values():
        assert image["contentType"] == "import"
        schematic = image["url"].split("/")[4]
        assert re.fullmatch(rf"homelab-\w{{8}}-talos-{talos}-{schematic[:8]}-nocloud-amd64.qcow2", image["fileName"])


def test_interface_has_address_and_route_and_vip_only_on_control_plane(homelab: Rehearsal) -> None:
    documents = {name: list(yaml.safe_load_all(text)) for name, text in homelab.configurations().items()}
    for name, configs in documents.items():
        by_kind = {document.get("kind"): document for document in configs}
        assert by_kind["LinkConfig"]["addresses"] == [{"address": f"{homelab.node(name)['address']}/24"}]
        assert by_kind["LinkConfig"]["routes"] == [{"gateway": "192.168.1.1"}]
        assert ("Layer2VIPConfig" in by_kind) is (name == "talos-controlplane-01")


def test_preview_with_refresh_is_empty(homelab: Rehearsal) -> None:
    assert homelab.steps("--refresh") == {}


def test_preview_warns_that_the_only_control_plane_reboots(homelab: Rehearsal) -> None:
    homelab.node("talos-controlplane-01")["cores"] += 2
    homelab.save()
    output = homelab.pulumi("preview", "--non-interactive")
    homelab.node("talos-controlplane-01")["cores"] -= 2
    homelab.save()
    warning = "cores: needs a reboot (talos-controlplane-01); the Kubernetes API is unavailable during the reboot"
    assert warning in output


def test_new_talos_version_replaces_no_vm(homelab: Rehearsal) -> None:
    deployed = homelab.topology["versions"]["talos"]
    homelab.topology["versions"]["talos"] = next_patch(deployed)
    homelab.save()
    steps = homelab.steps()
    homelab.topology["versions"]["talos"] = deployed
    homelab.save()
    assert not [name for name, op in steps.items() if "replace" in op]
    assert not [name for name in steps if name.startswith("VmLegacy")]


def test_unhealthy_worker_is_resized_first_even_with_parallel_1(homelab: Rehearsal) -> None:
    unhealthy, healthy, before = "talos-gpu-01", "talos-worker-01", len(homelab.journal("boot"))
    for name in (unhealthy, healthy):
        homelab.node(name)["memory"] += 1024
    homelab.save()
    homelab.fault(unhealthy, "clock-skew", seconds=30)
    with background_up(homelab, "--parallel", "1") as up:
        try:
            eventually(lambda: len(homelab.journal("boot")) > before, what="a first change")
        finally:
            homelab.clear(unhealthy, "clock-skew")
        assert up.wait(LONGEST_RUN) == 0, up_log(homelab).read_text()
    assert [entry["machine"] for entry in homelab.journal("boot")[before:]] == [unhealthy, healthy]


@pytest.fixture(scope="module")
def more_nodes(homelab: Rehearsal) -> None:
    """Add two control planes and a worker, and resize another worker in the same update."""
    node: Json = {"name": "talos-worker-02", "role": "worker", "address": "192.168.1.132", "cores": 2, "memory": 4096}
    node["diskEncryption"] = {"nodeID": True, "passphrase": "diskPassphrase"}
    homelab.topology["nodes"] += [*EXTRA_CONTROL_PLANES, node]
    homelab.node("talos-worker-01")["memory"] += 1024
    homelab.save()
    homelab.up()


@pytest.mark.usefixtures("more_nodes")
def test_nodes_join_while_another_is_resized_in_one_update(homelab: Rehearsal) -> None:
    names = {node["name"] for node in homelab.topology["nodes"]}
    eventually(lambda: {entry["machine"] for entry in homelab.journal("kubelet-joined")} == names, what="every kubelet")
    assert "passphrase: lab-" in homelab.configurations()["talos-worker-02"]


@pytest.mark.usefixtures("more_nodes")
def test_node_of_a_deleted_vm_rejoins_in_the_update_that_creates_the_vm(homelab):
    with Store(homelab.run.folder / "proxmox.json").transaction() as proxmox:
        control.delete_machine(proxmox["vms"].pop("132")["uuid"], at=homelab.run.socket)
    before = len(homelab.journal("kubelet-joined"))
    homelab.up("--refresh")
    assert "talos-worker-02" in {entry["machine"] for entry in homelab.journal("kubelet-joined")[before:]}


def test_pulumi_stops_a_replacement_that_only_the_provider_wants(homelab, tmp_path):
    original = homelab.command("pulumi", "stack", "export")
    state, before = json.loads(original), len(homelab.journal())
    vm = machines_by_node(state["deployment"]["resources"])["talos-worker-01"]
    vm["outputs"]["clone"] = {"vmId": 900}  # an input that forces a replacement, and that the program does not ignore
    (tmp_path / "drifted.json").write_text(json.dumps(state))
    (tmp_path / "original.json").write_text(original)
    homelab.pulumi("stack", "import", "--file", str(tmp_path / "drifted.json"))
    output = homelab.up(fails=True)
    homelab.pulumi("stack", "import", "--file", str(tmp_path / "original.json"))
    assert "talos-worker-01: its VmLegacy talos-worker-01 differs in clone" in output
    assert {"node-cordoned", "reset", "power-off"}.isdisjoint(entry["event"] for entry in homelab.journal()[before:])


def test_replaced_vm_is_configured_again(homelab: Rehearsal) -> None:
    homelab.node("talos-worker-01")["bios"] = "seabios"
    homelab.save()
    options = homelab.replacing("talos-worker-01")
    steps = homelab.steps(*options)
    assert "replace" in steps["VmLegacy talos-worker-01"]
    assert "replace" in steps["ConfigurationApply talos-worker-01"]
    before = len(homelab.journal("configuration"))
    homelab.up(*options)
    assert [entry["machine"] for entry in homelab.journal("configuration")[before:]] == ["talos-worker-01"]
    assert homelab.steps() == {}


@pytest.mark.usefixtures("more_nodes")
def test_control_plane_leaves_etcd_before_its_vm_is_replaced(homelab: Rehearsal) -> None:
    """The other control planes are resized in the same update, one at a time."""
    name = "talos-controlplane-02"
    homelab.node(name)["vmId"] = 502
    for node in homelab.topology["nodes"]:
        node["memory"] += 1024
    homelab.save()
    since = len(homelab.journal())
    homelab.up(*homelab.replacing(name))
    entries = homelab.journal()[since:]
    events = [
        entry["event"]
        for entry in entries
        if name in (entry["machine"], entry.get("member"))
        and entry["event"] in {"etcd-left", "reset", "deleted", "etcd-voting"}
    ]
    assert events == ["reset", "etcd-left", "deleted", "etcd-voting"]
    booted = [entry["machine"] for entry in entries if entry["event"] == "boot" and "controlplane" in entry["machine"]]
    assert sorted(machine for machine in booted if machine != name) == [
        "talos-controlplane-01",
        "talos-controlplane-03",
    ]
    assert homelab.journal("violation") == []


@pytest.mark.usefixtures("more_nodes")
def test_retired_nodes_are_announced_and_their_vms_deleted(homelab: Rehearsal) -> None:
    retiring = {"talos-controlplane-03", "talos-worker-02"}
    for name in retiring:
        homelab.node(name)["retire"] = True
    homelab.save()
    output = homelab.up()
    assert "talos-worker-02 (192.168.1.132) is removed at the end of the update: it is drained" in output
    assert "its Node is deleted, and its VM is deleted" in output
    assert retiring.isdisjoint(inputs(homelab, "VmLegacy"))
    assert homelab.steps() == {} and homelab.journal("violation") == []


def test_renamed_cluster_keeps_its_vms_after_a_state_rename(homelab: Rehearsal) -> None:
    homelab.topology["name"] = "renamed"
    homelab.save()
    output = homelab.pulumi("preview", "--non-interactive", fails=True)
    command = re.search(r"first run: pulumi (state rename \S+ renamed)", output)
    assert command, output
    homelab.pulumi(*shlex.split(command[1]), "--yes")
    steps = homelab.steps()
    assert {steps[f"VmLegacy {name}"] for name in inputs(homelab, "VmLegacy")} == {"update"}


def test_pulumi_destroy_is_blocked_and_destroy_command_succeeds(homelab: Rehearsal) -> None:
    before, power_offs = [resource["urn"] for resource in homelab.state()], len(homelab.journal("power-off"))
    output = homelab.pulumi("destroy", "--yes", "--skip-preview", "--non-interactive", fails=True)
    assert "protect" in output
    assert [resource["urn"] for resource in homelab.state()] == before and len(
        homelab.journal("power-off")
    ) == power_offs
    homelab.cli("destroy", "--yes")
    assert homelab.state() == []
