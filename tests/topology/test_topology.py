"""The derived values of a loaded topology."""

from collections.abc import Callable
from ipaddress import IPv4Address
from typing import Any

import pytest
from pydantic import ValidationError

from talos_stacks.findings import format_path
from talos_stacks.topology import (
    BareMetalNode,
    Contract,
    ProxmoxNode,
    ProxmoxSettings,
    Topology,
    TopologyError,
    Version,
    load,
)
from tests.topology.stacks import ROOT, cluster, valid
from tests.versions import CONTRACT_1_13


def test_endpoint_uses_vip_and_talosconfig_uses_node_addresses() -> None:
    lab = load(cluster(ROOT / "Pulumi.lab.yaml"))
    assert str(lab.endpoint) == "https://127.0.10.5:6443"
    assert [str(address) for address in lab.talosconfig_endpoints] == ["127.0.10.11", "127.0.10.12", "127.0.10.13"]
    assert len(lab.talosconfig_nodes) == 5
    assert lab.network.vip not in lab.talosconfig_endpoints


def test_single_control_plane_is_the_endpoint_and_schedulable() -> None:
    single = load(valid("single-node"))
    assert single.endpoint.url == "https://192.168.1.121:6443"
    assert single.allow_scheduling_on_control_planes
    assert not load(valid()).allow_scheduling_on_control_planes


def test_control_plane_that_is_the_endpoint_cannot_retire() -> None:
    raw = valid("single-node")
    first = raw["nodes"][0]
    raw["nodes"] = [first | {"retire": True}, first | {"name": "second", "address": "192.168.1.122"}]
    with pytest.raises(TopologyError, match=f"points only to the node {first['name']}"):
        load(raw | {"endpoint": "https://192.168.1.121:6443"})


def test_ipv6_endpoint_has_brackets() -> None:
    topology = load(valid(edit=lambda raw: raw.update(endpoint="https://[fd10::5]:6443")))
    assert (topology.endpoint.host, topology.endpoint.port) == ("fd10::5", 6443)
    assert topology.endpoint.url == "https://[fd10::5]:6443"


_SETTINGS: dict[str, Callable[[Any], object]] = {
    "imageFactory": lambda topology: topology.image_factory,
    "platform.endpoint": lambda topology: topology.platform.endpoint,
    "apiServer.oidc.issuer": lambda topology: topology.api_server.oidc.issuer,
    "apiServer.certSANs.0": lambda topology: topology.api_server.cert_sans[0],
    "network.timeServers.0": lambda topology: topology.network.time_servers[0],
    "network.proxy.http": lambda topology: topology.network.proxy.http,
    "network.registryMirrors.docker.0": lambda topology: topology.network.registry_mirrors["docker"][0],
}


@pytest.mark.parametrize(
    ("place", "text"),
    [
        ("imageFactory", "https://factory.example.net/"),
        ("platform.endpoint", "https://pve.example.internal:8006/"),
        ("apiServer.oidc.issuer", "https://sso.example.internal/realms/k8s/"),
        ("apiServer.oidc.issuer", "https://SSO.example.internal:443/realms/k8s//"),
        ("apiServer.certSANs.0", "FD10:0::5"),
        ("network.timeServers.0", "2001:DB8::1"),
        ("network.proxy.http", "http://proxy.example.net:3128/"),
        ("network.registryMirrors.docker.0", "https://docker.example.net/"),
    ],
)
def test_urls_and_hosts_are_not_normalized(place: str, text: str) -> None:
    raw: Any = valid()
    raw["apiServer"] = {"certSANs": ["a.b"], "oidc": {"clientId": "kubernetes", "issuer": "https://a"}}
    raw["network"] |= {"timeServers": ["a.b"], "registryMirrors": {"docker": ["https://a"]}}
    raw["network"]["proxy"] = {"https": "http://a:1"}
    *parents, last = place.split(".")
    parent = raw
    for key in parents:
        parent = parent[key]
    parent[0 if isinstance(parent, list) else last] = text
    assert _SETTINGS[place](load(raw)) == text


