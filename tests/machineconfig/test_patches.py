"""The output of the built-in patches, for each contract and platform."""

import pytest

from tests.machineconfig.queries import values_at
from tests.machineconfig.stacks import BARE_METAL, OLD, PATCHES, stack

CONTROL_PLANE = {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", "cores": 4, "memory": 8192}
LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"


def test_hostname_is_a_document_from_contract_1_12() -> None:
    assert values_at(stack(), "cp1", "hostname") == ["cp1"]
    assert values_at(stack(), "cp1", "auto") == ["off"]
    assert values_at(stack(), "cp1", "machine", "network", "hostname") == []


def test_hostname_is_a_field_up_to_contract_1_11() -> None:
    assert values_at(stack(versions=OLD), "cp1", "machine", "network", "hostname") == ["cp1"]
    assert values_at(stack(versions=OLD), "cp1", "kind") == []


def test_numeric_looking_hostname_stays_a_string() -> None:
    topology = stack(nodes=[CONTROL_PLANE | {"name": "0x10"}])
    assert values_at(topology, "0x10", "hostname") == ["0x10"]


def test_interface_is_complete_and_only_control_planes_get_the_vip() -> None:
    entry = {
        "interface": "eth0",
        "dhcp": False,
        "addresses": ["192.168.1.121/24"],
        "routes": [{"network": "0.0.0.0/0", "gateway": "192.168.1.1"}],
    }
    assert values_at(stack(), "cp1", "machine", "network", "interfaces") == [[entry | {"vip": {"ip": "192.168.1.120"}}]]
    assert values_at(stack(), "w1", "machine", "network", "interfaces") == [
        [entry | {"addresses": ["192.168.1.122/24"]}]
    ]


def test_bare_metal_without_an_interface_name_is_left_unconfigured() -> None:
    bare = {key: value for key, value in BARE_METAL.items() if key != "network__interface"}
    topology = stack(**bare, network__vip=None, endpoint="https://k8s.example.net:6443")
    assert values_at(topology, "cp1", "machine", "network", "interfaces") == []


def test_kubelet_and_etcd_subnets_exclude_the_vip() -> None:
    subnets = ["192.168.1.0/24", "!192.168.1.120/32"]
    assert values_at(stack(), "w1", "machine", "kubelet", "nodeIP", "validSubnets") == [subnets]
    assert values_at(stack(), "cp1", "cluster", "etcd", "advertisedSubnets") == [subnets]
    assert values_at(stack(), "w1", "cluster", "etcd") == []


def test_install_disk_follows_the_platform() -> None:
    assert values_at(stack(), "cp1", "machine", "install", "disk") == ["/dev/sda"]
    assert values_at(stack(**BARE_METAL), "cp1", "machine", "install", "diskSelector") == [{"serial": "S1"}]
    assert values_at(stack(**BARE_METAL), "w1", "machine", "install", "disk") == ["/dev/disk/by-id/x"]


@pytest.mark.parametrize(("cni", "disabled"), [("none", True), ("flannel", False)])
def test_kube_proxy_follows_the_cni(cni: str, disabled: bool) -> None:
    topology = stack(network__cni=cni)
    assert values_at(topology, "cp1", "cluster", "network", "cni", "name") == [cni]
    assert values_at(topology, "cp1", "cluster", "proxy", "disabled") == [disabled]
    assert values_at(topology, "w1", "cluster", "proxy") == []


def test_kubeprism_listens_on_port_7445_everywhere() -> None:
    for name in ("cp1", "w1"):
        assert values_at(stack(), name, "machine", "features", "kubePrism") == [{"enabled": True, "port": 7445}]


def test_serving_certificates_use_pinned_manifests() -> None:
    topology = stack(kubelet={"servingCertificates": {"approver": "v0.10.0", "metricsServer": "v0.8.1"}})
    assert values_at(topology, "w1", "machine", "kubelet", "extraArgs") == [{"rotate-server-certificates": "true"}]
    (manifests,) = values_at(topology, "cp1", "cluster", "extraManifests")
    assert [url for url in manifests if "/v0.10.0/" in url or "/v0.8.1/" in url] == manifests
    assert values_at(topology, "w1", "cluster", "extraManifests") == []
    assert values_at(stack(), "cp1", "cluster", "extraManifests") == []


@pytest.mark.parametrize("discovery", [True, False])
def test_discovery_follows_the_stack_file(discovery: bool) -> None:
    assert values_at(stack(network__discovery=discovery), "w1", "cluster", "discovery", "enabled") == [discovery]


def test_only_configured_oidc_settings_become_arguments() -> None:
    oidc = {"issuer": "https://sso.example.net", "clientId": "kubernetes", "groupsPrefix": "oidc:"}
    topology = stack(apiServer={"oidc": oidc})
    assert values_at(topology, "cp1", "cluster", "apiServer", "extraArgs") == [
        {
            "oidc-issuer-url": "https://sso.example.net",
            "oidc-client-id": "kubernetes",
            "oidc-groups-prefix": "oidc:",
        }
    ]
    assert values_at(topology, "w1", "cluster", "apiServer") == []


def test_cert_sans_list_endpoint_vip_and_extras_once() -> None:
    sans = {"certSANs": ["10.30.0.9", "k8s.example.net", "198.51.100.10"]}
    topology = stack(endpoint="https://k8s.example.net:6443", apiServer=sans)
    assert values_at(topology, "cp1", "cluster", "apiServer", "certSANs") == [
        ["192.168.1.120", "k8s.example.net", "10.30.0.9", "198.51.100.10"]
    ]
    assert values_at(topology, "cp1", "machine", "certSANs") == [["192.168.1.121"]]


def test_endpoint_san_is_not_repeated_up_to_contract_1_11() -> None:
    topology = stack(versions=OLD, endpoint="https://k8s.example.net:6443")
    assert values_at(topology, "cp1", "cluster", "apiServer", "certSANs") == [["192.168.1.120"]]


def test_control_planes_are_schedulable_without_workers() -> None:
    topology = stack(nodes=[CONTROL_PLANE])
    assert values_at(topology, "cp1", "cluster", "allowSchedulingOnControlPlanes") == [True]
    assert values_at(topology, "cp1", "machine", "nodeLabels", LABEL) == [{"$patch": "delete"}]


def test_control_planes_keep_talos_defaults_with_workers() -> None:
    assert values_at(stack(), "cp1", "cluster", "allowSchedulingOnControlPlanes") == []
    assert values_at(stack(), "cp1", "machine", "nodeLabels") == []


def test_every_template_stays_under_forty_lines() -> None:
    long = [path.name for path in PATCHES.rglob("*.j2") if len(path.read_text().splitlines()) >= 40]
    assert long == []
