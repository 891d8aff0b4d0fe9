"""The impact of a changed field on a node, by Talos version."""

from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.impact import Effect, effects, effects_of_texts, with_apply_mode
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.paths import MAIN, ConfigPath
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.simulator.machine.configuration import needs_reboot, validate_config

SECRETS = generate_secrets("v1.6")


def text(*patches: str, role: str = "controlplane") -> str:
    args = GenerateArgs(
        "demo",
        "https://127.0.10.5:6443",
        role,
        SECRETS,
        "v1.12",
        kubernetes_version="1.35.0",
        patches=[patch for patch in patches if patch],
    )
    return generate_configuration(args)


def volume(rest: str) -> str:
    return f"apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\n{rest}"


def effects_between(before: str, after: str, minor: int) -> list[tuple[str, Impact]]:
    return [(effect.subject, effect.impact) for effect in effects_of_texts(text(before), text(after), minor)]


@pytest.mark.parametrize(
    ("before", "after", "place", "older", "newer"),
    [
        (
            "",
            "machine: {sysctls: {net.core.somaxconn: '1024'}}",
            'machine.sysctls["net.core.somaxconn"]',
            Impact.LIVE,
            Impact.LIVE,
        ),
        ("", "machine: {env: {a: b}}", "machine.env.a", Impact.REBOOT, Impact.REBOOT),
        ("", "machine: {udev: {rules: [a]}}", "machine.udev.rules", Impact.REBOOT, Impact.LIVE),
        ("", "machine: {kubelet: {extraArgs: {v: '2'}}}", "machine.kubelet.extraArgs", Impact.SERVICE, Impact.SERVICE),
        ("", "cluster: {etcd: {extraArgs: {a: b}}}", "cluster.etcd.extraArgs", Impact.REBOOT, Impact.REBOOT),
        (
            "",
            "cluster: {apiServer: {extraArgs: {a: b}}}",
            "cluster.apiServer.extraArgs",
            Impact.SERVICE,
            Impact.SERVICE,
        ),
        ("", "cluster: {coreDNS: {disabled: true}}", "cluster.coreDNS.disabled", Impact.MANIFESTS, Impact.MANIFESTS),
        ("", "machine: {install: {image: 'a/b:v1'}}", "machine.install.image", Impact.NOTHING, Impact.NOTHING),
        ("", "machine: {install: {wipe: true}}", "machine.install.wipe", Impact.REINSTALL, Impact.REINSTALL),
        ("", "cluster: {clusterName: other}", "cluster.clusterName", Impact.IDENTITY, Impact.IDENTITY),
        (
            "cluster: {secretboxEncryptionSecret: {$patch: delete}}",
            "",
            "cluster.secretboxEncryptionSecret",
            Impact.SERVICE,
            Impact.SERVICE,
        ),
        ("", "machine: {kernel: {modules: [{name: a}]}}", "machine.kernel.modules", Impact.LIVE, Impact.LIVE),
        (
            "machine: {kernel: {modules: [{name: a}]}}",
            "machine: {kernel: {modules: [{name: a, parameters: [b=c]}]}}",
            "machine.kernel.modules",
            Impact.REBOOT,
            Impact.REBOOT,
        ),
        (
            volume("encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"),
            volume("encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}, {slot: 1, tpm: {}}]}"),
            "VolumeConfig/EPHEMERAL:encryption.keys",
            Impact.REBOOT,
            Impact.REBOOT,
        ),
        (
            volume("provisioning: {minSize: 10GiB}"),
            volume("provisioning: {minSize: 20GiB}"),
            "VolumeConfig/EPHEMERAL:provisioning.minSize",
            Impact.REINSTALL,
            Impact.REINSTALL,
        ),
        (
            volume("provisioning: {diskSelector: {match: disk.size <= 10u * GiB}, minSize: 10GB, grow: true}"),
            volume("provisioning: {diskSelector: {match: disk.size <= 20u * GiB}, minSize: 20GB, grow: true}"),
            "VolumeConfig/EPHEMERAL:provisioning.diskSelector.match",
            Impact.NOTHING,
            Impact.NOTHING,
        ),
        (
            volume("provisioning: {diskSelector: {match: disk.rotational}, grow: true}"),
            volume("provisioning: {diskSelector: {match: disk.size <= 20u * GiB}, grow: true}"),
            "VolumeConfig/EPHEMERAL:provisioning.diskSelector.match",
            Impact.REINSTALL,
            Impact.REINSTALL,
        ),
    ],
)
def test_change_has_the_expected_impact(before: str, after: str, place: str, older: Impact, newer: Impact) -> None:
    assert (place, older) in effects_between(before, after, 13)
    assert (place, newer) in effects_between(before, after, 14)


@pytest.mark.parametrize("contract", ["v1.13", "v1.14"])
def test_encryption_step_only_restarts_the_api_server(contract: str) -> None:
    args = GenerateArgs("demo", "https://127.0.10.5:6443", "controlplane", SECRETS, contract, runs="v1.14.1")
    steps = [generate_configuration(replace(args, encryption=word)) for word in ("none", "reads", "writes", "reads")]
    for before, after in pairwise(steps):
        assert {effect.impact for effect in effects_of_texts(before, after, 14)} == {Impact.SERVICE}