def test_endpoint_url_is_kept_verbatim() -> None:
    endpoint = load(valid(edit=lambda raw: raw.update(endpoint="https://K8S.Example.net:6443/"))).endpoint
    assert (endpoint.url, endpoint.host, endpoint.port) == (
        "https://K8S.Example.net:6443/",
        "K8S.Example.net",
        6443,
    )


def test_kube_proxy_default_follows_the_cni() -> None:
    assert load(valid()).network.kube_proxy
    assert not load(valid("cilium")).network.kube_proxy


def test_versions_compare_numerically() -> None:
    versions = load(valid() | {"versions": CONTRACT_1_13}).versions
    assert versions.talos == Version(1, 13, 9) and str(versions.talos) == "v1.13.9"
    assert versions.talos.contract == versions.contract == Contract(1, 13) and str(versions.contract) == "v1.13"
    assert Version(1, 9, 10) < Version(1, 10, 0)


def test_images_have_sorted_extensions_and_a_default() -> None:
    edit = {"images": {"gpu": {"extensions": ["siderolabs/zfs", "siderolabs/qemu-guest-agent"]}}}
    topology = load(valid(edit=lambda raw: raw.update(edit)))
    assert topology.images["gpu"].extensions == ("siderolabs/qemu-guest-agent", "siderolabs/zfs")
    assert topology.images["gpu"].has("qemu-guest-agent")
    assert topology.image_of(topology.nodes[0]).extensions == ()


def test_homelab_example_resolves_node_defaults() -> None:
    homelab = load(cluster(ROOT / "Pulumi.homelab.yaml"))
    gpu = homelab.node("talos-gpu-01")
    platform = homelab.platform
    assert isinstance(gpu, ProxmoxNode) and isinstance(platform, ProxmoxSettings)
    assert (gpu.vm_id, gpu.memory, gpu.image, gpu.pci[0].mapping, gpu.pci[0].device) == (
        123,
        12288,
        "gpu",
        "gpu0",
        "hostpci0",
    )
    assert all(image.has("qemu-guest-agent") for image in homelab.images.values())
    assert homelab.interface_of(gpu) == "eth0" and homelab.with_prefix(gpu.address) == "192.168.1.123/24"
    assert platform.host_of(gpu) == "pve" and platform.cpu_of(gpu) == "x86-64-v2-AES"
    assert homelab.warnings == ()


def test_node_overrides_platform_defaults() -> None:
    topology = load(valid("proxmox-every-key"))
    node, platform = topology.nodes[1], topology.platform
    assert isinstance(node, ProxmoxNode) and isinstance(platform, ProxmoxSettings)
    assert (platform.host_of(node), platform.cpu_of(node), topology.interface_of(node)) == ("pve2", "x86-64-v3", "eth0")
    assert [device.device for device in node.pci] == ["hostpci1", "hostpci0"]


def test_install_disk_accepts_name_path_or_selector() -> None:
    def disk(value: object) -> object:
        disks = {"system": {"busPath": "/pci0000:00/1"}}
        topology = load(valid("bare-metal", lambda raw: raw["nodes"][0].update(installDisk=value, disks=disks)))
        node = topology.nodes[0]
        assert isinstance(node, BareMetalNode)
        return node.install_disk.model_dump(exclude_none=True)

    assert disk("system") == {"bus_path": "/pci0000:00/1"}
    assert disk("/dev/disk/by-id/ata-S4X1") == {"path": "/dev/disk/by-id/ata-S4X1"}
    assert disk({"wwid": "naa.50025", "type": "ssd"}) == {"wwid": "naa.50025", "type": "ssd"}


def test_three_site_stack_loads_nodes_and_zone_data() -> None:
    topology = load(valid("three-sites"))
    assert len(topology.nodes) == 13 and len(topology.controlplanes) == 3
    assert topology.zones["dc2"].data == {"registry": "registry.dc2.example.net"}


def test_topology_is_immutable() -> None:
    topology = load(valid())
    with pytest.raises(ValidationError):
        topology.name = "other"
    with pytest.raises(ValidationError):
        topology.nodes[0].addresses = (IPv4Address("192.0.2.1"),)
    for derived in ("endpoint", "warnings", "controlplanes"):
        with pytest.raises(ValidationError):
            setattr(topology, derived, ())


