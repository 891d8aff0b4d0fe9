"""`talos-stacks raise-contract` on small projects."""

import os
from pathlib import Path

import pytest

from talos_stacks.machineconfig import PlanError
from talos_stacks.machineconfig.contracts.patch_rewrite import both_forms, without_unused_form
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machineconfig.impact import FORMAT, effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machinery.releases.versions import Contract
from tests.cli.raise_contract.support import (
    MANY_FIELDS,
    MORE_KEYS,
    UNAVOIDABLE,
    WITHOUT_NEW_FORM,
    Raise,
    configs_of,
    make_project,
    stack_text,
    texts_of,
    versions_of,
)
from tests.docs.outputs import assert_documented
from tests.projects import read_files

pytestmark = pytest.mark.slow

KUBELET = "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 200 # large nodes\n"
KUBELET_DOCUMENT = "apiVersion: v1alpha1\nkind: KubeletConfig\nconfig:\n  maxPods: 200 # large nodes\n"
CONDITION = "{% if cluster.versions.contract.minor >= 14 %}\n"


@pytest.mark.parametrize("key", ["talos-stacks:cluster", "cluster", "talos-stacks:config:cluster"])
def test_stack_file_keeps_its_comments_and_layout(tmp_path: Path, raise_: Raise, key: str) -> None:
    before = stack_text("v1.11", "v1.13.9").replace("talos-stacks:cluster", key)
    make_project(tmp_path, {"main": before}, {})
    code, output = raise_()
    added = f"      contractProof: {versions_of(tmp_path)['contractProof']}\n      withoutDefaults: [uki-cmdline]\n"
    expected = before.replace("v1.11 # since the first day\n", f"v1.12 # since the first day\n{added}")
    assert (code, (tmp_path / "Pulumi.main.yaml").read_text()) == (0, expected)
    assert "proven: with contract v1.12, the config of 2 nodes means the same\n" in output
    assert configs_of(tmp_path)["w1"].find("machine", "install", "grubUseUKICmdline") is False


@pytest.mark.parametrize("platform", ["hcloud", "vmware"])
def test_stack_on_a_talos_platform_keeps_its_vip_and_flannels_link(tmp_path, raise_, platform):
    text = stack_text("v1.13").replace("bare-metal", f"bare-metal, talosPlatform: {platform}")
    make_project(tmp_path, {"main": text.replace(" gateway: 10.0.0.1,", "")}, {})
    code, output = raise_(*UNAVOIDABLE)
    assert code == 0, output
    final = configs_of(tmp_path)["cp1"]
    assert final.configuration.vips == ("10.0.0.5",) and "--iface-can-reach=10.0.0.0" in final.text


def test_dry_run_shows_the_diff_and_writes_nothing(tmp_path: Path, raise_: Raise) -> None:
    before = read_files(make_project(tmp_path, {"main": stack_text("v1.13")}, {"all/70-pods.yaml": KUBELET}))
    code, output = raise_("--dry-run", *UNAVOIDABLE)
    assert (code, read_files(tmp_path)) == (0, before)
    assert "update patches/all/70-pods.yaml\n" in output
    assert "  +kind: KubeletConfig\n" in output
    assert_documented("contract-proven", output)


def test_default_that_cannot_be_declined_must_be_accepted(tmp_path: Path, raise_: Raise) -> None:
    before = read_files(make_project(tmp_path, {"main": stack_text("v1.13")}, {}))
    code, output = raise_()
    assert (code, read_files(tmp_path)) == (2, before)
    assert output.endswith(" --stack main --accept kube-proxy-config --accept no-default-dhcp\n")
    assert_documented("contract-not-proven", output)


def test_accepted_default_is_not_declined(tmp_path: Path, raise_: Raise) -> None:
    make_project(tmp_path, {"main": stack_text("v1.13")}, {})
    assert raise_(*UNAVOIDABLE, "--accept", "filesystem-trim")[0] == 0
    declined = {"api-server-probes", "encrypted-only", "secure-ephemeral", "workload-isolation"}
    assert set(versions_of(tmp_path)["withoutDefaults"]) == declined
    assert configs_of(tmp_path)["w1"].configuration.of_kind("FilesystemTrimConfig")


