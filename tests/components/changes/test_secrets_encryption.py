"""Changing the encryption at rest of Secrets in a running cluster."""

import json
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.secrets import check_secrets_stay_readable

from talos_stacks.machineconfig.plan import Plan
from tests.checkout import ROOT
from tests.components.changes.small_stacks import THREE, Small, assert_reports
from tests.components.changes.support import (
    PLATFORM,
    Edit,
    after,
    change_of,
    deployed_resources,
    errors,
    lab_plan,
    notes,
    read_state,
    warnings,
)
from tests.documents import document
from tests.topology.stacks import valid
from tests.versions import CONTRACT, CONTRACT_1_13, TALOS

pytestmark = pytest.mark.slow

MANUAL = "(docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest)"
OLD, NEW = "v1.13.9", "v1.14.1"
"""Talos before and after it learned to read a list of providers."""


def encryption(
    old: str | None, new: str | None, talos=TALOS, *, running="", contract=CONTRACT, **sections
) -> StackChange:
    """Return a change of ``apiServer.encryption``. None leaves the key out; ``running`` is the deployed Talos."""

    def setting(value: str | None, version: str, **overrides) -> Edit:
        def edit(cluster):
            cluster["apiServer"] = {"encryption": value} if value else {}
            cluster["versions"] |= {"talos": version, "contract": contract}
            cluster.update(overrides)

        return edit

    deployed = lab_plan(setting(old, running or talos))
    return change_of(setting(new, talos, **sections), deployed=deployed)


def on_talos_1_13(old: str | None, new: str | None, talos=OLD, **sections) -> StackChange:
    """Return the change for a cluster that runs Talos 1.13, and is to run ``talos``."""
    return encryption(old, new, talos, running=OLD, contract="v1.13", **sections)


@pytest.mark.parametrize("contract", ["v1.13", CONTRACT])
@pytest.mark.parametrize(("old", "new"), [("reads", "writes"), ("writes", "reads"), (None, "writes")])
def test_step_that_keeps_secrets_readable_is_accepted(old, new, contract):
    change = encryption(old, new, contract=contract)
    assert errors(change) == warnings(change) == []


@pytest.mark.parametrize(("old", "new"), [("none", "reads"), ("reads", None), (None, "reads")])
def test_step_from_or_to_the_v1alpha1_field_is_accepted(old, new):
    change = encryption(old, new, contract="v1.13")
    assert errors(change) == warnings(change) == []


@pytest.mark.parametrize(("setting", "is_rejected"), [("none", True), ("writes", False)])
def test_successor_of_the_only_control_plane_must_read_its_secrets(setting, is_rejected):
    def single(cluster):
        cluster.update(nodes=cluster["nodes"][:1], apiServer={"encryption": "writes"})

    def successor(cluster):
        first = cluster["nodes"][0]
        nodes = [first | {"retire": True}, first | {"name": "next", "address": "127.0.10.99"}]
        cluster.update(nodes=nodes, apiServer={"encryption": setting})

    found = errors(change_of(successor, deployed=lab_plan(single)))
    assert ["would make the current Secrets unreadable on next" in error for error in found] == [True] * is_rejected


@pytest.mark.parametrize("contract", ["v1.13", CONTRACT])
@pytest.mark.parametrize(("old", "new"), [("none", "writes"), ("none", None), ("writes", "none")])
def test_error_names_the_skipped_step(old, new, contract):
    (error,) = errors(encryption(old, new, contract=contract))
    assert error.startswith("apiServer.encryption: ")
    assert error.endswith(f"; set it to `reads` and run `up` first {MANUAL}")


@pytest.mark.parametrize(("new", "problem"), [("reads", "would write Secrets in plaintext"), ("none", "unreadable")])
def test_new_cluster_must_learn_to_read_plaintext_before_it_writes_any(new, problem):
    (error,) = errors(encryption(None, new))
    assert problem in error and error.endswith(f"; set it to `writes` and run `up` first {MANUAL}")
    step = encryption(None, "writes")
    assert errors(step) == notes(step) == []


