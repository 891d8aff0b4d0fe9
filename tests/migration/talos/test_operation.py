"""An imported stack renders the nodes' configs exactly, and then follows changes of its stack file."""

from dataclasses import replace
from pathlib import Path
from textwrap import dedent
from typing import Any

import pytest
import yaml

from talos_stacks.findings import FindingsError
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig import NodeFacts, PlanError
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machineconfig.schematic import installed_release, installed_schematic
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, NEXT_TALOS
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.migration.talos import images_in
from talos_stacks.simulator.image_factory.images import canonicalize, schematic_id
from tests.documents import document
from tests.migration.talos.clusters import (
    LINK,
    NAME,
    PLAIN,
    STATIC,
    VIP_ON_DHCP,
    ExampleCluster,
    OlderCluster,
    configurations,
)
from tests.migration.talos.imported import import_example
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_TALOS, TALOS

pytestmark = pytest.mark.slow

UNKNOWN = "44" * 32
TPM = document("VolumeConfig", name="STATE", encryption={"provider": "luks2", "keys": [{"slot": 0, "tpm": {}}]})
DOCUMENT = "apiVersion: v1alpha1\nkind: {}\n"
LINK_DOCUMENTS = (
    DOCUMENT.format("LinkAliasConfig") + "name: ethSel0\nselector: {{match: link.driver == 'igb'}}",
    DOCUMENT.format("LinkConfig")
    + "name: ethSel0\nmtu: 9000\naddresses: [{{address: {address}/24}}]\nroutes: [{{gateway: 10.1.0.1}}]",
)
VIP_DOCUMENT = DOCUMENT.format("Layer2VIPConfig") + "name: 10.1.0.10\nlink: ethSel0"
IN_DOCUMENTS = ExampleCluster(own=(NAME, *LINK_DOCUMENTS), controlplane=(VIP_DOCUMENT,))
SELECTED = OlderCluster(own=(NAME, STATIC.replace("interface: eth0", "deviceSelector: {{physical: true}}")))


def versions(**values: str) -> Any:
    return lambda cluster: cluster["versions"].update(values)


def factory_id(schematic: dict[str, Any]) -> str:
    return schematic_id(canonicalize(yaml.safe_dump(schematic)))


@pytest.mark.parametrize(
    ("repository", "image"),
    [
        (f"factory.talos.dev/installer/{PLAIN}", {"installerName": "installer"}),
        (
            f"factory.talos.dev/nocloud-installer-secureboot/{UNKNOWN}",
            {"schematicId": UNKNOWN, "installerName": "nocloud-installer", "secureBoot": True},
        ),
        ("registry.example.net:5000/talos/own", {"installer": "registry.example.net:5000/talos/own"}),
    ],
    ids=["legacy-name", "unknown-schematic", "own-registry"],
)
def test_any_installer_becomes_an_image_that_upgrades(repository: str, image: Any, tmp_path: Path) -> None:
    imported = import_example(ExampleCluster(image=f"{repository}:{TALOS}"), tmp_path)
    assert imported.cluster["images"] == {"default": image} and "installer" not in imported.waived
    upgraded = imported.plan(versions(talos=NEXT_TALOS_PATCH))
    assert imported.config(upgraded).find("machine", "install", "image") == f"{repository}:{NEXT_TALOS_PATCH}"


def test_cluster_that_already_runs_the_next_talos_is_allowed_to(tmp_path: Path) -> None:
    imported = import_example(ExampleCluster(image=f"factory.talos.dev/installer/{PLAIN}:{NEXT_TALOS}.0"), tmp_path)
    assert imported.cluster["versions"]["allowUntested"] is True


