"""Adoption of VMs whose machine configs have no address, because cloud-init or DHCP gives it to them."""

import json

import pytest

from talos_stacks.cli.main import main
from tests.migration.talos.clusters import LINK, MACHINES, NAME, VIP_ON_DHCP, ExampleCluster, configurations
from tests.migration.talos.tofu_states import imported, proxmox_vm, resource_id

pytestmark = pytest.mark.slow

VM = "proxmox_virtual_environment_vm"
TEXTS = configurations(ExampleCluster(own=(NAME,)))
NETWORK = resource_id("7", "cp-1")


def drive(name, gateway="10.1.3.254"):
    ipv4 = {"address": f"{MACHINES[name][0]}/22", "gateway": gateway}
    return [{"ip_config": [{"ipv4": [ipv4]}]}]


def warnings_of(result):
    return "\n".join(warning["message"] for warning in result["warnings"])


@pytest.mark.parametrize("texts", [TEXTS, configurations(VIP_ON_DHCP)], ids=["no link", "a VIP"])
def test_cloud_init_gives_the_subnet_and_the_gateway(texts, tmp_path, capsys):
    result = imported({VM: [proxmox_vm(name, initialization=drive(name)) for name in texts]}, tmp_path, capsys, texts)
    network = result["cluster"]["network"]
    assert (network["nodes"], network["gateway"]) == (["10.1.0.0/22"], "10.1.3.254")
    assert result["blanks"] == ["platform.endpoint"] and "dhcp" not in result["cluster"]["platform"]
    assert "not carried over" not in warnings_of(result)


def test_vms_without_a_static_address_use_dhcp(tmp_path, capsys):
    vms = [
        proxmox_vm("cp-1", network_device=[{"mac_address": "BC:24:11:00:00:01"}]),
        proxmox_vm("cp-2", initialization=[{"ip_config": [{"ipv4": [{"address": "dhcp"}]}]}]),
        proxmox_vm("worker-1"),
    ]
    result = imported({VM: vms}, tmp_path, capsys, configurations(VIP_ON_DHCP))
    assert result["cluster"]["platform"]["dhcp"] is True and "gateway" not in result["cluster"]["network"]
    assert result["blanks"] == ["platform.endpoint", "nodes[1].mac", "nodes[2].mac"]
    assert "not carried over" not in warnings_of(result)


def test_one_static_vm_gives_the_gateway_for_those_with_dhcp(tmp_path, capsys):
    vms = [proxmox_vm("cp-1"), proxmox_vm("cp-2"), proxmox_vm("worker-1", initialization=drive("worker-1"))]
    cluster = imported({VM: vms}, tmp_path, capsys, TEXTS)["cluster"]
    assert cluster["network"]["gateway"] == "10.1.3.254" and "dhcp" not in cluster["platform"]


def test_vm_with_another_gateway_is_named(tmp_path, capsys):
    texts = configurations(ExampleCluster())
    texts["worker-1"] = texts["worker-1"].replace("gateway: 10.1.0.1", "gateway: 10.1.0.2")
    result = imported({VM: [*map(proxmox_vm, texts)]}, tmp_path, capsys, texts)
    assert result["cluster"]["network"]["gateway"] == "10.1.0.1"
    assert "is not the gateway of worker-1" in warnings_of(result)


@pytest.mark.parametrize(
    ("initialization", "own"),
    [
        (lambda name: [{"network_data_file_id": f"local:snippets/{name}.yaml"}], NAME),
        (lambda name: drive(name, gateway=""), NAME),
        (lambda name: drive(name, gateway="192.0.2.1"), NAME),
        (lambda _: [], LINK.replace("routes: [{{gateway: 10.1.0.1}}]", "") + "\n---" + NAME),
    ],
    ids=["in a snippet", "none", "outside the subnet", "none in the config"],
)
def test_unknown_gateway_is_a_blank(initialization, own, tmp_path, capsys):
    vms = [proxmox_vm(name, initialization=initialization(name)) for name in MACHINES]
    result = imported({VM: vms}, tmp_path, capsys, configurations(ExampleCluster(own=(own,))))
    assert result["blanks"] == ["network.gateway", "platform.endpoint"]