def test_notes_name_the_next_step():
    assert (
        "API servers can read encrypted Secrets after this update: then set `apiServer.encryption` to `writes`"
        in notes(encryption("none", "reads"))
    )
    (note,) = (note for note in notes(encryption("reads", "writes")) if "at rest" in note)
    assert note.endswith("`talos-stacks kubeadm finish` after this update, which shows how")


def test_plaintext_provider_cannot_be_removed_while_it_writes():
    (error,) = errors(encryption("reads", None))
    assert "would make the current Secrets unreadable on lab-controlplane-01, " in error
    assert "; set it to `writes` and run `up`" in error


@pytest.mark.parametrize(
    ("old", "new", "contract", "provider"),
    [("writes", None, CONTRACT, "identity"), *(("reads", "none", it, "secretbox key2") for it in ("v1.13", CONTRACT))],
)
def test_removing_a_read_only_provider_needs_a_waiver(old, new, contract, provider):
    (error,) = errors(encryption(old, new, contract=contract))
    assert f"removes {provider}: Secrets that were written with it become unreadable; restore the previous" in error
    waived = encryption(old, new, contract=contract, waivers=[{"check": "encryption-provider", "reason": "rewritten"}])
    assert errors(waived) == warnings(waived) == []


def test_provider_can_be_removed_again_only_until_it_has_written():
    def mode(value):
        return lambda cluster: cluster.update(apiServer={"encryption": value})

    reads = encryption("none", "reads")
    assert errors(after(reads, mode("none"))) == []
    reads_again = after(after(reads, mode("writes")), mode("reads"))
    assert "[encryption-provider]" in str(errors(after(reads_again, mode("none"))))


def test_enabling_before_talos_1_14_requires_acceptance():
    (error,) = errors(on_talos_1_13("none", None))
    assert error.startswith(
        "rollout.acceptUnreadableSecrets: encryption at rest is being enabled (lab-controlplane-01, "
    )
    assert "the others cannot read newly written Secrets" in error
    assert "choose a quiet time and set this key to true for one update" in error
    change = on_talos_1_13("none", None, rollout={"acceptUnreadableSecrets": True})
    assert errors(change) == warnings(change) == []
    assert any("`talos-stacks kubeadm finish` after this update" in note for note in notes(change))


def test_key_that_a_patch_had_deleted_counts_as_new(patches):
    (patches / "controlplane").mkdir(exist_ok=True)
    (patches / "controlplane/70-x.yaml").write_text("cluster: {secretboxEncryptionSecret: {$patch: delete}}\n")
    waiver = {"check": "machine-secrets", "reason": "the kubeadm API servers have no key"}
    deployed = lab_plan(
        lambda cluster: cluster.update(waivers=[*cluster.get("waivers", []), waiver]), patches, CONTRACT_1_13
    )
    (error,) = errors(change_of(deployed=deployed, start=CONTRACT_1_13))
    assert error.startswith("rollout.acceptUnreadableSecrets: ")


def test_key_cannot_be_removed_before_talos_1_14():
    (error,) = errors(on_talos_1_13(None, "none"))
    assert "would make the current Secrets unreadable" in error and error.endswith("; restore the encryption key")


def test_upgrade_to_talos_1_14_requires_encryption():
    for value in ("none", "reads", "writes"):
        (error,) = errors(on_talos_1_13("none", value, NEW))
        assert error.startswith("versions.talos: v1.14.1 does not start with the config of lab-controlplane-0")
        assert error.endswith(f"enable encryption on the current Talos version, then upgrade {MANUAL}")
    assert errors(on_talos_1_13(None, None, NEW)) == []
    (error,) = errors(on_talos_1_13("none", "none", images={"default": {"talos": NEW}}))
    assert error.startswith("images.default.talos: v1.14.1 does not start with the config of lab-controlplane")


def test_interrupted_update_can_finish_enabling_encryption():
    change = on_talos_1_13("none", None)
    change.state.nodes["lab-controlplane-01"] = change_of(start=CONTRACT_1_13).state.nodes["lab-controlplane-01"]
    assert errors(change) == []


