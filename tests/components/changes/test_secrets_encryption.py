"""Changing the encryption at rest of Secrets in a running cluster."""

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
from talos_stacks.components.changes.change import StackChange

from talos_stacks.machineconfig.plan import Plan
from tests.checkout import ROOT
from tests.components.changes.support import (
    PLATFORM,
    Edit,
    change_of,
    deployed_resources,
    errors,
    lab_plan,
    notes,
    read_state,
    warnings,
)

MANUAL = "(docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest)"
OLD, NEW = "v1.13.9", "v1.14.1"


def encryption(old: str | None, new: str | None, talos=NEW, *, running="", contract="v1.13", **sections) -> StackChange:
    """Return a change of ``apiServer.encryption``. None leaves the key out; ``running`` is the deployed Talos."""

    def setting(value: str | None, version: str, **overrides) -> Edit:
        def edit(cluster):
            cluster["apiServer"] = {"encryption": value} if value else {}
            cluster["versions"] |= {"talos": version, "contract": contract}
            cluster.update(overrides)

        return edit

    deployed = lab_plan(setting(old, running or talos))
    return change_of(setting(new, talos, **sections), deployed=deployed, talos=running or talos, contract=contract)


@pytest.mark.parametrize(
    ("old", "new"),
    [("none", "reads"), ("reads", "writes"), ("reads", None), ("writes", "reads"), (None, "writes"), (None, "reads")],
)
def test_step_that_keeps_secrets_readable_is_accepted(old, new):
    change = encryption(old, new)
    assert errors(change) == warnings(change) == []


@pytest.mark.parametrize(("old", "new"), [("none", "writes"), ("none", None), ("writes", "none")])
def test_error_names_the_skipped_step(old, new):
    (error,) = errors(encryption(old, new))
    assert error.startswith("apiServer.encryption: ")
    assert error.endswith(f"; set it to `reads` and run `up` first {MANUAL}")


def test_notes_name_the_next_step():
    assert (
        "API servers can read encrypted Secrets after this update: then set `apiServer.encryption` to `writes`"
        in notes(encryption("none", "reads"))
    )
    (note,) = (note for note in notes(encryption("reads", "writes")) if "at rest" in note)
    assert note.endswith("`talos-stacks kubeadm finish` after this update, which shows how")


def test_plaintext_provider_cannot_be_removed_while_it_writes():
    (error,) = errors(encryption("reads", None, contract="v1.14"))
    assert "would make the current Secrets unreadable on lab-controlplane-01, " in error
    assert "; set it to `writes` and run `up`" in error


@pytest.mark.parametrize(
    ("old", "new", "contract", "provider"),
    [("writes", None, "v1.14", "identity"), ("reads", "none", "v1.13", "secretbox key2")],
)
def test_removing_a_read_only_provider_gets_a_warning(old, new, contract, provider):
    change = encryption(old, new, contract=contract)
    assert errors(change) == []
    (warning,) = warnings(change)
    assert f"removes {provider}: Secrets that were written with it become unreadable; restore the previous" in warning


def test_enabling_before_talos_1_14_requires_acceptance():
    (error,) = errors(encryption("none", None, OLD))
    assert error.startswith(
        "rollout.acceptUnreadableSecrets: encryption at rest is being enabled (lab-controlplane-01, "
    )
    assert "the others cannot read newly written Secrets" in error
    assert "choose a quiet time and set this key to true for one update" in error
    change = encryption("none", None, OLD, rollout={"acceptUnreadableSecrets": True})
    assert errors(change) == warnings(change) == []
    assert any("`talos-stacks kubeadm finish` after this update" in note for note in notes(change))


def test_key_that_a_patch_had_deleted_counts_as_new(patches):
    (patches / "controlplane").mkdir(exist_ok=True)
    (patches / "controlplane/70-x.yaml").write_text("cluster: {secretboxEncryptionSecret: {$patch: delete}}\n")
    waiver = {"check": "machine-secrets", "reason": "the kubeadm API servers have no key"}
    deployed = lab_plan(lambda cluster: cluster.update(waivers=[*cluster.get("waivers", []), waiver]), patches)
    (error,) = errors(change_of(deployed=deployed))
    assert error.startswith("rollout.acceptUnreadableSecrets: ")


def test_key_cannot_be_removed_before_talos_1_14():
    (error,) = errors(encryption(None, "none", OLD))
    assert "would make the current Secrets unreadable" in error and error.endswith("; restore the encryption key")


def test_upgrade_to_talos_1_14_requires_encryption():
    for value in ("none", "reads", "writes"):
        (error,) = errors(encryption("none", value, NEW, running=OLD))
        assert error.startswith("versions.talos: v1.14.1 does not start with the config of lab-controlplane-0")
        assert error.endswith(f"enable encryption on the current Talos version, then upgrade {MANUAL}")
    assert errors(encryption(None, None, NEW, running=OLD)) == []
    (error,) = errors(encryption("none", "none", OLD, images={"default": {"talos": NEW}}))
    assert error.startswith("images.default.talos: v1.14.1 does not start with the config of lab-controlplane")


def test_interrupted_update_can_finish_enabling_encryption():
    change = encryption("none", None, OLD)
    change.state.nodes["lab-controlplane-01"] = change_of().state.nodes["lab-controlplane-01"]
    assert errors(change) == []


def test_leftover_acceptance_gets_a_warning():
    (warning,) = warnings(encryption(None, None, OLD, rollout={"acceptUnreadableSecrets": True}))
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
        cluster["versions"] |= {"talos": NEW, "contract": "v1.13"}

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
        (("main", "identity main"), ("main",), ""),
    ],
)
def test_own_providers_change_in_steps_that_keep_every_resource_readable(tmp_path, old, new, hint):
    state = read_state(deployed_resources(own_list(tmp_path / "old", *old), talos=NEW))
    change = StackChange(state, own_list(tmp_path / "new", *new), PLATFORM)
    assert [hint in error for error in errors(change)] == ([True] if hint else [])
    assert not any("`writes`" in note for note in notes(change))


def test_own_providers_cannot_be_replaced_by_the_stacks_key(tmp_path):
    def edit(cluster):
        cluster["versions"] |= {"talos": NEW, "contract": "v1.13"}

    (error,) = errors(change_of(edit, deployed=own_list(tmp_path / "old", "main identity"), talos=NEW))
    assert "restore the previous value, and the patch that has secretbox main" in error


def own_change(folder: Path, old: dict[str, str], new: dict[str, str]) -> StackChange:
    state = read_state(deployed_resources(own_entries(folder / "old", old), talos=NEW))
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
def test_warning_about_a_removed_key_names_every_resource(tmp_path, old, names):
    (warning,) = warnings(own_change(tmp_path, old, {"secrets configmaps": "c"}))
    assert f"removes secretbox b: {names} that were written" in warning
    assert f"unless all {names} have been rewritten" in warning