def test_preview_of_a_raise_to_documents_has_no_reboot_and_no_warning(tmp_path: Path, raise_: Raise) -> None:
    make_project(tmp_path, {"main": stack_text("v1.13") + MORE_KEYS}, MANY_FIELDS)
    old = texts_of(tmp_path)
    code, output = raise_(*UNAVOIDABLE)
    assert code == 0, output
    for name, text in texts_of(tmp_path).items():
        assert [(item.subject, item.impact) for item in effects_of_texts(old[name], text, 14)] == [
            (FORMAT, Impact.SERVICE)
        ]
        assert changed_bootstrap_fields(old[name], text) == ()


@pytest.mark.parametrize(("minor", "reboots"), [(13, True), (14, False)])
def test_preview_of_a_raise_to_v1_12_names_the_reboot(tmp_path: Path, raise_: Raise, minor: int, reboots: bool) -> None:
    old = texts_of(make_project(tmp_path, {"main": stack_text("v1.11", f"v1.{minor}.2")}, {}))
    raise_()
    impacts = {effect.impact for effect in effects_of_texts(old["w1"], texts_of(tmp_path)["w1"], minor)}
    assert (Impact.REBOOT in impacts, Impact.IDENTITY in impacts) == (reboots, False)


def test_shared_patch_has_both_forms_until_the_last_stack_is_raised(tmp_path: Path, raise_: Raise) -> None:
    patch = KUBELET.replace("large", "{{ large }}")
    stacks = {name: stack_text("v1.13", name=name) for name in ("main", "other")}
    make_project(tmp_path, stacks, {"all/70-pods.yaml": patch})
    other = texts_of(tmp_path, "other")
    assert raise_(*UNAVOIDABLE)[0] == 0
    assert CONDITION in (tmp_path / "patches/all/70-pods.yaml.j2").read_text()
    assert texts_of(tmp_path, "other") == other
    main = texts_of(tmp_path)
    assert raise_(*UNAVOIDABLE, stack="other")[0] == 0
    assert read_files(tmp_path / "patches") == {
        "all/70-pods.yaml": KUBELET_DOCUMENT.replace("large", "{{ large }}").encode()
    }
    assert texts_of(tmp_path) == main


def test_shared_patch_gets_a_third_form_and_loses_both_old_ones(tmp_path: Path, raise_: Raise) -> None:
    patch = "- { op: add, path: /machine/kubelet/extraConfig, value: { maxPods: 200 } }\n"
    stacks = {name: stack_text("v1.11", name=name) for name in ("main", "other")}
    make_project(tmp_path, stacks, {"all/70-pods.yaml": patch})
    for stack, untouched in (("main", "other"), ("other", "main")):
        before = texts_of(tmp_path, untouched)
        for options in ((), (), (*UNAVOIDABLE, "--accept", "uki-cmdline")):
            code, output = raise_(*options, stack=stack)
            assert code == 0, output
        assert texts_of(tmp_path, untouched) == before
    assert list(read_files(tmp_path / "patches")) == ["all/70-pods.yaml"]


def test_forms_that_the_user_has_restructured_are_kept() -> None:
    edited = both_forms("old\n", "new\n{% elif true %}\nbetween\n", Contract(1, 14))
    assert without_unused_form(edited, Contract(1, 14)) == edited


@pytest.mark.parametrize("other", [stack_text("v1.14", name="other"), "config: ["], ids=["newer", "invalid"])
def test_other_stack_keeps_its_form_of_a_deprecated_field(tmp_path: Path, raise_: Raise, other: str) -> None:
    patch = "machine: { sysctls: { vm.swappiness: '1' } }\n"
    make_project(tmp_path, {"main": stack_text("v1.13"), "other": other}, {"all/70-swap.yaml": patch})
    assert raise_(*UNAVOIDABLE)[0] == 0
    (text,) = read_files(tmp_path / "patches").values()
    assert text.decode() == patch if "v1.14" in other else f"{{% else %}}\n{patch}" in text.decode()