def test_leftover_acceptance_gets_a_warning():
    (warning,) = warnings(on_talos_1_13(None, None, rollout={"acceptUnreadableSecrets": True}))
    assert warning.endswith("is only for the update that enables encryption at rest; remove the key")


def test_new_control_plane_does_not_count_as_enabling_encryption():
    change = change_of(deployed=lab_plan(lambda cluster: cluster["nodes"].pop(1)))
    assert errors(change) == [] and not any("at rest" in note for note in notes(change))


def own_list(folder: Path, secrets: str, config_maps: str = "") -> Plan:
    """Return the plan of a stack whose patch lists the providers, such as "main identity", of two resources."""
    return own_entries(folder, {"secrets": secrets, "configmaps": config_maps})


def own_entries(folder: Path, lists: dict[str, str]) -> Plan:
    """Return the plan of a stack whose patch has these entries, such as {"secrets configmaps": "main identity"}."""

    def provider(name: str) -> dict[str, Any]:
        if name == "identity":
            return {name: {}}
        return {"secretbox": {"keys": [{"name": name, "secret": "c2VjcmV0"}]}}

    def edit(cluster):
        cluster["apiServer"] = {"encryption": "custom"}

    entries = [
        {"resources": names.split(), "providers": [*map(provider, keys.split())]}
        for names, keys in lists.items()
        if keys
    ]
    patch = {"apiVersion": "v1alpha1", "kind": "KubeEtcdEncryptionConfig", "config": {"resources": entries}}
    shutil.copytree(ROOT / "patches", folder)
    (folder / "controlplane/75-encryption.yaml").write_text(json.dumps(patch))
    return lab_plan(edit, folder)


@pytest.mark.parametrize(
    ("old", "new", "hint"),
    [
        (("main",), ("main next",), ""),
        (("main next",), ("next main",), ""),
        (("main",), ("next",), "keep secretbox main first, list secretbox next after it"),
        (("main",), ("next main",), "keep secretbox main first, list secretbox next after it"),
        (("main next",), ("next",), "list secretbox next first, keep secretbox main after it"),
        (("main", "main identity"), ("main",), "list identity first, keep secretbox main after it"),
        (("main", "main identity"), ("main", "identity main"), ""),
        (("main", "identity main"), ("main",), "[encryption-provider]"),
    ],
)
def test_own_providers_change_in_steps_that_keep_every_resource_readable(tmp_path, old, new, hint):
    state = read_state(deployed_resources(own_list(tmp_path / "old", *old)))
    change = StackChange(state, own_list(tmp_path / "new", *new), PLATFORM)
    assert [hint in error for error in errors(change)] == ([True] if hint else [])
    assert not any("`writes`" in note for note in notes(change))


def test_own_providers_cannot_be_replaced_by_the_stacks_key(tmp_path):
    (error,) = errors(change_of(deployed=own_list(tmp_path / "old", "main identity")))
    assert "restore the previous value, and the patch that has secretbox main" in error


def own_change(folder: Path, old: dict[str, str], new: dict[str, str]) -> StackChange:
    state = read_state(deployed_resources(own_entries(folder / "old", old)))
    return StackChange(state, own_entries(folder / "new", new), PLATFORM)


@pytest.mark.parametrize(
    ("old", "new", "step"),
    [
        ({"secrets": "a"}, {"secrets configmaps": "a"}, "keep identity first, list secretbox a after it"),
        (
            {"*.*": "a identity"},
            {"configmaps": "identity", "*.*": "a identity"},
            "list identity first, keep secretbox a",
        ),
    ],
)
def test_resource_that_only_the_new_config_lists_stays_readable(tmp_path, old, new, step):
    (error,) = errors(own_change(tmp_path, old, new))
    assert "would make the current configmaps unreadable" in error
    assert f"give configmaps an entry of its own, {step}" in error


