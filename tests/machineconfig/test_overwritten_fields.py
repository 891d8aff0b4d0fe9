"""A patch for all nodes that a built-in patch for control planes undoes."""

from talos_stacks.machineconfig.checks import node_patches
from tests.machineconfig.queries import findings_of
from tests.machineconfig.stacks import errors_and_warnings, raw

CILIUM = "cluster: {network: {cni: {name: none}}, proxy: {disabled: true}}\n"


def overwritten(tmp_path, **changes):
    return [line for line in findings_of(tmp_path, CILIUM, layer="all", **changes) if line.endswith("[overwritten]")]


def test_patch_that_has_no_effect_names_the_stack_file_key(tmp_path):
    cni, proxy = overwritten(tmp_path, network__cni="flannel", network__kubeProxy=True)
    assert cni.startswith("warning: patches/all/") and "to flannel later; remove it, and set network.cni in" in cni
    assert "set network.kubeProxy in the stack file" in proxy


def test_patch_that_agrees_with_the_stack_file_is_accepted(tmp_path):
    assert overwritten(tmp_path, network__cni="none", network__kubeProxy=False) == []


def test_earlier_project_with_a_copy_of_the_built_in_patches_does_not_hide_the_warning(tmp_path):
    changes = {"network__cni": "flannel", "network__kubeProxy": True}
    node_patches._parts_of.cache_clear()
    errors_and_warnings(tmp_path / "copy", {}, nodes=raw()["nodes"][:1], allowSchedulingOnControlPlanes=True, **changes)
    assert len(overwritten(tmp_path / "patches", **changes)) == 2