def test_template_is_listed_with_its_new_form_and_proven_once_it_has_both(tmp_path: Path, raise_: Raise) -> None:
    old, new = (text.replace("200", "{{ 100 * 2 }}") for text in (KUBELET, KUBELET_DOCUMENT))
    before = read_files(make_project(tmp_path, {"main": stack_text("v1.13")}, {"all/70-pods.yaml.j2": old}))
    code, output = raise_(*UNAVOIDABLE)
    assert (code, read_files(tmp_path)) == (2, before)
    indented = "".join(f"    {line}\n" for line in new.splitlines())
    assert f"  patches/all/70-pods.yaml.j2: is a template; its new form is:\n{indented}" in output

    template = tmp_path / "patches/all/70-pods.yaml.j2"
    template.write_text(f"{CONDITION}{new.replace('* 2', '* 3')}{{% else %}}\n{old}{{% endif %}}\n")
    code, output = raise_(*UNAVOIDABLE)
    assert code == 2
    assert "  KubeletConfig:config.maxPods: 200 becomes 300 (cp1 and w1)\n" in output
    assert raise_(*UNAVOIDABLE, "--accept", "KubeletConfig:config.maxPods")[0] == 0


def test_template_of_an_import_is_rewritten(tmp_path: Path, raise_: Raise) -> None:
    old, new = (
        f'{{% if cluster.name == "main" %}}\n{text}{{% endif %}}\n'.replace("200", '{{ secret("pods") }}')
        for text in (KUBELET, KUBELET_DOCUMENT)
    )
    stacks = {name: stack_text("v1.13", name=name) for name in ("main", "other")}
    make_project(tmp_path, stacks, {"all/70-main-pods.yaml.j2": old})
    assert raise_(*UNAVOIDABLE)[0] == 0
    assert read_files(tmp_path / "patches") == {"all/70-main-pods.yaml.j2": new.encode()}


def test_part_with_a_setting_that_has_no_new_form_keeps_its_old_one(tmp_path: Path, raise_: Raise) -> None:
    before = read_files(make_project(tmp_path, {"main": stack_text("v1.13")}, WITHOUT_NEW_FORM) / "patches")
    code, output = raise_()
    assert (code, read_files(tmp_path / "patches")) == (0, before), output
    assert "kubelet-document: patches/all/70-machine.yaml:3: machine.kubelet.extraMounts is replaced by a" in output

    (tmp_path / "patches/all/80-pods.yaml").write_text(KUBELET_DOCUMENT)
    with pytest.raises(PlanError, match=r"withoutDefaults has kubelet-document; use machine\.kubelet\.extraConfig"):
        configs_of(tmp_path)


def test_deletion_of_a_secret_field_is_not_masked(tmp_path: Path, raise_: Raise) -> None:
    patch = "cluster: { aescbcEncryptionSecret: { $patch: delete }, discovery: { $patch: delete } }\n"
    stack = stack_text("v1.13").replace("interface: eth0", "interface: eth0, discovery: false")
    stack += "    waivers: [{ check: machine-secrets, reason: unused }]\n"
    make_project(tmp_path, {"main": stack}, {"all/70-a.yaml": patch})
    assert "+$patch: delete\n" in raise_(*UNAVOIDABLE)[1]


def test_change_of_a_certificate_cannot_be_accepted(tmp_path: Path, raise_: Raise) -> None:
    patch = f"{CONDITION}machine: {{ certSANs: [new.example.net] }}\n{{% endif %}}\n"
    before = read_files(make_project(tmp_path, {"main": stack_text("v1.13")}, {"all/70-names.yaml.j2": patch}))
    code, output = raise_(*UNAVOIDABLE, "--accept", "machine.certSANs")
    assert (code, read_files(tmp_path)) == (2, before)
    assert "certificates that would change; correct the patch that sets them:\n  machine" in output


def test_plaintext_secret_is_moved_but_not_shown(tmp_path: Path, raise_: Raise) -> None:
    patch = "machine: { registries: { config: { example.net: { auth: { username: me, password: hunter2 } } } } }\n"
    make_project(tmp_path, {"main": stack_text("v1.13")}, {"all/70-login.yaml": patch})
    code, output = raise_(*UNAVOIDABLE)
    assert (code, "hunter2" in output, "+password: ***" in output) == (0, False, True)
    assert "password: hunter2" in (tmp_path / "patches/all/70-login.yaml").read_text()


