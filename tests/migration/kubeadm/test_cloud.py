"""A conversion takes what the Talos nodes need from the old Nodes."""

import json
from typing import Any

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.convert import Conversion, convert
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.topology import load as load_topology
from tests.e2e.support.rehearsal import example_topology
from tests.migration.kubeadm.clusters import configuration
from tests.migration.kubeadm.conversions import NODES, at, patch
from tests.migration.kubeadm.openstack import AUTH_URL, ID, cloud_node, openstack_cluster

POD_DEFAULTS = "patches/all/70-corp-pod-defaults.yaml.j2"
MASTER = cloud_node("master-1", 11)


def conversion_of(*objects: object, platform: str | None = "openstack") -> Conversion:
    texts = {f"{number}.yaml": json.dumps(item) for number, item in enumerate(objects)}
    return convert(read_texts({"kubeadm.yaml": configuration(), **texts}), "corp", MIGRATION_TALOS, platform, {})


def stack_of(conversion: Conversion) -> Any:
    return load(conversion.files["Pulumi.corp.yaml"])[0]["config"]["talos-stacks:cluster"]


def test_provider_servers_zones_and_flavors_come_from_the_nodes() -> None:
    conversion = convert(read_texts(openstack_cluster()), "corp", MIGRATION_TALOS, "openstack", {})
    stack = stack_of(conversion)
    assert at(patch(conversion.files, NODES), "cluster/externalCloudProvider/enabled") is True
    assert stack["kubeadm"]["nodes"][4]["server"] == f"{ID}22"
    assert stack["nodes"][4] == {
        "name": "node-2-talos",
        "role": "worker",
        "address": "10.30.0.22",
        "replaces": "node-2",
        "availabilityZone": "zone-1",
        "flavor": "m1.xlarge",
    }
    assert (stack["platform"]["authUrl"], stack["platform"]["region"]) == (AUTH_URL, "RegionOne")
    assert "securityGroups: [] # fill in" in conversion.files["Pulumi.corp.yaml"]
    assert "hush" not in repr(conversion)


def test_control_plane_servers_are_not_stopped_until_the_pool_is_decided() -> None:
    stack = example_topology("takeover")
    stack["platform"]["loadBalancerPool"] = stack_of(conversion_of(MASTER))["platform"]["loadBalancerPool"]
    with pytest.raises(FindingsError, match=r"platform\.loadBalancerPool"):
        load_topology(stack)


def test_provider_id_with_a_region_and_a_flavor_without_a_name() -> None:
    node = cloud_node("master-1", 11, **{"node.kubernetes.io/instance-type": f"{ID}77"})
    node["spec"]["providerID"] = f"openstack://RegionOne/{ID}11"
    conversion = conversion_of(node)
    assert stack_of(conversion)["kubeadm"]["nodes"][0]["server"] == f"{ID}11"
    assert f"flavor: # fill in: the name of the flavor {ID}77" in conversion.files["Pulumi.corp.yaml"]


def test_cinder_zone_is_kept_without_a_cloud_controller() -> None:
    node = cloud_node("master-1", 11, **{"topology.cinder.csi.openstack.org/zone": "nova"})
    del node["spec"]["providerID"]
    conversion = conversion_of(node)
    assert stack_of(conversion)["nodes"][0]["availabilityZone"] == "nova" and NODES not in conversion.files


def test_provider_id_alone_does_not_make_nodes_wait_for_a_cloud_controller() -> None:
    conversion = conversion_of({"kind": "Node", "metadata": {"name": "a"}, "spec": {"providerID": "metal3://a/b/c"}})
    assert NODES not in conversion.files
    assert any("enable cluster.externalCloudProvider" in line.description for line in conversion.changed)


def test_servers_are_reported_without_the_platform() -> None:
    conversion = conversion_of(MASTER, platform=None)
    assert "server" not in stack_of(conversion)["kubeadm"]["nodes"][0]
    assert any("only with --platform openstack" in line.description for line in conversion.changed)


@pytest.mark.parametrize(
    ("names", "first"),
    [(("a", "master-1", "master-2"), "master-1"), (("master-1", "a", "b"), "first"), (("master-1",), "master-1")],
)
def test_update_pauses_after_the_first_node(names: tuple[str, ...], first: str) -> None:
    stack = stack_of(conversion_of(*(cloud_node(name, number) for number, name in enumerate(names, 11))))
    assert stack["kubeadm"]["upTo"] == f"{first}-talos"


def test_pause_before_the_first_talos_control_plane_node_is_rejected() -> None:
    stack = example_topology("takeover")
    del stack["kubeadm"]["nodes"][1:3], stack["nodes"][1:3]
    stack["kubeadm"]["upTo"] = stack["nodes"][1]["name"]
    with pytest.raises(FindingsError, match="would join before any Talos control plane node"):
        load_topology(stack)


def test_pod_limit_of_one_machine_is_kept_and_its_devices_are_reported() -> None:
    node = cloud_node("node-1", 21)
    node["status"]["capacity"] = {"pods": "250", "nvidia.com/gpu": "1", "hugepages-2Mi": "0"}
    conversion = conversion_of(MASTER, node)
    (file,) = [name for name in conversion.files if name.startswith("patches/node/")]
    assert "/node-1-talos/" in file
    assert at(patch(conversion.files, file), "machine/kubelet/extraConfig/maxPods") == 250
    assert [line.location.path[-1] for line in conversion.changed if "capacity" in line.location.path] == [
        "nvidia.com/gpu"
    ]


@pytest.mark.parametrize("confines", [None, False, True])
def test_pods_keep_their_seccomp_profile_and_their_resolver(confines: bool | None) -> None:
    conversion = conversion_of({"kind": "KubeletConfiguration", "seccompDefault": confines})
    machine = patch(conversion.files, POD_DEFAULTS)["machine"]
    assert machine.get("kubelet") == (None if confines else {"defaultRuntimeSeccompProfileEnabled": False})
    assert machine["features"] == {"hostDNS": {"forwardKubeDNSToHost": False}}
