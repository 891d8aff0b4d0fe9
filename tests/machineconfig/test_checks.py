"""The checks on rendered patches."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.model import redact_finding
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.topology import load
from tests.machineconfig.queries import document, one_line
from tests.machineconfig.stacks import (
    BARE_METAL,
    IN_FIELDS,
    OLD,
    PATCHES,
    check_patches,
    errors_and_warnings,
    patch_check_lines,
    raw,
    rendered,
    stack,
    write,
)
from tests.topology.stacks import valid


def with_patches(root: Path, files: dict[str, str]) -> Path:
    """Write the built-in patches and ``files`` to a directory."""
    shutil.copytree(PATCHES, root, dirs_exist_ok=True)
    return write(root, files)


def volume(name: str, body: str = "provisioning: {minSize: 1GB}", kind: str = "UserVolumeConfig") -> str:
    return f"apiVersion: v1alpha1\nkind: {kind}\nname: {name}\n{body}\n"


NAMED = "machine: {network: {interfaces: [{interface: eth0, addresses: [192.168.1.121/24]}]}}\n"
SELECTED = "machine: {network: {interfaces: [{deviceSelector: {hardwareAddr: 'bc:24:11:aa:00:01'}, mtu: 9000}]}}\n"


def test_built_in_patches_have_no_findings(tmp_path: Path) -> None:
    changes: list[dict[str, Any]] = [
        {},
        {"versions": OLD},
        BARE_METAL,
        {"allowSchedulingOnControlPlanes": True},
        {"network__timeServers": ["time.example.net"], "network__discovery": False},
    ]
    for change in changes:
        assert patch_check_lines(stack(**change), PATCHES) == []


@pytest.mark.parametrize(
    ("text", "finding"),
    [
        ("machine:\n\tenv: {}\n", "2 (cp1, w1): is not valid YAML: the line is indented with a tab"),
        ("- a\n", "1 (cp1, w1): is not a mapping"),
        ("apiVersion: v1alpha1\n", "1 (cp1, w1): has an apiVersion but no kind"),
        ("machine: {}\n---\napiVersion: v1alpha1\nlabels: {a: b}\n", "3 (cp1, w1): has an apiVersion but no kind; add"),
        ("apiVersion: v1alpha1\nkind:\nlabels: {a: b}\n", "1 (cp1, w1): has an apiVersion but no kind; add"),
        ("apiVersion: v1alpha1\nmachine: {}\n", "1 (cp1, w1): has an apiVersion but no kind; remove apiVersion"),
        ("a: &x\n  b: *x\n", "1 (cp1, w1): is not valid YAML: the document is nested too deeply"),
    ],
)
def test_unreadable_patch_is_rejected(tmp_path: Path, text: str, finding: str) -> None:
    lines = patch_check_lines(stack(), write(tmp_path, {"all/70-x.yaml": text}))
    assert len(lines) == 1
    assert lines[0].startswith(f"patches/all/70-x.yaml:{finding}")


@pytest.mark.parametrize("value", ["*hunter2", "a: [", "{{ hunter2 }}", "\t|", "x\n- y"])
def test_any_secret_value_keeps_the_patch_valid_yaml(tmp_path: Path, value: str) -> None:
    write(tmp_path, {"all/70-x.yaml.j2": 'machine: {env: {a: {{ secret("pw") }}}}\n'})
    patches = [resolve_patch_secrets(patch, {"pw": value}) for patch in rendered(stack(), "cp1", tmp_path)]
    assert check_patches(stack(), {"cp1": patches}) == ()


JSON_PATCH = '[{"op": "replace", "path": "/machine/install/disk", "value": "/dev/vda"}]\n'


def test_json_patch_is_allowed_with_single_document_contract(tmp_path: Path) -> None:
    assert patch_check_lines(stack(versions=OLD), write(tmp_path, {"all/70-x.yaml": JSON_PATCH})) == []


def test_duplicate_document_in_one_file_is_rejected(tmp_path: Path) -> None:
    text = volume("data") + "---\n" + volume("data")
    (line,) = patch_check_lines(stack(), with_patches(tmp_path, {"all/70-x.yaml": text}))
    assert line == (
        "patches/all/70-x.yaml:6 (cp1, w1): UserVolumeConfig data is already defined in this layer,"
        " at patches/all/70-x.yaml:1; merge the two documents"
    )


def test_two_v1alpha1_documents_in_one_file_are_rejected_before_talos_1_14(tmp_path: Path) -> None:
    root = with_patches(tmp_path, {"all/70-x.yaml": "machine: {}\n---\ncluster: {}\n"})
    assert patch_check_lines(stack(), root) == []
    (line,) = patch_check_lines(stack(versions=OLD), root)
    assert "the v1alpha1 document is already defined" in line


def test_same_document_in_different_layers_is_merged(tmp_path: Path) -> None:
    narrower = volume("data", "provisioning: {diskSelector: {match: system_disk}}")
    root = with_patches(tmp_path, {"all/70-x.yaml": volume("data"), "node/cp1/70-x.yaml": narrower})
    assert patch_check_lines(stack(), root) == []


def test_deleted_document_causes_no_conflict(tmp_path: Path) -> None:
    files = {
        "all/70-x.yaml": volume("data"),
        "node/cp1/70-y.yaml": volume("data", "$patch: delete"),
        "node/cp1/71-z.yaml": "apiVersion: v1alpha1\nkind: ExistingVolumeConfig\nname: data\n",
    }
    assert patch_check_lines(stack(), with_patches(tmp_path, files)) == []


def test_second_bare_metal_interface_may_use_a_selector(tmp_path: Path) -> None:
    assert (
        patch_check_lines(
            stack(**BARE_METAL, versions=IN_FIELDS), with_patches(tmp_path, {"node/cp1/70-nic.yaml": SELECTED})
        )
        == []
    )


def test_selector_with_node_address_conflicts_with_named_interface(tmp_path: Path) -> None:
    text = SELECTED.replace("mtu: 9000", "addresses: [192.168.1.121/24]")
    (line,) = patch_check_lines(
        stack(**BARE_METAL, versions=IN_FIELDS), with_patches(tmp_path, {"node/cp1/70-nic.yaml": text})
    )
    assert "names enp3s0" in line


def test_same_selector_twice_is_allowed_unless_settings_overlap(tmp_path: Path) -> None:
    entry = "machine: {network: {interfaces: [{deviceSelector: {hardwareAddr: 'bc:24:11:aa:00:01'}, %s}]}}\n"
    files = {
        "all/70-nic.yaml": entry % "dhcp: false, addresses: [10.9.0.1/24], vlans: [{vlanId: 5}]",
        "node/cp1/70-nic.yaml": entry % "mtu: 9000, addresses: [10.9.0.2/24], vlans: [{vlanId: 6}]",
    }
    assert patch_check_lines(stack(**BARE_METAL, versions=IN_FIELDS), with_patches(tmp_path, files)) == []
    (line,) = patch_check_lines(
        stack(**BARE_METAL, versions=IN_FIELDS),
        with_patches(tmp_path, {"node/cp1/71-nic.yaml": entry % "vlans: [{vlanId: 6, mtu: 9000}]"}),
    )
    assert "both set vlans (first at patches/node/cp1/70-nic.yaml:1)" in line


def test_duplicate_cert_san_is_allowed(tmp_path: Path) -> None:
    files = {"controlplane/70-x.yaml": "machine: {certSANs: [192.168.1.121, lb.example.net]}\n"}
    assert patch_check_lines(stack(), with_patches(tmp_path, files)) == []


@pytest.mark.parametrize("name", ["0.0.0.0", "'::'", "224.0.0.1", "10.0.0.0/24", "https://x", "a b", "x:6443", "1.2.3"])
@pytest.mark.parametrize(
    "place", ["machine: {certSANs: [%s]}\n", one_line("KubeAPIServerConfig", "certExtraSANs: [%s]")]
)
def test_invalid_cert_san_warns(place: str, name: str, tmp_path: Path) -> None:
    refused, (line,) = errors_and_warnings(tmp_path, {"controlplane/70-x.yaml": place % name})
    assert refused == () and line.startswith(f"patches/controlplane/70-x.yaml:1 (cp1): {name.strip(chr(39))} in ")
    assert "is neither a DNS name nor a host address" in line and line.endswith("[certificate-name]")


@pytest.mark.parametrize("name", ["127.0.0.1", "'::1'", "localhost", "'*.Example.net'", "10.0.0.7"])
def test_valid_cert_san_has_no_finding(name: str, tmp_path: Path) -> None:
    files = {"controlplane/70-x.yaml": f"machine: {{certSANs: [{name}]}}\n"}
    assert errors_and_warnings(tmp_path, files) == ((), ())


FOR_CONTROL_PLANES = "cluster: {proxy: {disabled: true}, apiServer: {certSANs: [a.example.net]}}\n"


@pytest.mark.parametrize("level", ["all", "platform/proxmox", "zone/a"])
def test_control_plane_setting_is_allowed_in_a_shared_layer(level: str, tmp_path: Path) -> None:
    root = with_patches(tmp_path, {f"{level}/70-x.yaml": FOR_CONTROL_PLANES})
    nodes = [node | {"zone": "a"} for node in raw()["nodes"]]
    assert patch_check_lines(stack(zones={"a": {}}, nodes=nodes, versions=IN_FIELDS), root) == []


@pytest.mark.parametrize("level", ["worker", "node/w1"])
def test_control_plane_setting_in_a_worker_layer_is_rejected(level: str, tmp_path: Path) -> None:
    root = with_patches(tmp_path, {f"{level}/70-x.yaml": FOR_CONTROL_PLANES})
    first, second = patch_check_lines(stack(versions=IN_FIELDS), root)
    assert first.startswith(f"patches/{level}/70-x.yaml:1 (w1): ")
    assert "cluster.apiServer is a control plane setting, and workers ignore it" in first
    assert "cluster.proxy is a control plane setting" in second


def test_secret_of_another_setting_in_the_same_patch_may_reach_workers(tmp_path):
    text = (
        "{apiVersion: v1alpha1, kind: KubeExternalManifestConfig, name: a, url: 'https://example.net/a.yaml'}\n---\n"
        "machine: {sysctls: {a: {{ secret('a') | flow }}}}\n"
    )
    assert patch_check_lines(stack(), with_patches(tmp_path, {"all/70-x.yaml.j2": text})) == []


def test_document_may_override_the_entry_of_a_kernel_module(tmp_path):
    files = {
        "all/70-x.yaml": "machine: {kernel: {modules: [{name: nbd}]}}\n",
        "worker/70-x.yaml": "{apiVersion: v1alpha1, kind: KernelModuleConfig, name: nbd, parameters: [a=b]}\n",
    }
    assert errors_and_warnings(tmp_path, files)[0] == ()


def test_control_plane_secret_must_not_reach_workers(tmp_path: Path) -> None:
    text = "cluster: {inlineManifests: [{name: a, contents: {{ secret('a') | flow }}}]}\n"
    (line,) = patch_check_lines(stack(), with_patches(tmp_path, {"all/70-x.yaml.j2": text}))
    assert line == (
        "patches/all/70-x.yaml.j2:1 (w1): cluster.inlineManifests is a control plane setting, and this patch would"
        " give its secret to a worker; move it to a patch in controlplane/"
    )


@pytest.mark.parametrize(
    "text",
    [
        NAMED.replace("192.168.1.121", "192.168.1.77"),
        NAMED.replace("addresses: [192.168.1.121/24]", "vlans: [{vlanId: 5, addresses: [192.168.1.77/24]}]"),
        "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth1\naddresses: [{address: 192.168.1.77/24}]\n",
    ],
)
def test_unassigned_node_network_address_is_rejected(tmp_path: Path, text: str) -> None:
    (line,) = patch_check_lines(stack(versions=IN_FIELDS), with_patches(tmp_path, {"node/cp1/70-nic.yaml": text}))
    assert "sets the address 192.168.1.77/24, but the stack file specifies 192.168.1.121; remove it from the" in line


def test_address_in_another_network_is_allowed(tmp_path: Path) -> None:
    text = one_line("LinkConfig", "name: eth1, addresses: [{address: 10.9.0.1/24}]")
    assert patch_check_lines(stack(), with_patches(tmp_path, {"node/cp1/70-nic.yaml": text})) == []


def test_dhcp_on_the_static_interface_is_rejected(tmp_path: Path) -> None:
    text = document("DHCPv4Config", "name: eth0") + document("DHCPv4Config", "name: eth1")
    (line,) = patch_check_lines(stack(), with_patches(tmp_path, {"node/cp1/70-nic.yaml": text}))
    assert "enables DHCP on eth0, which gets 192.168.1.121 from the stack file; remove it" in line


def test_disabling_dhcp_is_rejected_for_leased_addresses(tmp_path: Path) -> None:
    text = "machine: {network: {interfaces: [{interface: eth1, dhcp: false}]}}\n"
    topology = load(valid("scaleway") | {"versions": IN_FIELDS})
    (line,) = patch_check_lines(topology, with_patches(tmp_path, {"node/cp-01/70-nic.yaml": text}))
    assert "disables DHCP on eth1, which gets 172.16.20.11 from DHCP; remove it" in line


@pytest.mark.parametrize(
    "text",
    [
        "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 192.168.1.120}}]}}\n",
        "machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: 1, vip: {ip: 192.168.1.120}}]}]}}\n",
        "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 192.168.1.120\nlink: eth0\n",
    ],
)
def test_vip_on_a_worker_is_rejected(tmp_path: Path, text: str) -> None:
    (line,) = (
        line
        for line in patch_check_lines(stack(versions=IN_FIELDS), with_patches(tmp_path, {"all/70-vip.yaml": text}))
        if "(w1)" in line
    )
    assert "(w1): assigns the VIP 192.168.1.120 to a worker; move it to a patch in controlplane/" in line


def test_different_vip_is_rejected(tmp_path: Path) -> None:
    text = one_line("Layer2VIPConfig", "name: 192.168.1.99, link: eth0")
    (line,) = patch_check_lines(stack(), with_patches(tmp_path, {"controlplane/70-vip.yaml": text}))
    assert "sets the VIP 192.168.1.99, but the stack file specifies 192.168.1.120" in line


HOSTNAME = 'apiVersion: v1alpha1\nkind: HostnameConfig\nauto: "off"\nhostname: cp1\n'


def test_hostname_document_is_rejected_before_contract_1_12(tmp_path: Path) -> None:
    (line,) = patch_check_lines(stack(versions=OLD), with_patches(tmp_path, {"node/cp1/70-h.yaml": HOSTNAME}))
    assert "HostnameConfig requires contract v1.12 or later (using v1.11)" in line


@pytest.mark.parametrize(
    ("text", "changes"),
    [(HOSTNAME.replace("cp1", "cp9"), {}), ("machine: {network: {hostname: cp9}}\n", {"versions": OLD})],
)
def test_different_hostname_is_rejected(tmp_path: Path, text: str, changes: dict[str, Any]) -> None:
    (line,) = patch_check_lines(stack(**changes), with_patches(tmp_path, {"node/cp1/70-h.yaml": text}))
    assert "sets the hostname cp9, but the stack file names the node cp1" in line


ARGUMENTS = "machine:\n  install:\n    extraKernelArgs: [net.ifnames=0]\n"


def test_install_kernel_arguments_are_allowed_in_older_contracts(tmp_path: Path) -> None:
    assert patch_check_lines(stack(versions=OLD), with_patches(tmp_path, {"controlplane/70-k.yaml": ARGUMENTS})) == []


def test_kernel_arguments_are_allowed_without_the_uki_cmdline(tmp_path: Path) -> None:
    patches = with_patches(tmp_path, {"controlplane/70-k.yaml": ARGUMENTS + "    grubUseUKICmdline: false\n"})
    assert patch_check_lines(stack(versions=IN_FIELDS), patches) == []


LABELS = (
    "apiVersion: v1alpha1\n"
    "kind: KubeNodeConfig\n"
    "labels:\n"
    '  node-role.kubernetes.io/worker: ""\n'
    "  topology.kubernetes.io/zone: z1\n"
    '  node.longhorn.io/create-default-disk: "true"\n'
    "  node.kubernetes.io/x: y\n"
    "  plain: y\n"
)


def test_only_restricted_worker_labels_are_rejected(tmp_path: Path) -> None:
    lines = patch_check_lines(stack(), with_patches(tmp_path, {"worker/70-l.yaml": LABELS}))
    assert lines == [
        "patches/worker/70-l.yaml:4 (w1): a worker may not set the label node-role.kubernetes.io/worker on itself,"
        " so none of its labels would apply; use another prefix, or move a node-role.kubernetes.io label to"
        " roles.NAME.labels in the stack file"
    ]


def test_control_planes_may_set_any_label_or_taint(tmp_path: Path) -> None:
    text = LABELS + 'taints: {gpu: "true:NoSchedule"}\n'
    assert patch_check_lines(stack(), with_patches(tmp_path, {"controlplane/70-l.yaml": text})) == []


def test_etcd_on_a_worker_is_rejected(tmp_path: Path) -> None:
    text = "cluster:\n  etcd:\n    extraArgs: {a: {$patch: delete}}\n"
    lines = patch_check_lines(stack(), with_patches(tmp_path, {"all/70-e.yaml": text}))
    assert [line for line in lines if "70-e.yaml:2 (w1): cluster.etcd is not allowed on a worker" in line]


def test_deleting_a_label_on_all_nodes_is_allowed(tmp_path: Path) -> None:
    text = one_line(
        "KubeNodeConfig", "labels: {node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}}"
    )
    assert (
        patch_check_lines(stack(allowSchedulingOnControlPlanes=True), with_patches(tmp_path, {"all/70-l.yaml": text}))
        == []
    )


def test_real_secret_value_is_checked_but_never_shown(tmp_path: Path) -> None:
    text = one_line("LinkConfig", 'name: eth0, addresses: [{address: "{{ secret("ip") }}/24"}]')
    write(tmp_path, {"node/cp1/70-nic.yaml.j2": text})
    assert patch_check_lines(stack(), tmp_path) == []
    patches = rendered(stack(), "cp1", tmp_path)
    (finding,) = check_patches(
        stack(), {"cp1": [resolve_patch_secrets(patch, {"ip": "192.168.1.77"}) for patch in patches]}
    )
    assert finding.message == "sets the address 192.168.1.77/24, but the stack file specifies 192.168.1.121"
    redacted = str(redact_finding(finding, "is invalid", patches))
    assert redacted.startswith("patches/node/cp1/70-nic.yaml.j2:1 (cp1): is invalid; set ip to a value in the format")


def test_all_findings_are_reported_at_once(tmp_path: Path) -> None:
    files = {"all/70-a.yaml": "a: [\n", "worker/70-b.yaml": LABELS, "controlplane/70-c.yaml": ARGUMENTS}
    assert len(patch_check_lines(stack(), with_patches(tmp_path, files))) == 3


def test_finding_on_many_nodes_abbreviates_the_names() -> None:
    nodes = [
        {"name": f"w{i}", "role": "worker", "address": f"192.168.1.{130 + i}", "cores": 2, "memory": 4096}
        for i in range(5)
    ]
    controlplane = {"name": "cp1", "role": "controlplane", "address": "192.168.1.121", "cores": 4, "memory": 8192}
    topology = stack(nodes=[controlplane, *nodes])
    patch = Patch("all/10-a.yaml", "a: [\n")
    (finding,) = check_patches(topology, {node.name: (patch,) for node in topology.nodes})
    assert str(finding.location).endswith("(cp1, w0 and 4 more)")


def test_aescbc_key_is_allowed_only_as_a_secret_reference(tmp_path: Path) -> None:
    reference = 'cluster:\n  aescbcEncryptionSecret: {{ secret("old") | flow }}\n'
    root = with_patches(tmp_path / "a", {"controlplane/77-old.yaml.j2": reference})
    assert patch_check_lines(stack(versions=IN_FIELDS), root) == []
    resolved = [
        resolve_patch_secrets(patch, {"old": "hunter2"}) for patch in rendered(stack(versions=IN_FIELDS), "cp1", root)
    ]
    assert check_patches(stack(versions=IN_FIELDS), {"cp1": resolved}) == ()
    plaintext = with_patches(
        tmp_path / "b", {"controlplane/77-old.yaml": "cluster: {aescbcEncryptionSecret: hunter2}\n"}
    )
    (line,) = patch_check_lines(stack(versions=IN_FIELDS), plaintext)
    assert 'to keep reading data encrypted with it, use {{ secret("...") | flow }}' in line
    assert "hunter2" not in line


@pytest.mark.parametrize(("match", "is_accepted"), [('disk.dev_path == "/dev/sda"', True), ("disk.size > 1u", False)])
def test_install_disk_of_a_vm_is_the_one_of_its_platform(match: str, is_accepted: bool, tmp_path: Path) -> None:
    text = one_line("UnattendedInstallConfig", f"provisioning: {{diskSelector: {{match: '{match}'}}}}")
    errors, _ = errors_and_warnings(tmp_path, {"worker/70-x.yaml": text})
    expected = f'is match: {match}, but the stack file specifies match: disk.dev_path == "/dev/sda"'
    assert [expected in line for line in errors] == ([] if is_accepted else [True])