@pytest.mark.parametrize(
    ("contract", "patch"),
    [
        ("v1.13", "machine: {{install: {{image: '{}'}}}}"),
        (
            "v1.14",
            "apiVersion: v1alpha1\nkind: UnattendedInstallConfig\ninstaller: {{image: '{}'}}\n"
            "provisioning: {{diskSelector: {{match: system_disk}}}}",
        ),
    ],
)
def test_new_installer_version_is_an_upgrade_only_if_managed(contract: str, patch: str) -> None:
    args = GenerateArgs("demo", "https://127.0.10.5:6443", "worker", SECRETS, contract, runs="v1.14.1")
    images = ("a.example.net/metal-installer/f00:v1.14.1", "b.example.net/metal-installer/f00:v1.14.1", "a/f00:v1.14.2")
    texts = (generate_configuration(replace(args, patches=[patch.format(image)])) for image in images)
    old, moved, newer = map(parse_documents, texts)

    def impacts_of(new: Any, *, upgrades: bool) -> set[Impact]:
        return {effect.impact for effect in effects(old, new, 14, upgrades=upgrades)}

    assert impacts_of(newer, upgrades=True) == {Impact.UPGRADE}
    assert impacts_of(newer, upgrades=False) == impacts_of(moved, upgrades=True) == {Impact.NOTHING}


def test_identical_configs_have_no_effect() -> None:
    assert effects_of_texts(text(), text(), 14) == ()


def test_effect_omits_values_and_list_indexes() -> None:
    change = "machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: hunter2}]}"
    assert effects_of_texts(text(), text(change), 14) == (
        Effect(ConfigPath(MAIN, ("machine", "files")), Impact.REBOOT),
    )


@pytest.mark.parametrize(
    "change",
    [
        "machine: {env: {a: b}}",
        "machine: {udev: {rules: [a]}}",
        "machine: {sysctls: {a: b}}",
        "machine: {features: {hostDNS: {enabled: false}}}",
        "machine: {features: {diskQuotaSupport: false}}",
        "machine: {nodeLabels: {a: b}}",
        "machine: {certSANs: [a.example.net]}",
        "machine: {seccompProfiles: [{name: a.json, value: {}}]}",
        "cluster: {token: aaaaaa.bbbbbbbbbbbbbbbb}",
        "debug: true",
    ],
)
def test_reboot_prediction_matches_simulated_talos_1_12(change: str) -> None:
    settings: list[Any] = [validate_config(config, "v1.12.4")[0] for config in (text(), text(change))]
    predicted = any(effect.impact is Impact.REBOOT for effect in effects_of_texts(text(), text(change), 12))
    assert predicted is bool(needs_reboot(*settings))


def test_added_or_removed_document_is_one_effect() -> None:
    volume = "kind: UserVolumeConfig\nname: data\nprovisioning: {minSize: 1GB, diskSelector: {match: system_disk}}\n"
    new = f"apiVersion: v1alpha1\n{volume}"
    assert effects_between("", new, 13) == [("UserVolumeConfig/data is new", Impact.LIVE)]
    assert effects_between(new, "", 13) == [("UserVolumeConfig/data is removed", Impact.LIVE)]
    proxy = "apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {a: b}\n"
    assert effects_between("", proxy, 13) == [("EnvironmentConfig is new", Impact.REBOOT)]


def impacts(before: str, after: str, minor: int) -> set[Impact]:
    """Compare two sets of documents, adding an empty v1alpha1 document where it is missing."""
    sides = (
        parse_documents(side if "version:" in side else f"version: v1alpha1\n---\n{side}") for side in (before, after)
    )
    return {effect.impact for effect in effects(*sides, minor)}


def document(kind: str, rest: str) -> str:
    return f"apiVersion: v1alpha1\nkind: {kind}\n{rest}\n"


@pytest.mark.parametrize(
    "template",
    [
        "version: v1alpha1\nmachine: {registries: {config: {r.example.net: {auth: {password: PASSWORD}}}}}",
        document("RegistryAuthConfig", "name: r.example.net\npassword: PASSWORD"),
    ],
)
@pytest.mark.parametrize(("minor", "impact"), [(12, Impact.REBOOT), (13, Impact.REBOOT), (14, Impact.SERVICE)])
def test_registry_credentials_need_a_new_containerd(template: str, minor: int, impact: Impact) -> None:
    first, second = template.replace("PASSWORD", "a"), template.replace("PASSWORD", "b")
    for before, after in (("", first), (first, second), (second, "")):
        assert impacts(before, after, minor) == {impact}


@pytest.mark.parametrize(
    "change",
    [
        "machine: {registries: {config: {auth: {tls: {insecureSkipVerify: true}}}}}",
        "machine: {registries: {mirrors: {docker.io: {endpoints: ['https://r.example.net']}}}}",
    ],
)
def test_registry_mirrors_and_tls_settings_need_no_reboot(change: str) -> None:
    assert {impact for _, impact in effects_between("", change, 13)} == {Impact.LIVE}


