"""The configs of machines that boot the image of a Talos platform, in a stack that treats them as bare metal."""

import re

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import build_shared_config
from talos_stacks.machineconfig.link_settings import LinkSettings, link_settings
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.platforms import validation_mode
from talos_stacks.topology.talos_platforms import TALOS_PLATFORMS
from tests.examples import ROOT
from tests.topology.samples import cloud_cluster
from tests.versions import DEFAULT

CONTRACTS = pytest.mark.parametrize("contract", ["v1.13", DEFAULT["contract"]])


def control_plane_config(cluster):
    plan = make_plan(cluster, patches=ROOT / "patches")
    assert [str(warning) for warning in plan.warnings if "control plane" not in str(warning)] == []
    return plan.final_config(plan.topology.nodes[0])


@CONTRACTS
@pytest.mark.parametrize("platform", ["hcloud", "digital-ocean"])
def test_config_has_the_platforms_installer_and_leaves_the_links_alone(platform, contract):
    final = control_plane_config(cloud_cluster(platform, {**DEFAULT, "contract": contract}))
    assert f"image: factory.talos.dev/{platform}-installer/" in final.text
    assert list(link_settings(final.configuration)) == []
    assert final.find("cluster", "etcd", "advertisedSubnets") == ["203.0.113.17/32"]
    assert validation_mode(final.topology) == "cloud"


VIP = {"vip": "10.0.1.5", "interface": "eth1"}


def private_cluster(platform, contract=DEFAULT["contract"], **network):
    cluster = cloud_cluster(platform, {**DEFAULT, "contract": contract})
    for number, node in enumerate(cluster["nodes"], 11):
        node["address"] = f"10.0.1.{number}"
    return cluster | {"network": {"nodes": "10.0.1.0/24", **network}}


@pytest.fixture
def plan_with(tmp_path):
    """A function that plans a cluster with a patch for its control plane nodes."""

    def plan(cluster, patch):
        (tmp_path / "talos-stacks.json").write_text("{}")
        (tmp_path / "patches/controlplane").mkdir(parents=True, exist_ok=True)
        (tmp_path / "patches/controlplane/70-own.yaml.j2").write_text(patch)
        return make_plan(cluster, patches=tmp_path / "patches")

    return plan


def first_config(plan):
    return plan.final_config(plan.topology.nodes[0]).configuration


def blocking(plan):
    return [str(finding) for finding in plan.warned if finding.blocks_if_new]


def test_interface_entry_with_a_vip_keeps_its_lease():
    (link,) = link_settings(control_plane_config(private_cluster("nocloud", "v1.13", **VIP)).configuration)
    assert (link.name, link.dhcp, link.vip, link.addresses) == ("eth1", True, "10.0.1.5", ())


def test_vip_document_leaves_dhcp_on_for_all_links():
    plan = make_plan(private_cluster("nocloud", **VIP), patches=ROOT / "patches")
    links = [[*link_settings(plan.final_config(node).configuration)] for node in plan.topology.nodes]
    assert links == [[LinkSettings("eth1", vip="10.0.1.5")], []]


def test_link_keeps_its_lease_beside_a_document_that_stops_the_default_dhcp(plan_with):
    plan = plan_with(private_cluster("nocloud", **VIP), "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n")
    assert {link.name for link in link_settings(first_config(plan)) if link.dhcp} == {"eth0", "eth1"}


@CONTRACTS
@pytest.mark.parametrize("platform", ["aws", "azure", "gcp", "oracle"])
def test_vip_is_rejected_where_arp_moves_no_address(platform, contract):
    (error,) = blocking(make_plan(private_cluster(platform, contract, **VIP), patches=ROOT / "patches"))
    assert error.startswith(f"network.vip: the VIP 10.0.1.5 cannot work on {platform}") and "load balancer" in error


def test_missing_endpoint_is_not_answered_with_a_vip_that_cannot_work():
    cluster = private_cluster("aws")
    cluster["nodes"][0] |= {"count": 3, "address": "10.0.1.21"}
    with pytest.raises(TopologyError, match="without a VIP; set this to a load balancer"):
        load(cluster)


@CONTRACTS
@pytest.mark.parametrize("vip", ["10.0.1.5", "203.0.113.5"], ids=["alias IP", "floating IP"])
def test_vip_on_hetzner_cloud_moves_through_its_api(contract, vip):
    plan = make_plan(private_cluster("hcloud", contract, **VIP | {"vip": vip}), patches=ROOT / "patches")
    assert blocking(plan) == [] and [*plan.secrets] == ["hcloudVipToken"] and first_config(plan).vips == (vip,)
    node = plan.topology.nodes[0]
    patches = [resolve_patch_secrets(patch, {"hcloudVipToken": 'a"token'}) for patch in plan.patches[node.name]]
    text = build_shared_config(plan.topology, node, patches).text
    assert 'apiToken: a"token' in text and "Layer2VIPConfig" not in text


@pytest.mark.parametrize(
    ("contract", "patch"),
    [
        ("v1.13", "machine: {network: {interfaces: [{interface: eth1, vip: {ip: 10.0.1.5, hcloud: { TOKEN }}}]}}"),
        (DEFAULT["contract"], "{ apiVersion: v1alpha1, kind: HCloudVIPConfig, name: 10.0.1.5, link: eth1, TOKEN }"),
    ],
)
def test_patch_can_have_its_own_token_for_the_vip(plan_with, contract, patch):
    plan = plan_with(
        private_cluster("hcloud", contract, **VIP), patch.replace("TOKEN", 'apiToken: {{ secret("own") | flow }}')
    )
    assert blocking(plan) == [] and [*plan.secrets] == ["own"]