def test_schematic_keeps_its_contents_order_and_id(tmp_path: Path) -> None:
    customization = {"bootloader": "sd-boot"}
    extensions = ["siderolabs/zfs", "siderolabs/i915-ucode"]
    overlay = {"image": "siderolabs/sbc-raspberrypi", "name": "rpi_generic"}
    schematic = {
        "overlay": overlay,
        "customization": {
            **customization,
            "extraKernelArgs": ["quiet"],
            "systemExtensions": {"officialExtensions": extensions},
        },
    }
    example = ExampleCluster(image=f"factory.talos.dev/metal-installer/{factory_id(schematic)}:{TALOS}")
    imported = import_example(example, tmp_path, images=tuple(images_in([schematic])))
    assert imported.cluster["images"]["default"] == {
        "keepExtensionOrder": True,
        "extensions": extensions,
        "extraKernelArgs": ["quiet"],
        "overlay": overlay,
        "customization": customization,
    }


def test_schematic_with_a_meta_value_is_imported_by_its_id(tmp_path: Path) -> None:
    """A META value may be a token, and the stack file has no place for a secret."""
    schematic = {"customization": {"meta": [{"key": 12, "value": "rack7"}]}}
    example = ExampleCluster(image=f"factory.talos.dev/metal-installer/{factory_id(schematic)}:{TALOS}")
    imported = import_example(example, tmp_path, images=tuple(images_in([schematic])))
    assert imported.cluster["images"]["default"] == {"schematicId": factory_id(schematic)}


@pytest.mark.parametrize("own", ["wipe: false", "extraKernelArgs: [a, quiet]", "grubUseUKICmdline: true"])
def test_kernel_arguments_of_the_image_do_not_change_an_imported_config(own: str, tmp_path: Path) -> None:
    schematic = {"customization": {"extraKernelArgs": ["quiet"]}}
    image = f"factory.talos.dev/metal-installer/{factory_id(schematic)}:v1.13.9"
    example = OlderCluster(image=image, contract="v1.11", own=(STATIC,), all=(f"machine: {{install: {{{own}}}}}",))
    imported = import_example(example, tmp_path, images=tuple(images_in([schematic])))
    arguments = imported.config(imported.plan()).find("machine", "install", "extraKernelArgs")
    assert list(arguments or ()) == (["a", "quiet"] if "quiet" in own else [])


@pytest.mark.parametrize("argument", ["talos.platform=nocloud", "siderolink.api=https://a.example.net?jointoken=hush"])
def test_invalid_or_secret_schematic_is_kept_by_id(argument: str, tmp_path: Path) -> None:
    schematic = {"customization": {"extraKernelArgs": [argument]}}
    example = ExampleCluster(image=f"factory.talos.dev/metal-installer/{factory_id(schematic)}:{TALOS}")
    imported = import_example(example, tmp_path, images=tuple(images_in(schematic)))
    assert imported.cluster["images"] == {"default": {"schematicId": factory_id(schematic)}}


def test_running_image_wins_over_an_outdated_installer(tmp_path: Path) -> None:
    example = ExampleCluster(image=f"ghcr.io/siderolabs/installer:{PREVIOUS_TALOS}", all=(TPM,))
    imported = import_example(example, tmp_path, running_talos=DEFAULT_TALOS, running_schematic=UNKNOWN)
    topology = imported.plan().topology
    node = topology.node("cp-1")
    assert topology.installs(node)
    assert (str(topology.talos_of(node)), installed_schematic(topology.image_of(node))) == (TALOS, UNKNOWN)
    upgraded = imported.config(imported.plan(versions(talos=NEXT_TALOS_PATCH))).find("machine", "install", "image")
    assert upgraded == f"factory.talos.dev/metal-installer-secureboot/{UNKNOWN}:{NEXT_TALOS_PATCH}"


def test_nodes_keep_their_different_talos_versions(tmp_path: Path) -> None:
    newer = configurations(ExampleCluster(image=f"factory.talos.dev/metal-installer/{PLAIN}:{NEXT_TALOS_PATCH}"))
    topology = import_example(newer | {"cp-2": configurations(ExampleCluster())["cp-2"]}, tmp_path).plan().topology
    assert [str(topology.talos_of(node)) for node in topology.nodes] == [NEXT_TALOS_PATCH, TALOS, NEXT_TALOS_PATCH]


