"""A setup that works on real Talos imports without a waiver, and its harmful neighbor is still reported."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig import PlanError
from talos_stacks.topology import TopologyError, load
from tests.machineconfig.stacks import TALOS_NETWORK, errors_and_warnings, raw
from tests.migration.talos.clusters import NAME, STATIC, ExampleCluster, OlderCluster, configurations
from tests.migration.talos.imported import import_example
from tests.versions import CONTRACT_1_13, KUBERNETES, NEXT_KUBERNETES_PATCH

pytestmark = pytest.mark.slow

DOCUMENT = "{apiVersion: v1alpha1, kind: %s}"
LINKS = "machine: {network: {interfaces: [%s]}}"
TAINT = "machine: {nodeTaints: {gpu: 'a:NoSchedule'}, kubelet: {%s}}"
FILE = "{path: /etc/hosts, op: %s, permissions: 0o644, content: %s}"
TWO_APPENDS = f"machine: {{files: [{FILE % ('append', 'a=1')}, {FILE % ('append', 'b=1')}]}}"
POD = "{metadata: {name: kube-scheduler, namespace: kube-system}, spec: {containers: [{name: a, image: a}]}}"
SCHEDULER = "machine: {pods: [" + POD + "], controlPlane: {scheduler: {disabled: %s}}}"
FLANNEL = "cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [%s]}}}}"
SUBNET = "machine: {kubelet: {nodeIP: {validSubnets: {$patch: delete}}}}"
SELECTED = (
    "{deviceSelector: {driver: a}, mtu: %d, vlans: [{vlanId: 5, mtu: 9000}]}, {deviceSelector: {driver: b}, mtu: 1400}"
)
STACKED = "\n---\n".join(
    DOCUMENT % text
    for text in (
        "LinkConfig, name: eth1, mtu: 9000",
        "VLANConfig, name: outer, parent: eth1, vlanID: 5",
        "VLANConfig, name: inner, parent: outer, vlanID: 6, mtu: SIZE",
    )
)
FIREWALL = "\n---\n".join(
    DOCUMENT % text
    for text in (
        "NetworkDefaultActionConfig, ingress: block",
        "NetworkRuleConfig, name: tcp, ingress: [{subnet: 0.0.0.0/0}],"
        " portSelector: {protocol: tcp, ports: [2379-2380, 10250, 50000-50001, TCP]}",
        "NetworkRuleConfig, name: udp, ingress: [{subnet: 0.0.0.0/0}], portSelector: {protocol: udp, ports: [UDP]}",
    )
)
BACKEND = FIREWALL.replace("TCP", "6443").replace("UDP", "8472") + "\n---\n" + DOCUMENT % "KubeFlannelCNIConfig, X"
OWN_PORT = "\n---\ncluster: {controlPlane: {localAPIServerPort: 7443}}"
SECOND_LINK = "machine: {network: {interfaces: [{interface: eth1, addresses: [10.7.0.5/24]%s}]}%s}"
OWN_PORT_DOCUMENT = "\n---\n" + DOCUMENT % "KubeAPIServerConfig, apiPort: 7443"
SECOND_LINK_DOCUMENT = DOCUMENT % "LinkConfig, name: eth1, addresses: [{address: 10.7.0.5/24}]"
SECOND_VIP = f"{SECOND_LINK_DOCUMENT}\n---\n{DOCUMENT % 'Layer2VIPConfig, link: eth1, name: %s'}"
BRIDGE = DOCUMENT % "BridgeConfig, name: br0, addresses: [{address: 10.7.0.1/24}], %s"
SCHEDULER_DOCUMENTS = "\n---\n".join(
    DOCUMENT % text for text in (f"KubeStaticPodConfig, name: a, pod: {POD}", "KubeSchedulerConfig, enabled: %s")
)
IN_FIELDS: dict[str, Any] = {"versions": CONTRACT_1_13}
SETUPS: dict[str, tuple[str, str, str, str, dict[str, Any]]] = {
    "vip_document_on_another_network": ("vip", "controlplane", SECOND_VIP % "10.7.0.9", SECOND_VIP % "10.8.0.9", {}),
    "vip_document_beside_an_address": ("vip", "controlplane", SECOND_VIP % "10.7.0.9", SECOND_VIP % "10.7.0.5", {}),
    "bridge_document_without_ports": (
        *("address-twice", "all"),
        BRIDGE % "stp: {enabled: false}",
        BRIDGE % "links: [eth1]",
        {},
    ),
    "repeated_flag_in_the_document_of_flannel": (
        *("list-doubles", "controlplane"),
        DOCUMENT % "KubeFlannelCNIConfig, extraArgs: [--iface, eth0, --iface, eth1]",
        DOCUMENT % "KubeFlannelCNIConfig, extraArgs: [--iface=eth0, --iface=eth0]",
        TALOS_NETWORK,
    ),
    "own_scheduler_in_documents": (
        *("static-pod-twice", "controlplane"),
        SCHEDULER_DOCUMENTS % "false",
        SCHEDULER_DOCUMENTS % "true",
        {},
    ),
    "taint_that_the_kubelet_registers": (
        *("worker-taint", "worker"),
        TAINT % "extraConfig: {registerWithTaints: [{key: gpu, value: a, effect: NoSchedule}]}",
        TAINT % "extraConfig: {registerWithTaints: [{key: other, effect: NoSchedule}]}",
        IN_FIELDS,
    ),
    "taint_in_the_kubelets_argument": (
        *("worker-taint", "worker"),
        TAINT % "extraArgs: {register-with-taints: 'b:NoSchedule,gpu=a:NoSchedule'}",
        TAINT % "extraArgs: {register-with-taints: 'b:NoSchedule'}",
        IN_FIELDS,
    ),
    "vip_on_another_network": (
        *("vip", "controlplane"),
        SECOND_LINK % (", vip: {ip: 10.7.0.9}", ""),
        SECOND_LINK % (", vip: {ip: 10.8.0.9}", ""),
        IN_FIELDS,
    ),
    "vip_beside_an_address": (
        *("vip", "controlplane"),
        SECOND_LINK % (", vip: {ip: 10.7.0.9}", ""),
        SECOND_LINK % (", vip: {ip: 10.7.0.5}", ""),
        IN_FIELDS,
    ),
    "append_to_a_file_that_talos_keeps": (
        *("list-doubles", "worker"),
        TWO_APPENDS,
        TWO_APPENDS.replace("/etc/hosts", "/etc/cri/conf.d/20-customization.part"),
        {},
    ),
    "bridge_without_ports": (
        *("address-twice", "all"),
        LINKS % "{interface: br0, addresses: [10.7.0.1/24], bridge: {stp: {enabled: false}}}",
        LINKS % "{interface: br0, addresses: [10.7.0.1/24], bridge: {interfaces: [eth1]}}",
        IN_FIELDS,
    ),
    "selected_links_with_different_mtus": (
        *("vlan-mtu", "worker"),
        LINKS % (SELECTED % 9000),
        LINKS % (SELECTED % 1500),
        IN_FIELDS,
    ),
    "vlan_in_a_vlan": ("vlan-mtu", "worker", STACKED.replace("SIZE", "8000"), STACKED.replace("SIZE", "9100"), {}),
    "two_appends_to_one_file": (
        *("list-doubles", "worker"),
        TWO_APPENDS,
        f"machine: {{files: [{FILE % ('append', 'a')}, {FILE % ('overwrite', 'b')}]}}",
        {},
    ),
    "repeated_flag_of_flannel": (
        *("list-doubles", "controlplane"),
        FLANNEL % "--iface, eth0, --iface, eth1",
        FLANNEL % "--iface=eth0, --iface=eth0",
        IN_FIELDS | TALOS_NETWORK,
    ),
    "variant_of_the_kubelet": (
        *("topology-owned", "worker"),
        DOCUMENT % f"KubeletConfig, image: 'ghcr.io/siderolabs/kubelet:{KUBERNETES}-fat'",
        DOCUMENT % f"KubeletConfig, image: 'ghcr.io/siderolabs/kubelet:{NEXT_KUBERNETES_PATCH}-fat'",
        {},
    ),
    "repeated_argument_of_a_container": (
        *("list-doubles", "worker"),
        DOCUMENT % "ContainerConfig, name: a, image: example.net/app, args: [-v, a, -v, b]",
        DOCUMENT % "ContainerConfig, name: a, image: example.net/app, environment: [A=b, A=b]",
        {},
    ),
    "own_scheduler": ("static-pod-twice", "controlplane", SCHEDULER % "true", SCHEDULER % "false", IN_FIELDS),
    "firewall_for_another_api_port": (
        *("firewall-locks-out", "controlplane"),
        FIREWALL.replace("TCP", "7443").replace("UDP", "4789") + OWN_PORT_DOCUMENT,
        FIREWALL.replace("TCP", "6443").replace("UDP", "4789") + OWN_PORT_DOCUMENT,
        {"endpoint": "https://k8s.example.net:443"},
    ),
    "firewall_for_another_flannel_port": (
        *("firewall-locks-out", "controlplane"),
        BACKEND.replace("X", "backendPort: 8472"),
        BACKEND.replace("X", "backendPort: 8473"),
        TALOS_NETWORK,
    ),
    "firewall_for_flannel_without_a_tunnel": (
        *("firewall-locks-out", "controlplane"),
        BACKEND.replace("X", "backendType: host-gw"),
        BACKEND.replace("X", "backendType: vxlan"),
        TALOS_NETWORK,
    ),
}
"""The check, the folder, a patch that works, one that does not, and changes of the stack. === separates two files."""


def patch_files(folder: str, text: str) -> dict[str, str]:
    return {f"{folder}/7{index}-x.yaml": part for index, part in enumerate(text.split("\n===\n"))}


@pytest.mark.parametrize("name", SETUPS)
def test_check_tells_a_working_setup_from_a_broken_one(name: str, tmp_path: Path) -> None:
    check, folder, working, broken, changes = SETUPS[name]
    errors = errors_and_warnings(tmp_path, patch_files(folder, working), **changes)[0]
    assert not [line for line in errors if not line.endswith("[unapplied-kubelet]")]
    errors = errors_and_warnings(tmp_path, patch_files(folder, broken), **changes)[0]
    assert [line for line in errors if line.endswith(f"[{check}]")], errors


@pytest.mark.parametrize("name", ["taint_that_the_kubelet_registers", "own_scheduler"])
def test_waiver_that_an_earlier_release_needed_stays_valid(name: str, tmp_path: Path) -> None:
    check, folder, working, _, changes = SETUPS[name]
    waivers = [{"check": check, "reason": "it works"}]
    assert errors_and_warnings(tmp_path, patch_files(folder, working), waivers=waivers, **changes)[0] == ()


def network(settings: str) -> OlderCluster:
    return OlderCluster(all=(f"cluster: {{network: {{{settings}}}}}",))


IMPORTS = {
    "node_network_around_the_pods": OlderCluster(own=(STATIC.replace("/24", "/8"), NAME)),
    "pods_in_a_reserved_range": network("podSubnets: [240.0.0.0/16]"),
    "dual_stack_pods_only": network("podSubnets: [10.244.0.0/16, 'fd00:1::/56']"),
    "small_node_ranges": replace(
        network("podSubnets: [100.0.0.0/8]"),
        controlplane=("cluster: {controllerManager: {extraArgs: {node-cidr-mask-size: '25'}}}",),
    ),
    "kubelet_on_another_network": OlderCluster(
        worker=(SECOND_LINK % ("", ", kubelet: {nodeIP: {validSubnets: [10.7.0.0/24]}}"),)
    ),
    "two_vips_on_one_link": OlderCluster(controlplane=(DOCUMENT % "Layer2VIPConfig, name: 10.1.0.9, link: eth0",)),
}


@pytest.mark.parametrize("name", IMPORTS)
def test_running_cluster_imports_without_a_waiver(name: str, tmp_path: Path) -> None:
    configs = configurations(IMPORTS[name])
    del configs["cp-2"]
    imported = import_example(configs, tmp_path)
    assert not imported.waived
    if name == "node_network_around_the_pods":
        assert "overlaps 10.244.0.0/16" in str(imported.plan().warnings)
        with pytest.raises(PlanError, match=r"overlaps 10\.244\.0\.0/16"):
            imported.plan(lambda cluster: cluster["nodes"][1].update(address="10.244.0.5"))
    if name == "two_vips_on_one_link":
        with pytest.raises(PlanError, match=r"sets the VIP 10\.1\.0\.9"):
            imported.plan(lambda cluster: cluster["nodes"][-1].update(address="10.1.0.9"))


@pytest.mark.parametrize(
    "subnets",
    [
        {"serviceSubnets": ["fd00:2::/112"]},
        {"podSubnets": ["fd00:1::/56", "10.244.0.0/16"], "serviceSubnets": ["fd00:2::/112", "10.96.0.0/12"]},
        {"podSubnets": ["240.0.0.0/16"], "serviceSubnets": ["240.0.0.0/16"]},
        {"podSubnets": ["224.0.0.0/3"]},
    ],
)
def test_subnets_that_no_cluster_runs_with_are_rejected_in_an_import(subnets: dict[str, list[str]]) -> None:
    cluster = raw(**{f"network__{key}": value for key, value in subnets.items()})
    with pytest.raises(TopologyError, match="Subnets"):
        load(cluster | {"secrets": {"importFrom": "machineSecrets"}})


@pytest.mark.parametrize("has_fields", [False, True], ids=["documents", "fields"])
@pytest.mark.parametrize(
    ("field", "document", "is_imported", "is_rejected"),
    [
        ("interface: eth1", "LinkConfig, name: eth1", True, False),
        ("interface: eth1", "LinkConfig, name: eth1", False, True),
        ("interface: lo", "LinkConfig, name: lo", True, True),
        (
            "interface: br0, bridge: {stp: {enabled: false}}",
            "BridgeConfig, name: br0, stp: {enabled: false}",
            True,
            True,
        ),
    ],
)
def test_only_an_imported_kubelet_may_use_another_link(field, document, is_imported, is_rejected, has_fields, tmp_path):
    changes = {"secrets": {"importFrom": "machineSecrets"}} if is_imported else {}
    if has_fields:
        changes |= IN_FIELDS
        link = SECOND_LINK.replace("interface: eth1", field)
        patches = SUBNET, link % ("", ", kubelet: {nodeIP: {validSubnets: [10.7.0.0/24]}}")
    else:
        subnets = DOCUMENT % "KubeNodeConfig, nodeIP: {validSubnets: %s}"
        link = SECOND_LINK_DOCUMENT.replace("LinkConfig, name: eth1", document)
        patches = subnets % "{$patch: delete}", subnets % "[10.7.0.0/24]", link
    errors = errors_and_warnings(tmp_path, patch_files("worker", "\n===\n".join(patches)), **changes)[0]
    assert [line.rpartition(" ")[2] for line in errors] == ["[kubelet-subnets]"] * is_rejected, errors


def test_imported_worker_must_admit_flannel(tmp_path: Path) -> None:
    patch = FIREWALL.replace("TCP", "6443").replace("UDP", "53")
    changes = {"secrets": {"importFrom": "machineSecrets"}, **TALOS_NETWORK}
    errors = errors_and_warnings(tmp_path, patch_files("worker", patch), **changes)[0]
    assert [line for line in errors if "4789" in line and line.endswith("[firewall-locks-out]")], errors


def test_secret_is_not_compared_with_the_settings_beside_it(tmp_path: Path) -> None:
    link = "LinkConfig, name: eth1, mtu: 9123, addresses: [{address: 172.20.0.5/24}],"
    link += " routes: [{destination: 172.21.0.0/16, gateway: 172.20.0.1}]"
    vlan = "VLANConfig, name: storage, parent: eth1, vlanID: 5, mtu: 9000"
    firewall = FIREWALL.replace("TCP", "7000-8000").replace("UDP", "4789") + OWN_PORT
    endpoint = "cluster: {controlPlane: {endpoint: 'https://k8s.example.net:443'}}"
    configs = configurations(
        OlderCluster(all=(endpoint,), controlplane=(firewall,), worker=(DOCUMENT % link, DOCUMENT % vlan))
    )
    del configs["cp-2"]
    assert not import_example(configs, tmp_path, {"mtu": "9123", "address": "172.20.0.5/24", "port": "7443"}).waived


def test_large_service_subnet_needs_an_import_with_kubernetes_1_34() -> None:
    cluster = raw(network__serviceSubnets=["10.0.0.0/10"])
    with pytest.raises(TopologyError, match="too large for kube-apiserver"):
        load(cluster)
    cluster["secrets"] = {"importFrom": "machineSecrets"}
    assert load(cluster).network.service_subnets[0].prefixlen == 10
    cluster["versions"]["kubernetes"] = "v1.33.1"
    with pytest.raises(TopologyError, match="too large for kube-apiserver"):
        load(cluster)


@pytest.mark.parametrize(
    "patch",
    [
        DOCUMENT % "KubeAuthenticationConfig, $patch: delete",
        DOCUMENT % "KubeletConfig, config: {cpuManagerPolicy: dynamic}",
    ],
)
def test_import_waives_no_setting_with_which_a_component_cannot_start(patch: str, tmp_path: Path) -> None:
    with pytest.raises(FindingsError, match=r"will not start.*the config is wrong or outdated"):
        import_example(ExampleCluster(controlplane=(patch,)), tmp_path)


def test_deleted_authentication_document_is_reported_at_its_deletion(tmp_path: Path) -> None:
    files = patch_files("controlplane", DOCUMENT % "KubeAuthenticationConfig, $patch: delete")
    (line,) = (line for line in errors_and_warnings(tmp_path, files)[0] if line.endswith("[argument-conflict]"))
    assert line.startswith("patches/controlplane/70-x.yaml:1 ")


@pytest.mark.parametrize("older", [[], [f"cluster: {{aescbcEncryptionSecret: {'A' * 43}=}}"]], ids=["none", "aescbc"])
def test_cluster_without_a_secretbox_key_must_get_one_before_the_import(older, tmp_path):
    example = OlderCluster(controlplane=["cluster: {secretboxEncryptionSecret: {$patch: delete}}", *older])
    with pytest.raises(FindingsError, match=r"(?s)cp-1.*add one to the running cluster first.*Keep any older key"):
        import_example(example, tmp_path)


def test_dependency_on_omni_is_reported(tmp_path):
    link = "{apiVersion: v1alpha1, kind: SideroLinkConfig, apiUrl: 'https://omni.example.net?jointoken=hush'}"
    endpoint = "cluster: {controlPlane: {endpoint: 'https://[fdae:41e4:649b:9303::1]:10000'}}"
    result = import_example(OlderCluster(all=[link, endpoint]), tmp_path).result
    linked, tunnel = (str(warning) for warning in result.warnings if "Omni" in str(warning))
    assert "worker-1" in linked and "still depends on Omni" in tunnel
    assert "hush" not in linked + "".join(result.files.values())