def test_small_control_plane_vm_is_adopted_with_a_warning(tmp_path, capsys):
    vms = [proxmox_vm(name, cpu=[{"cores": 1, "sockets": 2}]) for name in MACHINES]
    assert "core is not enough" in warnings_of(imported({VM: vms}, tmp_path, capsys, TEXTS))


def test_size_that_the_state_lacks_is_a_blank(tmp_path, capsys):
    vms = [proxmox_vm("cp-1", cpu=[], memory=[]), proxmox_vm("cp-2"), proxmox_vm("worker-1")]
    assert imported({VM: vms}, tmp_path, capsys)["blanks"] == ["platform.endpoint", "nodes[0].cores", "nodes[0].memory"]


def test_vm_that_no_stack_describes_can_be_left_out(tmp_path, capsys):
    with pytest.raises(AssertionError, match=r"cannot boot Talos.*omit --adopt"):
        imported({VM: [proxmox_vm(name, cpu=[{"cores": 2, "type": "kvm64"}]) for name in TEXTS]}, tmp_path, capsys)
    assert main(["import", "tofu", str(tmp_path / "state.json"), "--stack=new", "--output=json"]) == 0
    assert json.loads(capsys.readouterr().out)["differences"] == []


def openstack(with_subnet):
    servers = [
        {
            "id": resource_id("1", name),
            "name": name,
            "region": "RegionOne",
            "flavor_name": "m1.large",
            "network": [{"fixed_ip_v4": address, "uuid": NETWORK}],
        }
        for name, (address, _) in MACHINES.items()
    ]
    subnet = {"id": resource_id("8", "cp-1"), "network_id": NETWORK, "cidr": "10.1.0.0/20", "gateway_ip": "10.1.15.1"}
    return {"openstack_compute_instance_v2": servers, "openstack_networking_subnet_v2": [subnet] * with_subnet}


def scaleway(with_subnet):
    servers = [
        {
            "id": resource_id("1", name),
            "name": name,
            "type": "PRO2-XS",
            "zone": "fr-par-1",
            "project_id": NETWORK,
            "private_network": [{"pn_id": f"fr-par/{NETWORK}"}],
        }
        for name in MACHINES
    ]
    network = {"id": f"fr-par/{NETWORK}", "ipv4_subnet": [{"subnet": "10.1.0.0/20"}]}
    return {"scaleway_instance_server": servers, "scaleway_vpc_private_network": [network] * with_subnet}


@pytest.mark.parametrize("cloud", [openstack, scaleway])
@pytest.mark.parametrize("address", ["10.1.2.21", "10.1.0.255"])
def test_cloud_subnet_comes_from_the_state_or_is_a_blank(cloud, address, tmp_path, capsys, monkeypatch):
    monkeypatch.setitem(MACHINES, "worker-1", (address, ""))
    known = imported(cloud(with_subnet=True), tmp_path, capsys, TEXTS)
    assert known["cluster"]["network"]["nodes"] == ["10.1.0.0/20"]
    assert not [blank for blank in known["blanks"] if blank.startswith("network.")]
    unknown = imported(cloud(with_subnet=False), tmp_path, capsys, TEXTS)
    assert "network.nodes" in unknown["blanks"]
    patches = [{path: text for path, text in one["files"].items() if "patches" in path} for one in (known, unknown)]
    assert patches[0] == patches[1], "the patches depend on the placeholder of the blank"


@pytest.mark.parametrize(("address", "subnet"), [("10.1.0.255", "10.1.0.0/23"), ("10.1.2.0", "10.1.0.0/22")])
def test_assumed_subnet_has_a_leased_address_as_a_host(address, subnet, tmp_path, capsys):
    applied = [{"attributes": {"node": address, "machine_configuration": TEXTS["cp-1"]}}]
    state = {"resources": [{"type": "talos_machine_configuration_apply", "name": "this", "instances": applied}]}
    (tmp_path / "state.json").write_text(json.dumps(state))
    assert main(["import", "tofu", str(tmp_path / "state.json"), "--stack=new", "--output=json"]) == 0
    assert subnet in json.loads(capsys.readouterr().out)["files"]["Pulumi.new.yaml"]