def test_unknown_node_raises_key_error() -> None:
    with pytest.raises(KeyError):
        load(valid()).node("nobody")


def test_load_does_not_modify_its_input() -> None:
    raw = cluster(ROOT / "tests/topology/invalid/ten-errors.yaml")
    with pytest.raises(TopologyError):
        load(raw)
    assert raw == cluster(ROOT / "tests/topology/invalid/ten-errors.yaml")


def test_invalid_list_entry_does_not_shift_other_indexes() -> None:
    def edit(raw: dict[str, list[object]]) -> None:
        raw["nodes"].insert(0, "not a node")
        raw["nodes"].append({**valid()["nodes"][1], "name": "worker-02"})

    with pytest.raises(TopologyError) as caught:
        load(valid(edit=edit))
    assert [format_path(finding.location.path) for finding in caught.value.findings] == [
        "nodes[0]",
        "nodes[3].address",
        "nodes[3].vmId",
    ]


@pytest.mark.parametrize("key", ["gateway", "vip"])
def test_invalid_address_does_not_collide_with_its_placeholder(key: str) -> None:
    raw = valid()
    raw["network"] = {"nodes": "192.0.2.0/24", "gateway": "192.0.2.2", key: "192.0.2.1"}
    raw["nodes"][0]["address"] = "192.0.2.121"
    raw["nodes"][1]["address"] = "192.0.2.300"
    with pytest.raises(TopologyError) as caught:
        load(raw)
    assert [format_path(finding.location.path) for finding in caught.value.findings] == ["nodes[1].address"]


def test_invalid_address_does_not_collide_with_a_later_node() -> None:
    raw = valid()
    raw["network"] = {"nodes": "192.0.2.0/24", "gateway": "192.0.2.2"}
    raw["nodes"][0]["address"] = "192.0.2.300"
    raw["nodes"][1] |= {"address": "192.0.2.1", "vmId": 101}
    with pytest.raises(TopologyError) as caught:
        load(raw)
    assert [format_path(finding.location.path) for finding in caught.value.findings] == ["nodes[0].address"]


@pytest.mark.parametrize("subnet", ["192.0.2", "192.168.1"])
@pytest.mark.parametrize("user", ["machine", "node", "endpoint"])
def test_invalid_kubeadm_address_does_not_collide_with_its_placeholder(subnet: str, user: str) -> None:
    address = {"192.0.2": "192.0.2.1", "192.168.1": "192.168.1.141"}[subnet]
    raw = valid("kubeadm")
    raw["network"] |= {"nodes": f"{subnet}.0/24", "gateway": f"{subnet}.254"}
    for number, node in enumerate(raw["nodes"], 121):
        node["address"] = f"{subnet}.{number}"
    raw["kubeadm"]["nodes"][0]["address"] = "192.168.1.300"
    if user == "endpoint":
        raw["endpoint"] = f"https://{address}:6443"
    else:
        (raw["kubeadm"] if user == "machine" else raw)["nodes"][1]["address"] = address
    with pytest.raises(TopologyError) as caught:
        load(raw)
    assert [format_path(finding.location.path) for finding in caught.value.findings] == ["kubeadm.nodes[0].address"]


def test_unknown_role_suggests_the_nearest_and_keeps_the_value() -> None:
    with pytest.raises(TopologyError) as caught:
        load(valid(edit=lambda raw: raw["nodes"][1].update(role="wroker")))
    (finding,) = caught.value.findings
    assert finding.value == "wroker"
    assert str(finding) == (
        'nodes[1].role: unknown role "wroker"; did you mean "worker"? Valid roles: controlplane, system, worker'
    )


def test_excessive_count_names_the_limit() -> None:
    with pytest.raises(
        TopologyError, match=r"count: 1000000 is not a valid node count; use an integer from 1 to 10000$"
    ):
        load(valid(edit=lambda raw: raw["nodes"][1].update(count=1_000_000)))


def test_platform_specific_model_is_a_topology() -> None:
    assert isinstance(load(valid("bare-metal")), Topology)


def routed(edit: Callable[[Any], object] | None = None) -> Topology:
    return load(valid("routed-sites", edit))