def test_dropping_secure_boot_is_rejected_after_import(tmp_path: Path) -> None:
    example = ExampleCluster(image=f"factory.talos.dev/installer-secureboot/{UNKNOWN}:{TALOS}", all=(TPM,))
    with pytest.raises(PlanError, match=r"\[tpm-key\]"):
        import_example(example, tmp_path).plan(lambda cluster: cluster.pop("images"))


def test_waivers_accept_only_the_imported_finding(tmp_path: Path) -> None:
    patches = document("KernelModuleConfig", name="zfs"), document("KubeletConfig", extraArgs={"cluster-domain": "b"})
    imported = import_example(ExampleCluster(all=patches), tmp_path)
    assert {"missing-extension", "topology-owned"} <= imported.waived
    later = document("KernelModuleConfig", name="drbd"), document("KubeNetworkConfig", dnsDomain="a")
    (imported.patches / "all/80-later.yaml").write_text("---\n".join(later))
    with pytest.raises(PlanError) as caught:
        imported.plan()
    assert {(finding.check, finding.value) for finding in caught.value.findings} == {
        ("missing-extension", "drbd"),
        ("topology-owned", "a"),
    }


@pytest.mark.parametrize(
    ("example", "interface"), [(IN_DOCUMENTS, "ethSel0"), (SELECTED, None)], ids=["documents", "selector"]
)
def test_links_follow_the_vip_and_gateway_keys(example: ExampleCluster, interface: str | None, tmp_path: Path) -> None:
    imported = import_example(example, tmp_path)
    assert not imported.waived
    assert imported.cluster["nodes"][0].get("interface") == interface
    config = imported.config(imported.plan(lambda it: it["network"].update(vip="10.1.0.9", gateway="10.1.0.2")))
    assert (config.vips, config.endpoint) == (("10.1.0.9",), "https://10.1.0.9:6443")
    assert [gateway for link in link_settings(config) for gateway in link.gateways] == ["10.1.0.2"]


def test_vip_on_a_dhcp_link_becomes_a_key(tmp_path: Path) -> None:
    imported = import_example(VIP_ON_DHCP, tmp_path)
    assert imported.cluster["network"]["vip"] == "10.1.0.10" and "vip" not in imported.waived


@pytest.mark.parametrize(
    "example",
    [ExampleCluster(), OlderCluster(own=(NAME, STATIC.replace("eth0,", "eth0, dhcp: false,")))],
    ids=["documents", "fields"],
)
def test_links_like_the_built_in_ones_need_no_patch(example: ExampleCluster, tmp_path: Path) -> None:
    imported = import_example(example, tmp_path)
    assert not [file for file, text in imported.result.files.items() if "customLinks" in text or "/node/" in file]


@pytest.mark.parametrize(
    "example", [ExampleCluster(own=(LINK,)), OlderCluster(own=(STATIC,))], ids=["documents", "fields"]
)
def test_added_node_gets_its_own_name_disk_and_address(example: ExampleCluster, tmp_path: Path) -> None:
    imported = import_example(example, tmp_path)
    node = {"name": "new", "role": "worker", "address": "10.1.0.22", "installDisk": "/dev/disk/by-id/new"}
    plan = imported.plan(lambda cluster: cluster["nodes"].append(node))
    config = imported.config(plan, "new")
    assert (imported.config(plan).hostname, config.hostname) == ("", "new")
    assert "/dev/disk/by-id/new" in str(config.find("machine", "install")) and "S1" not in str(
        config.find("machine", "install")
    )
    assert [str(address) for link in link_settings(config) for address in link.addresses] == ["10.1.0.22/24"]


@pytest.mark.parametrize("subnets", ["0.0.0.0/0, '!10.244.0.0/16'", "10.0.0.0/8", "10.1.0.7/24"])
def test_wide_kubelet_subnets_do_not_become_the_node_network(subnets: str, tmp_path: Path) -> None:
    example = ExampleCluster(own=(NAME,), all=(document("KubeNodeConfig") + f"nodeIP: {{validSubnets: [{subnets}]}}",))
    assert import_example(example, tmp_path).cluster["network"]["nodes"] == ["10.1.0.0/24"]


