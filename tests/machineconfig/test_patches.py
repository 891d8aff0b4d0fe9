"""The output of the built-in patches, for each contract and platform."""

import pytest

from talos_stacks.machineconfig.link_settings import link_settings
from tests.machineconfig.queries import IN_BOTH_FORMS, config_of, values_at
from tests.machineconfig.stacks import BARE_METAL, IN_FIELDS, OLD, PATCHES, VARIANTS, stack

CONTROL_PLANE = {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", "cores": 4, "memory": 8192}
LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"


def setting(topology, name, field):
    return config_of(topology, name).find(*field.split("."))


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


@IN_BOTH_FORMS
@pytest.mark.parametrize(("name", "address", "vips"), [("cp1", "121", ("192.168.1.120",)), ("w1", "122", ())])
def test_interface_is_complete_and_only_control_planes_get_the_vip(versions, name, address, vips) -> None:
    config = config_of(stack(versions=versions), name)
    links = list(link_settings(config))
    assert {link.name for link in links} == {"eth0"} and not any(link.dhcp for link in links)
    assert [str(own) for link in links for own in link.addresses] == [f"192.168.1.{address}/24"]
    assert [route for link in links for route in link.routes] == [("", "192.168.1.1")]
    assert config.vips == vips


@IN_BOTH_FORMS
def test_bare_metal_without_an_interface_name_is_left_unconfigured(versions) -> None:
    assert not list(link_settings(config_of(stack(**VARIANTS["without-interface"], versions=versions), "cp1")))


@IN_BOTH_FORMS
def test_kubelet_subnets_exclude_the_vip_and_etcd_gets_only_the_address(versions) -> None:
    subnets, topology = ["192.168.1.0/24", "!192.168.1.120/32"], stack(versions=versions)
    assert setting(topology, "w1", "machine.kubelet.nodeIP.validSubnets") == subnets
    assert setting(topology, "cp1", "cluster.etcd.advertisedSubnets") == ["192.168.1.121/32"]
    assert setting(topology, "w1", "cluster.etcd") is None


def test_install_disk_follows_the_platform() -> None:
    match = ("provisioning", "diskSelector", "match")
    assert values_at(stack(), "cp1", *match) == ['disk.dev_path == "/dev/sda"']
    assert values_at(stack(**BARE_METAL), "cp1", *match) == ['disk.serial == "S1"']
    assert values_at(stack(**BARE_METAL), "w1", *match) == ['"/dev/disk/by-id/x" in disk.symlinks']


def test_install_disk_is_a_field_up_to_contract_1_13() -> None:
    bare_metal = stack(**BARE_METAL, versions=IN_FIELDS)
    assert values_at(stack(versions=IN_FIELDS), "cp1", "machine", "install", "disk") == ["/dev/sda"]
    assert values_at(bare_metal, "cp1", "machine", "install", "diskSelector") == [{"serial": "S1"}]
    assert values_at(bare_metal, "w1", "machine", "install", "disk") == ["/dev/disk/by-id/x"]


@IN_BOTH_FORMS
@pytest.mark.parametrize(("cni", "disabled"), [("none", True), ("flannel", False)])
def test_kube_proxy_follows_the_cni(versions, cni: str, disabled: bool) -> None:
    topology = stack(network__cni=cni, versions=versions)
    assert setting(topology, "cp1", "cluster.network.cni.name") == cni
    assert setting(topology, "cp1", "cluster.proxy.disabled") is disabled
    assert setting(topology, "w1", "cluster.proxy") is None


@IN_BOTH_FORMS
def test_kubeprism_listens_on_port_7445_everywhere(versions) -> None:
    for name in ("cp1", "w1"):
        assert setting(stack(versions=versions), name, "machine.features.kubePrism") == {"enabled": True, "port": 7445}


@IN_BOTH_FORMS
def test_serving_certificates_use_pinned_manifests(versions) -> None:
    serving = {"approver": "v0.10.0", "metricsServer": "v0.8.1"}
    topology = stack(kubelet__servingCertificates=serving, versions=versions)
    assert setting(topology, "w1", "machine.kubelet.extraArgs") == {"rotate-server-certificates": "true"}
    approver, metrics_server = setting(topology, "cp1", "cluster.extraManifests")
    assert "/v0.10.0/" in approver and "/v0.8.1/" in metrics_server
    assert not setting(topology, "w1", "cluster.extraManifests")
    assert not setting(stack(versions=versions), "cp1", "cluster.extraManifests")


@IN_BOTH_FORMS
@pytest.mark.parametrize("discovery", [True, False])
def test_discovery_follows_the_stack_file(versions, discovery: bool) -> None:
    topology = stack(network__discovery=discovery, versions=versions)
    assert bool(setting(topology, "w1", "cluster.discovery.enabled")) is discovery


def test_only_configured_oidc_settings_become_arguments_up_to_contract_1_13() -> None:
    oidc = {"issuer": "https://sso.example.net", "clientId": "kubernetes", "groupsPrefix": "oidc:"}
    topology = stack(apiServer={"oidc": oidc}, versions=IN_FIELDS)
    assert values_at(topology, "cp1", "cluster", "apiServer", "extraArgs") == [
        {
            "oidc-issuer-url": "https://sso.example.net",
            "oidc-client-id": "kubernetes",
            "oidc-groups-prefix": "oidc:",
        }
    ]
    assert values_at(topology, "w1", "cluster", "apiServer") == []


@IN_BOTH_FORMS
def test_cert_sans_list_endpoint_vip_and_extras_once(versions) -> None:
    sans = {"certSANs": ["10.30.0.9", "k8s.example.net", "198.51.100.10"]}
    topology = stack(endpoint="https://k8s.example.net:6443", apiServer=sans, versions=versions)
    names = ["192.168.1.120", "k8s.example.net", "10.30.0.9", "198.51.100.10"]
    assert setting(topology, "cp1", "cluster.apiServer.certSANs") == names
    assert setting(topology, "cp1", "machine.certSANs") == ["192.168.1.121"]


def test_endpoint_san_is_not_repeated_up_to_contract_1_11() -> None:
    topology = stack(versions=OLD, endpoint="https://k8s.example.net:6443")
    assert values_at(topology, "cp1", "cluster", "apiServer", "certSANs") == [["192.168.1.120"]]


@IN_BOTH_FORMS
def test_control_planes_are_schedulable_without_workers(versions) -> None:
    topology = stack(nodes=[CONTROL_PLANE], versions=versions)
    assert setting(topology, "cp1", "cluster.allowSchedulingOnControlPlanes") is True
    assert LABEL not in (setting(topology, "cp1", "machine.nodeLabels") or {})


@IN_BOTH_FORMS
def test_control_planes_keep_talos_defaults_with_workers(versions) -> None:
    assert not setting(stack(versions=versions), "cp1", "cluster.allowSchedulingOnControlPlanes")
    assert LABEL in setting(stack(versions=versions), "cp1", "machine.nodeLabels")


def test_every_template_stays_under_forty_lines() -> None:
    long = [path.name for path in PATCHES.rglob("*.j2") if len(path.read_text().splitlines()) >= 40]
    assert long == []
