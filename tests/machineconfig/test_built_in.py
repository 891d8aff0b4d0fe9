"""Built-in patches: which apply to a project, and how it overrides or disables them."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.machineconfig.built_in import built_in_patches, fingerprints
from talos_stacks.machineconfig.sources import Sources
from tests.machineconfig.stacks import PATCHES, raw, write
from tests.projects import old_project
from tests.topology.stacks import valid
from tests.versions import CONTRACT_1_14

SYSCTL = "machine: {sysctls: {vm.swappiness: '1'}}\n"
TIME = "all/26-time.yaml.j2"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """The patches folder of a project with a lock file. The folder does not exist."""
    (tmp_path / "talos-stacks.json").write_text("{}")
    return tmp_path / "patches"


def sources(plan: Plan, node: str = "cp1") -> list[str]:
    return [patch.source for patch in plan.patches[node]]


def errors(root: Path, **changes: object) -> tuple[str, ...]:
    with pytest.raises(PlanError) as caught:
        make_plan(raw(**changes), patches=root)
    return caught.value.lines


def test_project_without_patches_renders_like_the_checkout(tmp_path: Path) -> None:
    plan = make_plan(raw(), patches=tmp_path / "patches")
    own = {name: tuple(replace(patch, is_built_in=False) for patch in found) for name, found in plan.patches.items()}
    assert own == make_plan(raw(), patches=PATCHES).patches
    assert all(patch.is_built_in for patch in plan.patches["cp1"]) and plan.warned == ()


@pytest.mark.parametrize("has_lock", [True, False])
def test_own_patches_are_merged_by_number(has_lock: bool, root: Path) -> None:
    if not has_lock:
        (root.parent / "talos-stacks.json").unlink()
    plan = make_plan(raw(), patches=write(root, {"all/12-own.yaml": SYSCTL, "README.md": "ours"}))
    assert sources(plan)[:3] == ["all/10-hostname.yaml.j2", "all/12-own.yaml", "all/15-install.yaml.j2"]


@pytest.mark.parametrize("name", [TIME, "all/26-time.yaml"])
def test_file_at_the_same_path_overrides_built_in_patch(name: str, root: Path) -> None:
    write(root, {name: "machine: {time: {servers: [a.example.net, b.example.net]}}\n"})
    plan = make_plan(raw(network__timeServers=["a.example.net"]), patches=root)
    (patch,) = (patch for patch in plan.patches["w1"] if "26-time" in patch.source)
    assert "b.example.net" in patch.text and not patch.is_built_in


def test_disabled_file_removes_built_in_patch(root: Path) -> None:
    before = sources(make_plan(raw(), patches=root))
    after = sources(make_plan(raw(), patches=write(root, {"all/31-kubeprism.yaml.j2.disabled": "a reason"})))
    assert set(before) ^ set(after) == {"all/31-kubeprism.yaml.j2"}


def test_misspelled_disabled_file_is_rejected(root: Path) -> None:
    assert errors(write(root, {"all/26-tme.yaml.j2.disabled": ""})) == (
        "patches/all/26-tme.yaml.j2.disabled: there is no built-in patch with this path;"
        f' did you mean "{TIME}.disabled"?',
    )


def test_patch_cannot_be_both_overridden_and_disabled(root: Path) -> None:
    (error,) = errors(write(root, {TIME: SYSCTL, f"{TIME}.disabled": ""}))
    assert f"disables the built-in patch that patches/{TIME} overrides" in error


def test_only_example_patches_are_not_built_in() -> None:
    files = {path.relative_to(PATCHES).as_posix() for path in PATCHES.rglob("*.yaml*")}
    assert files - built_in_patches().keys() == {
        "controlplane/70-takeover-overlap.yaml.j2",
        "controlplane/71-takeover-kubeadm.yaml.j2",
        "node/talos-gpu-01/70-nvidia.yaml",
    }


def test_example_patches_do_not_reach_a_cluster_with_the_same_names(root: Path) -> None:
    control_plane, worker = raw()["nodes"]
    plan = make_plan(raw(name="takeover", nodes=[control_plane, worker | {"name": "talos-gpu-01"}]), patches=root)
    assert not [source for node in plan.patches for source in sources(plan, node) if "/7" in source]


def test_manifest_folder_merges_own_and_built_in_files(root: Path) -> None:
    own = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
    write(root, {"manifests/runtime-classes/own.yaml": own, "manifests/runtime-classes/kata.yaml.disabled": ""})
    plan = make_plan(raw(manifests={"folders": ["runtime-classes"]}), patches=root)
    assert sources(plan)[-2:] == ["manifests/runtime-classes/gvisor.yaml", "manifests/runtime-classes/own.yaml"]


def test_manifest_folder_with_only_disabled_files_is_rejected(root: Path) -> None:
    write(root, {"manifests/argocd/redis.yaml.j2.disabled": ""})
    assert errors(root, manifests={"folders": ["argocd"]}) == (
        "manifests.folders[0]: argocd has no manifests: all of them are disabled;"
        " delete patches/manifests/argocd/redis.yaml.j2.disabled, or remove the entry",
    )


def test_template_can_include_a_built_in_file(root: Path) -> None:
    text = "cluster:\n  inlineManifests:\n    - name: a\n      contents: |\n        "
    text += '{{ include("manifests/runtime-classes/kata.yaml") | indent(8) }}\n'
    plan = make_plan(raw(), patches=write(root, {"controlplane/70-a.yaml.j2": text}))
    assert "handler: kata" in plan.patches["cp1"][-1].text


def test_data_that_a_built_in_template_reads_is_not_reported(root: Path) -> None:
    data = {"scaleway": {"region": "fr-par", "zone": "fr-par-1", "project": "one"}}
    assert make_plan(raw(manifests={"folders": ["scaleway"]}, data=data), patches=root).warned == ()


def test_deleted_copy_in_an_old_project_stays_deleted(tmp_path: Path) -> None:
    root = old_project(tmp_path) / "patches"
    (root / "all/35-discovery.yaml.j2").unlink()
    plan = make_plan({**valid(), "versions": CONTRACT_1_14}, patches=root)
    patches = [patch for patches in plan.patches.values() for patch in patches]
    assert not [patch for patch in patches if patch.is_built_in or "discovery" in patch.source]


@pytest.mark.parametrize("has_stacks_mk", [True, False])
def test_renamed_copies_in_an_old_project_apply_once(has_stacks_mk: bool, tmp_path: Path) -> None:
    root = old_project(tmp_path) / "patches"
    before = make_plan(raw(versions=CONTRACT_1_14), patches=root).patches["cp1"]
    if not has_stacks_mk:
        (tmp_path / "stacks.mk").unlink()
    for path in list(root.rglob("[0-9]*.j2")):
        path.rename(path.with_name(path.name.replace(".yaml", "-ours.yaml")))
    after = make_plan(raw(versions=CONTRACT_1_14), patches=root).patches["cp1"]
    assert sorted(patch.text for patch in after) == sorted(patch.text for patch in before)


def test_built_in_patch_that_changed_since_the_lock_is_a_warning(root: Path) -> None:
    lock = root.parent / "talos-stacks.json"
    lock.write_text(json.dumps({"builtInPatches": dict(fingerprints())}))
    assert make_plan(raw(), patches=root).warned == ()
    lock.write_text(json.dumps({"builtInPatches": {**fingerprints(), TIME: "0"}}))
    (warning,) = map(str, make_plan(raw(), patches=root).warned)
    assert f"differ from the release that last updated this project: {TIME}; run `talos-stacks update" in warning


@pytest.mark.parametrize("files", [{}, {TIME: SYSCTL}])
def test_scratch_copy_renders_like_the_project(files: dict[str, str], root: Path, tmp_path: Path) -> None:
    copy = tmp_path / "scratch/patches"
    copy.parent.mkdir()
    Sources(write(root, files)).copy_to(copy)
    assert make_plan(raw(), patches=copy).patches == make_plan(raw(), patches=root).patches


def test_invalid_lock_file_is_an_error(root: Path) -> None:
    (root.parent / "talos-stacks.json").write_text("{")
    assert errors(root) == ("talos-stacks.json:1: is not valid JSON; restore it from version control",)