def test_values_that_a_stack_file_rejects_stay_in_patches(tmp_path: Path) -> None:
    patches = (
        document("ResolverConfig", nameservers=[{"address": "10.96.0.10"}]),
        document("TimeSyncConfig", ntp={"servers": ["time.example.net:1123"]}),
        document("KubeClusterConfig", endpoint="https://10.1.0.11:6443"),
    )
    imported = import_example(ExampleCluster(all=patches), tmp_path)
    assert not {"nameservers", "timeServers"} & imported.cluster["network"].keys()
    assert {str(warning.location) for warning in imported.result.warnings} >= {"network.timeServers", "endpoint"}


def test_cluster_that_no_stack_describes_names_no_file(tmp_path: Path) -> None:
    with pytest.raises(FindingsError, match=r"a stack cannot describe this cluster.* overlaps 10\.1\.0\.0/16"):
        import_example(ExampleCluster(all=(document("KubeNetworkConfig", podSubnets=["10.1.0.0/16"]),)), tmp_path)


@pytest.mark.parametrize(
    ("install", "disk"),
    [
        ("disk: /dev/nvme0n1, diskSelector: {$patch: delete}", {"path": "/dev/nvme0n1"}),
        ("diskSelector: {serial: 'S*', size: '>= 1TB'}", {"serial": "S*", "size": ">= 1TB"}),
    ],
    ids=["device", "selector"],
)
def test_ambiguous_install_disk_is_kept_with_a_warning(install: str, disk: Any, tmp_path: Path) -> None:
    example = OlderCluster(all=(f"machine: {{install: {{{install}}}}}",))
    imported = import_example(example, tmp_path, disk={"serial": "S9"})
    assert imported.cluster["nodes"][0]["installDisk"] == {**disk, "ambiguous": True} and not imported.result.blanks
    warnings = "\n".join(map(str, imported.result.warnings))
    assert "is ambiguous on cp-1, cp-2 and worker-1" in warnings and "{ serial: S9 } on the running cp-1" in warnings


def in_talos_114(*, old_secrets: bool, disk: str = 'disk.serial == "S1"') -> dict[str, str]:
    """Return configs in Talos 1.14 documents, optionally with the Kubernetes CAs in the v1alpha1 fields."""
    patches = (
        DOCUMENT.format("UnattendedInstallConfig")
        + f"installer: {{image: 'factory.talos.dev/installer/{UNKNOWN}:{TALOS}'}}\n"
        + f"provisioning: {{diskSelector: {{match: '{disk}'}}}}",
        DOCUMENT.format("KubeletConfig")
        + f"image: mirror.example.net/kubelet:{KUBERNETES}\nextraArgs: {{max-pods: '99'}}",
    )
    server = DOCUMENT.format("KubeAPIServerConfig") + "extraArgs: {profiling: 'true'}"
    example = replace(IN_DOCUMENTS, contract="v1.14", all=patches, controlplane=(VIP_DOCUMENT, server))
    older, texts = configurations(OlderCluster()), {}
    for name, text in configurations(example).items():
        main, *documents = yaml.safe_load_all(text)
        if old_secrets:
            cluster = next(yaml.safe_load_all(older[name]))["cluster"]
            main["cluster"] |= {key: cluster[key] for key in ("ca", "aggregatorCA") if key in cluster}
            documents = [document for document in documents if not document["kind"].endswith("CAConfig")]
        texts[name] = yaml.safe_dump_all([main, *documents])
    return texts


@pytest.mark.parametrize("old_secrets", [False, True])
def test_talos_114_documents_follow_the_version_keys(old_secrets: bool, tmp_path: Path) -> None:
    imported = import_example(in_talos_114(old_secrets=old_secrets), tmp_path)
    assert not [name for name in imported.result.secrets if name.lower().endswith("cakey")]
    assert not imported.waived
    plan = imported.plan(versions(talos=NEXT_TALOS_PATCH, kubernetes=NEXT_KUBERNETES_PATCH))
    config = imported.config(plan)
    assert config.find("machine", "kubelet", "image") == f"mirror.example.net/kubelet:{NEXT_KUBERNETES_PATCH}"
    assert config.find("cluster", "apiServer", "image").endswith(f":{NEXT_KUBERNETES_PATCH}")
    assert config.find("machine", "install", "image") == NodeFacts(plan.topology, plan.topology.node("cp-1")).installer