@pytest.mark.parametrize(("old", "writer"), [("", "identity"), ("b", "b")])
def test_every_control_plane_reads_a_resource_with_a_key_before_one_writes_with_it(tmp_path, old, writer):
    start, between, end = ({"secrets": "a", "configmaps": keys} for keys in (old, f"{writer} c", f"c {writer}"))
    (error,) = errors(own_change(tmp_path / "at-once", start, end))
    assert "would write configmaps with secretbox c" in error
    assert "list secretbox c after it" in error and "then move secretbox c to the front" in error
    assert errors(own_change(tmp_path / "first", start, between)) == []
    assert errors(own_change(tmp_path / "second", between, end)) == []


@pytest.mark.parametrize(
    ("old", "names"),
    [({"secrets": "c", "configmaps": "c b"}, "configmaps"), ({"secrets configmaps": "c b"}, "Secrets and configmaps")],
)
def test_error_for_a_removed_key_names_every_resource(tmp_path, old, names):
    (error,) = errors(own_change(tmp_path, old, {"secrets configmaps": "c"}))
    assert f"removes secretbox b: {names} that were written" in error
    assert f"or rewrite all {names} and waive this" in error


def providers(**lists: str) -> dict[str, str]:
    """Return the patch in which each resource has these providers, such as "main identity"."""

    def provider(name: str) -> dict[str, Any]:
        return {name: {}} if name == "identity" else {"secretbox": {"keys": [{"name": name, "secret": "c2VjcmV0"}]}}

    entries = [{"resources": [name], "providers": [*map(provider, keys.split())]} for name, keys in lists.items()]
    return {"controlplane/75-encryption.yaml": document("KubeEtcdEncryptionConfig", config={"resources": entries})}


CUSTOM = {"apiServer.encryption": "custom"}
MAIN_KEY = providers(secrets="main", configmaps="main")
NEXT_FOR_SECRETS = providers(secrets="next main", configmaps="main")
NEXT_FOR_OTHERS = providers(secrets="main", configmaps="next main")


@pytest.mark.parametrize("patches", [NEXT_FOR_SECRETS, NEXT_FOR_OTHERS], ids=["secrets", "configmaps"])
def test_new_key_may_write_at_once_on_the_only_control_plane_or_after_an_interruption(between, patches):
    assert errors(between(Small("cp1", CUSTOM, MAIN_KEY), Small("cp1", CUSTOM, patches))) == []
    new = Small(THREE, CUSTOM, patches)
    change = between(Small(THREE, CUSTOM, MAIN_KEY), new)
    assert_reports(errors(change), "list secretbox next after it")
    nodes = {**change.state.nodes, "cp1": between(new, new).state.nodes["cp1"]}
    assert errors(between(new, new, nodes=nodes)) == []


def migration_plan(project: Path, patches: dict[str, str], **keys: Any) -> Plan:
    stack = Small(patches=patches)
    stack.cluster = valid("kubeadm") | keys
    project.mkdir()
    return stack.plan(project)


@pytest.mark.parametrize("patches", [NEXT_FOR_SECRETS, NEXT_FOR_OTHERS], ids=["secrets", "configmaps"])
def test_new_key_never_writes_while_kubeadm_control_planes_may_run(tmp_path, patches):
    old, new = (
        migration_plan(tmp_path / name, files, apiServer={"encryption": "custom"})
        for name, files in (("old", MAIN_KEY), ("new", patches))
    )
    (error,) = map(str, check_secrets_stay_readable(StackChange(read_state(deployed_resources(old)), new, PLATFORM)))
    assert "the kubeadm control planes never get" in error
    assert error.endswith("restore the previous KubeEtcdEncryptionConfig until the kubeadm section is removed")


def test_key_that_a_migration_loses_may_have_left_secrets_that_kubeadm_cannot_read(between, tmp_path):
    plan = migration_plan(tmp_path / "new", {}, versions=CONTRACT_1_13, apiServer={"encryption": "none"})
    old = between(Small(keys={"versions": CONTRACT_1_13}), Small()).state
    change = StackChange(replace(old, nodes={"cp-1": old.nodes["cp1"]}), plan, PLATFORM)
    assert_reports(check_secrets_stay_readable(change), "if kubeadm's API servers lack it, delete the Secrets")