def test_zone_settings_fall_back_to_network() -> None:
    sites = routed()
    one, other = (sites.site_of(sites.node(name)) for name in ("cp-01", "cp-02"))
    assert [str(site.gateway) for site in (one, other)] == ["10.1.0.1", "10.2.0.1"]
    assert [str(site.nameservers[0]) for site in (one, other)] == ["10.1.0.53", "192.0.2.53"]
    assert [list(site.registry_mirrors) for site in (one, other)] == [["docker.io"], ["*"]]
    assert one.proxy is not None and other.proxy is not None and (one.proxy.http, other.proxy.no_proxy) == (None, ())
    assert sites.with_prefix(sites.node("cp-03").address) == "10.3.0.11/24"


def test_cluster_without_zones_has_no_loss_analysis() -> None:
    plain = load(valid())
    assert plain.site_of(plain.nodes[0]) == plain.network
    assert (plain.losses, plain.storage_losses) == ((), ())


def test_zone_loss_reports_remaining_votes() -> None:
    sites = routed()
    assert [(loss.zone, loss.left, loss.majority, loss.survives) for loss in sites.losses] == [
        ("dc1", 2, 2, True),
        ("dc2", 2, 2, True),
        ("dc3", 2, 2, True),
    ]
    assert [loss.zone for loss in sites.storage_losses] == ["dc1", "dc2", "dc3"]
    assert [node.name for node in sites.nodes_in("dc1")] == ["cp-01", "worker-01"]


def test_single_zone_has_no_loss_analysis() -> None:
    def edit(raw: Any) -> None:
        raw["zones"] = {"rack": {"storage": True}}
        for node in raw["nodes"]:
            node["zone"] = "rack"

    assert load(valid(edit=edit)).losses == ()


def test_node_link_overrides_platform_link() -> None:
    sites = routed()
    assert [sites.interface_of(sites.node(name)) for name in ("cp-01", "cp-03")] == ["bond0", "eno1"]
    link = sites.link_of(sites.node("worker-01"))
    assert link is not None and link.bond is not None and link.vlan is not None
    assert (link.bond.members, link.vlan.id) == (("0000:18:00.0", "0000:18:00.1"), 110)


def test_only_workers_have_local_volumes() -> None:
    sites = routed()
    volumes = sites.platform.volumes_of(sites.node("worker-01"))
    assert [(name, local.disk.identity) for name, local in volumes.items()] == [
        ("local", "/pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme")
    ]
    assert sites.platform.volumes_of(sites.node("cp-01")) == {}


def test_zone_can_use_mirrors_of_another_zone() -> None:
    def edit(raw: Any) -> None:
        raw["network"]["registryMirrors"] = {"ghcr.io": ["https://ghcr.example.net"]}
        raw["zones"]["dc1"]["registryMirrors"] = {"docker.io": ["https://docker.example.net/v2/hub"]}
        raw["zones"]["dc2"].pop("registryMirrors", None)
        raw["zones"]["dc3"].pop("registryMirrors", None)
        raw["zones"]["dc3"]["registryMirrorsOf"] = "dc1"

    topology = routed(edit)
    mirrors = {node.zone: topology.site_of(node).registry_mirrors for node in topology.nodes}
    assert mirrors["dc3"] == mirrors["dc1"] == {"docker.io": ("https://docker.example.net/v2/hub",)}
    assert mirrors["dc2"] == {"ghcr.io": ("https://ghcr.example.net",)}
    last = next(node for node in topology.nodes if node.zone == "dc3")
    assert topology.site_of(last).registries_with_paths == {"docker.io"}


def test_shared_datastore_needs_one_image_download() -> None:
    def hosts(**platform: object) -> list[str]:
        topology = load(valid("proxmox-every-key", lambda raw: raw["platform"].update(platform)))
        assert isinstance(topology.platform, ProxmoxSettings)
        return [topology.platform.image_host_of(node) for node in topology.nodes]

    assert hosts(imageDatastore="nfs") == ["pve", "pve2"]
    assert hosts(imageDatastore="nfs", sharedDatastores=["nfs"]) == ["pve", "pve"]


def test_image_can_override_the_architecture() -> None:
    mixed = load(valid("mixed-architectures"))
    assert [mixed.architecture_of(node) for node in mixed.nodes] == ["amd64", "arm64"]