@pytest.mark.parametrize("match", ['disk.model == "X"', "disk.size > 9u * GB && !disk.rotational"])
def test_disk_expression_beside_an_older_ca_follows_the_stack_file(match: str, tmp_path: Path) -> None:
    imported = import_example(in_talos_114(old_secrets=True, disk=match), tmp_path)
    assert not imported.waived and not imported.result.blanks
    config = imported.config(imported.plan(lambda it: it["nodes"][0].update(installDisk={"serial": "S7"})))
    assert config.find("machine", "install", "diskSelector") == {"match": 'disk.serial == "S7"'}


@pytest.mark.parametrize(
    ("installer", "release"),
    [
        (f"factory.talos.dev/metal-installer/{PLAIN}:{TALOS}-rc.1", f"{TALOS}-rc.1"),
        (f"registry.example.net/own:{TALOS}-board2@sha256:{UNKNOWN}", TALOS),
    ],
    ids=["prerelease", "custom-build"],
)
def test_installer_tag_with_a_suffix_is_kept_until_an_upgrade(installer: str, release: str, tmp_path: Path) -> None:
    imported = import_example(ExampleCluster(image=installer), tmp_path)
    topology, tag = imported.plan().topology, ImageRef.parse(installer).tag
    assert imported.cluster["images"]["default"]["tag"] == tag and not imported.waived
    assert installed_release(topology, topology.node("cp-1")) == release and is_installed((release, ""), (tag, ""))
    assert not is_installed((TALOS, ""), (f"{TALOS}-rc.1", ""))
    with pytest.raises(FindingsError, match=rf"images\.default\.tag.* is not a tag of Talos {NEXT_TALOS_PATCH}"):
        imported.plan(versions(talos=NEXT_TALOS_PATCH))


def test_deprecated_scheduling_field_follows_the_stack_key(tmp_path: Path) -> None:
    imported = import_example(OlderCluster(controlplane=("cluster: {allowSchedulingOnMasters: true}",)), tmp_path)
    assert imported.cluster["allowSchedulingOnControlPlanes"] is True and not imported.waived
    config = imported.config(imported.plan(lambda it: it.update(allowSchedulingOnControlPlanes=False)))
    assert not config.find("cluster", "allowSchedulingOnMasters")


@pytest.mark.parametrize(
    "line",
    [
        "MONITOR ups@10.1.0.8 1 watcher hush secondary",
        "machine a.example.net login me password hush",
        'protocol bgp { password "hush"; }',
        " neighbor 10.1.0.1 password hush",
        "rocommunity hush",
        "1 SHA1 hush",
        "admin:$2y$05$hushhushhushhush",
        "agent --token hush",
    ],
)
def test_password_in_a_config_file_is_recognized(line: str) -> None:
    assert looks_secret(("configFiles", 0, "content"), f"MINSUPPLIES 1\n{line}\n")


def test_config_file_becomes_a_secret_unless_it_is_clearly_public(tmp_path: Path) -> None:
    files = [
        {"mountPath": "/a/upsmon.conf", "content": "MONITOR ups 1 me hush secondary"},
        {"mountPath": "/a/other.conf", "content": "unknown format"},
        {"mountPath": "/a/plain.conf", "content": "retries = 3"},
    ]
    service = DOCUMENT.format("ExtensionServiceConfig") + yaml.safe_dump({"name": "own", "configFiles": files})
    result = import_example(ExampleCluster(all=(service,)), tmp_path).result
    assert "hush" not in str(result.files)
    assert "unknown format" not in str(result.files) and "retries = 3" in str(result.files)