def test_waiver_and_install_disk_follow_the_new_format(tmp_path: Path, raise_: Raise) -> None:
    stack = stack_text("v1.13").replace("{ serial: A }", '{ ambiguous: true, size: ">= 500GB" }')
    stack += "    waivers:\n"
    stack += "      - { check: unknown-argument, path: machine.kubelet.extraArgs.nonsense, reason: ours } # keep\n"
    make_project(tmp_path, {"main": stack}, {"all/70-a.yaml": "machine: { kubelet: { extraArgs: { nonsense: a } } }\n"})
    code, output = raise_(*UNAVOIDABLE)
    text = (tmp_path / "Pulumi.main.yaml").read_text()
    assert code == 0, output
    assert "path: KubeletConfig:extraArgs.nonsense, reason: ours } # keep" in text
    assert '{ ambiguous: true, match: disk.size >= 500000000000u && disk.transport != "" }' in text


@pytest.mark.parametrize("survived", range(5))
def test_every_stack_works_after_an_interruption_and_the_command_resumes(
    tmp_path: Path, raise_: Raise, monkeypatch: pytest.MonkeyPatch, survived: int
) -> None:
    old = texts_of(make_project(tmp_path, {"main": stack_text("v1.13")}, {"all/70-pods.yaml": KUBELET}))
    replace, done = os.replace, list[Path]()

    def interrupt(source: Path, target: Path) -> None:
        done.extend([target] * Path(target).is_relative_to(tmp_path))
        if len(done) > survived:
            raise KeyboardInterrupt
        replace(source, target)

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(os, "replace", interrupt)
        raise_(*UNAVOIDABLE)
    between = texts_of(tmp_path)
    assert raise_("--to", "v1.14", *UNAVOIDABLE)[0] == 0
    assert between in (old, texts_of(tmp_path))
    assert [*read_files(tmp_path / "patches").values()] == [KUBELET_DOCUMENT.encode()]


@pytest.mark.parametrize(
    ("contract", "arguments", "message"),
    [
        ("v1.13", (), "main has contract v1.13, the newest that Talos v1.13.9 supports; for v1.14, first change"),
        ("v1.11", ("--to", "v1.13"), "--to v1.13: main has contract v1.11, which rises one step at a time; use v1.12"),
        ("v1.11", ("--accept", "uki-cmdlin"), 'no such default or difference (did you mean "uki-cmdline"?)'),
    ],
)
def test_impossible_request_is_rejected(
    tmp_path: Path, raise_: Raise, contract: str, arguments: tuple[str, ...], message: str
) -> None:
    before = read_files(make_project(tmp_path, {"main": stack_text(contract, "v1.13.9")}, {}))
    code, output = raise_(*arguments)
    assert (code, message in output, read_files(tmp_path)) == (1, True, before)


@pytest.mark.parametrize("has_own_patch", [False, True])
def test_node_mask_argument_reaches_the_document_of_every_node(tmp_path, raise_, has_own_patch):
    stack = stack_text("v1.13").replace("interface: eth0", "interface: eth0, podSubnets: [10.244.0.0/25]")
    argument = "cluster: {controllerManager: {extraArgs: {node-cidr-mask-size-ipv4: '27'}}}\n"
    patches = {"controlplane/70-mask.yaml": argument}
    if has_own_patch:
        document = "apiVersion: v1alpha1\nkind: KubeNetworkConfig\nnodeCIDRMaskSizeIPv4: 27\n"
        patches["all/70-mask.yaml.j2"] = f"{CONDITION}{document}{{% endif %}}\n"
    make_project(tmp_path, {"main": stack}, patches)
    code, output = raise_(*UNAVOIDABLE)
    assert code == 0, output
    masks = [final.documents["KubeNetworkConfig"]["nodeCIDRMaskSizeIPv4"] for final in configs_of(tmp_path).values()]
    assert masks == [27, 27]
    assert (tmp_path / "patches/all/80-main-node-masks.yaml.j2").exists() is not has_own_patch


def test_another_node_mask_is_a_difference_that_can_be_accepted(tmp_path, raise_):
    patch = f"{CONDITION}apiVersion: v1alpha1\nkind: KubeNetworkConfig\nnodeCIDRMaskSizeIPv4: 23\n{{% endif %}}\n"
    make_project(tmp_path, {"main": stack_text("v1.13")}, {"all/70-mask.yaml.j2": patch})
    assert raise_(*UNAVOIDABLE)[0] != 0
    assert raise_(*UNAVOIDABLE, "--accept", "KubeNetworkConfig:nodeCIDRMaskSizeIPv4")[0] == 0