def test_vip_of_a_patch_needs_the_clouds_key_too(plan_with):
    cluster = private_cluster("hcloud", "v1.13", **VIP)
    cluster["nodes"][0]["customLinks"] = True
    patch = "machine: {network: {interfaces: [{interface: eth1, dhcp: true, vip: {ip: 10.0.1.5}}]}}"
    (error,) = blocking(plan_with(cluster, patch))
    assert "cannot work on hcloud" in error and "give it `hcloud`" in error


def test_public_address_behind_nat_is_rejected_beside_a_private_network():
    cluster = private_cluster("aws") | {"network": {"nodes": ["10.0.1.0/24", "203.0.113.0/24"]}}
    cluster["nodes"][1]["address"] = "203.0.113.17"
    errors = blocking(make_plan(cluster, patches=ROOT / "patches"))
    assert any("203.0.113.0/24 is public" in error for error in errors), errors


@CONTRACTS
def test_platform_can_name_the_nodes(tmp_path, contract):
    """The steps of the manual for AWS's cloud controller manager."""
    cluster = private_cluster("aws", contract) | {"waivers": [{"check": "unapplied-hostname", "reason": "AWS"}]}
    (tmp_path / "talos-stacks.json").write_text("{}")
    (folder := tmp_path / "patches/all").mkdir(parents=True)
    (folder / "10-hostname.yaml.j2.disabled").touch()
    document = "{ apiVersion: v1alpha1, kind: KubeNodeConfig, registerWithFQDN: true }"
    field = "machine: { kubelet: { registerWithFQDN: true } }"
    (folder / "70-fqdn.yaml").write_text(field if contract == "v1.13" else document)
    plan = make_plan(cluster, patches=tmp_path / "patches")
    config = first_config(plan)
    assert blocking(plan) == [] and not config.hostname and config.find("machine", "kubelet", "registerWithFQDN")


def test_public_address_is_rejected_only_behind_nat():
    for platform, traits in TALOS_PLATFORMS.items():
        if not traits.boots_iso:
            errors = blocking(make_plan(cloud_cluster(platform), patches=ROOT / "patches"))
            assert len(errors) == 2 * (platform in ("alibabacloud", "aws", "azure", "gcp", "oracle")), errors
            assert all("address: " in error and "make it the node's publicAddress" in error for error in errors)
    assert blocking(make_plan(private_cluster("aws"), patches=ROOT / "patches")) == []


@CONTRACTS
def test_flannel_uses_the_node_network_unless_that_is_only_the_nodes_addresses(contract):
    assert "- --iface-can-reach=10.0.1.0\n" in control_plane_config(private_cluster("hcloud", contract)).text
    for cluster in (cloud_cluster(), private_cluster("hcloud", contract, cni="none")):
        assert "--iface" not in first_config(make_plan(cluster, patches=ROOT / "patches")).text


@CONTRACTS
@pytest.mark.parametrize("argument", ["--iface=eth1", "--iface-can-reach=10.0.0.1"])
def test_patch_that_selects_flannels_link_still_decides(plan_with, contract, argument):
    patch = f"cluster: {{ network: {{ cni: {{ flannel: {{ extraArgs: [{argument}] }} }} }} }}"
    if contract != "v1.13":
        patch = f"{{ apiVersion: v1alpha1, kind: KubeFlannelCNIConfig, extraArgs: [{argument}] }}"
    plan = plan_with(private_cluster("hcloud", contract), patch)
    assert blocking(plan) == [] and re.findall(r"--iface\S+", first_config(plan).text)[-1] == argument


@CONTRACTS
def test_vmware_turns_off_the_offloads_that_corrupt_tunneled_packets(contract):
    (document,) = control_plane_config(private_cluster("vmware", contract)).configuration.of_kind("EthernetConfig")
    assert document.name == "eth0" and document.values["features"]["tx-checksum-ip-generic"] is False


def test_new_node_changes_no_other_config_with_automatic_networks():
    grown = cloud_cluster()
    grown["nodes"].append({"name": "worker-2", "role": "worker", "address": "192.0.2.9"})
    assert control_plane_config(grown).text == control_plane_config(cloud_cluster()).text


@pytest.mark.parametrize("address", ["nowhere", 7, None, ["203.0.113.17", "x"]])
def test_invalid_address_is_reported_only_at_its_node(address):
    cluster = cloud_cluster()
    cluster["nodes"] = [cluster["nodes"][0] | {"address": address}]
    with pytest.raises(TopologyError) as caught:
        load(cluster)
    assert {finding.location.path[:3] for finding in caught.value.findings} == {("nodes", 0, "address")}


@pytest.mark.parametrize(
    ("platform", "message"),
    [
        ("metal", r"network\.nodes: auto "),
        ("vultr", r"nodes\[0\]\.installDisk: is missing"),
        ("hetzner", r"^[^\n]*platform\.talosPlatform: unknown value [^\n]*$"),
    ],
)
def test_other_platforms_are_rejected_without_a_network_or_a_disk(platform, message):
    with pytest.raises(TopologyError, match=message):
        load(cloud_cluster(platform))