def test_kubernetes_digest_lasts_until_the_version_changes(tmp_path: Path) -> None:
    image = f"ghcr.io/siderolabs/kubelet:{KUBERNETES}@sha256:{UNKNOWN}"
    imported = import_example(ExampleCluster(all=(document("KubeletConfig", image=image),)), tmp_path)
    config = imported.config(imported.plan(versions(kubernetes=NEXT_KUBERNETES_PATCH)))
    assert config.find("machine", "kubelet", "image") == f"ghcr.io/siderolabs/kubelet:{NEXT_KUBERNETES_PATCH}"


SECRETS_IN_FIELDS = """
machine:
  nodeAnnotations: {login: dXNlcjpodXNoLXdvcmQ=, query: q=hush+two+words}
  registries: {mirrors: {hush.example.net: {endpoints: ["https://a.hush.example.net"]}}}
  network: {nameservers: [10.1.0.53], interfaces: [{interface: eth1, mtu: 1437}]}
"""
SECRETS_IN_DOCUMENTS = (
    document("KubeNodeConfig", annotations={"login": "dXNlcjpodXNoLXdvcmQ=", "query": "q=hush+two+words"}),
    document("RegistryMirrorConfig", name="hush.example.net", endpoints=[{"url": "https://a.hush.example.net"}]),
    document("ResolverConfig", nameservers=[{"address": "10.1.0.53"}]),
    document("LinkConfig", name="eth1", mtu=1437),
)


@pytest.mark.parametrize(
    "example",
    [ExampleCluster(all=SECRETS_IN_DOCUMENTS), OlderCluster(all=(SECRETS_IN_FIELDS,))],
    ids=["documents", "fields"],
)
def test_known_secrets_are_in_no_file_or_reported(example: ExampleCluster, tmp_path: Path) -> None:
    secrets = {"WORD": "hush-word", "DOMAIN": "hush.example.net", "MTU": "1437", "DNS": "10.1.0.53", "DISK": "S1"}
    secrets |= {"FAILURES": "77", "PHRASE": "hush two words"}
    patch = """
    machine:
      files: [{path: /var/a, op: create, permissions: 0o600, content: "MONITOR ups 1 admin hush-word"}]
    ---
    {apiVersion: v1alpha1, kind: StaticHostConfig, name: 10.1.0.53, hostnames: [a]}
    ---
    {apiVersion: v1alpha1, kind: TCPProbeConfig, name: a, endpoint: "a:1", failureThreshold: 77}
    """
    result = import_example(replace(example, all=(*example.all, dedent(patch))), tmp_path, secrets).result
    written = f"{result.files} {list(result.secrets)}"
    assert not [text for text in ("hush", "Hush", "dXNlcj", "1437", "10.1.0.53") if text in written]
    assert result.exposed == {"DISK": "nodes[0].installDisk.serial"}


@pytest.mark.parametrize("secrets", [{}, {"A_LONG_NAME_FOR_THE_KEY_OF_THE_TAINT": "example.net/batch"}])
def test_taint_key_is_secret_only_if_it_was_encrypted(secrets: dict[str, str], tmp_path: Path) -> None:
    taint = document(
        "KubeletConfig", config={"registerWithTaints": [{"key": "example.net/batch", "effect": "NoSchedule"}]}
    )
    imported = import_example(ExampleCluster(worker=(taint,)), tmp_path, secrets)
    assert (list(imported.result.secrets.values()), imported.waived) == (list(secrets.values()), set())


def test_vip_of_only_some_control_planes_stays_in_their_patches(tmp_path: Path) -> None:
    without = configurations(ExampleCluster(own=(LINK.replace("{vip}", ""), NAME)))
    imported = import_example(configurations(ExampleCluster()) | {"cp-2": without["cp-2"]}, tmp_path)
    assert "vip" not in imported.cluster["network"] and not imported.waived


def test_servers_in_documents_of_an_older_contract_stay_in_patches(tmp_path: Path) -> None:
    resolver = document("ResolverConfig", nameservers=[{"address": "10.1.0.53"}])
    time = document("TimeSyncConfig", ntp={"servers": ["time.example.net"]})
    imported = import_example(OlderCluster(all=(resolver, time)), tmp_path)
    assert not {"nameservers", "timeServers"} & imported.cluster["network"].keys() and not imported.waived
