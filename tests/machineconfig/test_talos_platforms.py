"""The configs of machines that boot the image of a Talos platform, in a stack that treats them as bare metal."""

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.platforms import validation_mode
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


@CONTRACTS
def test_link_with_a_vip_keeps_its_lease(contract):
    cluster = cloud_cluster("vmware", {**DEFAULT, "contract": contract})
    cluster["network"] = {"nodes": ["203.0.113.0/24", "198.51.100.0/24"], "vip": "203.0.113.5", "interface": "eth0"}
    links = list(link_settings(control_plane_config(cluster).configuration))
    assert any(link.dhcp for link in links) and not any(link.addresses for link in links)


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