@pytest.mark.parametrize(
    ("added", "impact"),
    [
        (document("SecurityProfileConfig", "workloadIsolation: true"), Impact.REBOOT),
        (document("TrustedRootsConfig", "name: corp\ncertificates: pem"), Impact.REBOOT),
        ("version: v1alpha1\nmachine: {features: {diskQuotaSupport: true}}", Impact.REBOOT),
        (document("CRICustomizationConfig", "name: a\ncontent: b"), Impact.SERVICE),
        (document("KubeAdmissionControlConfig", "name: a\nconfiguration: {b: c}"), Impact.SERVICE),
        (document("KubeletConfig", "defaultRuntimeSeccompProfileEnabled: true"), Impact.SERVICE),
    ],
)
def test_settings_read_at_start_are_not_live_on_talos_1_14(added: str, impact: Impact) -> None:
    assert impacts("", added, 14) == impacts(added, "", 14) == {impact}


def test_kernel_module_document_needs_a_reboot_only_to_unload_or_change_a_module() -> None:
    plain = document("KernelModuleConfig", "name: zfs")
    tuned = document("KernelModuleConfig", "name: zfs\nparameters: [zfs_arc_max=1]")
    field = "version: v1alpha1\nmachine: {kernel: {modules: [{name: zfs}]}}"
    assert impacts("", tuned, 14) == impacts(field, plain, 14) == {Impact.LIVE}
    assert impacts(field, f"{field}\n---\n{tuned}", 14) == {Impact.REBOOT}
    assert impacts(plain, tuned, 14) == impacts(plain, "", 14) == {Impact.REBOOT}


@pytest.mark.parametrize(
    ("kind", "name", "before", "after", "impact"),
    [
        ("VolumeConfig", "EPHEMERAL", "maxSize: 900MiB", "maxSize: 20GiB", Impact.REBOOT),
        ("VolumeConfig", "EPHEMERAL", "maxSize: 20GiB", "maxSize: 80%", Impact.REBOOT),
        ("VolumeConfig", "EPHEMERAL", "maxSize: 20GiB", "", Impact.REBOOT),
        ("VolumeConfig", "EPHEMERAL", "maxSize: 20GiB", "maxSize: 10GiB", Impact.REINSTALL),
        ("VolumeConfig", "EPHEMERAL", "", "maxSize: 10GiB", Impact.REINSTALL),
        ("UserVolumeConfig", "data", "maxSize: 2GiB", "maxSize: 1GiB", Impact.REINSTALL),
        ("UserVolumeConfig", "data", "maxSize: 1GiB", "maxSize: 2GiB", Impact.NOTHING),
        ("UserVolumeConfig", "data", "maxSize: 1GiB", "maxSize: 1GiB, grow: true", Impact.REBOOT),
    ],
)
def test_volume_grows_only_at_boot(kind: str, name: str, before: str, after: str, impact: Impact) -> None:
    old, new = (document(kind, f"name: {name}\nprovisioning: {{minSize: 1MB, {limits}}}") for limits in (before, after))
    assert impacts(old, new, 13) == {impact}


def test_new_limit_does_not_hide_the_reboot_for_mount_options() -> None:
    limit = "provisioning: {maxSize: 10GiB}"
    assert impacts("", volume(limit), 14) == {Impact.REINSTALL}
    assert impacts("", volume(f"{limit}\nmount: {{secure: false}}"), 14) == {Impact.REINSTALL, Impact.REBOOT}


@pytest.mark.parametrize("minor", [13, 14])
def test_mount_options_of_a_system_volume_need_a_reboot(minor: int) -> None:
    for before, after in pairwise(("", volume("mount: {secure: true}"), volume("mount: {secure: false}"), "")):
        assert [impact for _, impact in effects_between(before, after, minor)] == [Impact.REBOOT]


@pytest.mark.parametrize(
    ("patch", "mode", "minor", "impacts"),
    [
        ("machine: {env: {A: b}}", "no_reboot", 13, [Impact.REJECTED]),
        ("machine: {env: {A: b}}", "no_reboot", 14, [Impact.STAGED]),
        ("cluster: {etcd: {extraArgs: {a: b}}}", "no_reboot", 13, [Impact.STAGED]),
        ("machine: {install: {wipe: true}}", "reboot", 13, [Impact.REINSTALL, Impact.REBOOT]),
        ("machine: {install: {image: example.net/installer}}", "reboot", 13, [Impact.NOTHING]),
        ("machine: {kubelet: {image: example.net/kubelet}}", "reboot", 13, [Impact.SERVICE]),
        ("machine: {kubelet: {image: example.net/kubelet}}", "staged", 13, [Impact.SERVICE]),
    ],
)
def test_apply_mode_changes_every_impact_but_that_of_an_image(patch, mode, minor, impacts):
    predicted = with_apply_mode(effects_of_texts(text(), text(patch), minor), mode, minor)
    assert [effect.impact for effect in predicted] == impacts
