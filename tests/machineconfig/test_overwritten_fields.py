"""A patch for all nodes that a built-in patch for control planes undoes."""

import pytest

from talos_stacks.machineconfig.checks import node_patches
from tests.machineconfig.queries import document, findings_of
from tests.machineconfig.stacks import IN_FIELDS, TALOS_NETWORK, errors_and_warnings, raw

CILIUM = "cluster: {network: {cni: {name: none}}, proxy: {disabled: true}}\n"
FLANNEL = document("KubeFlannelCNIConfig", "backendType: vxlan") + document("KubeProxyConfig", "enabled: true")


def overwritten(tmp_path, patch=FLANNEL, **changes):
    return [line for line in findings_of(tmp_path, patch, layer="all", **changes) if line.endswith("[overwritten]")]


@pytest.mark.parametrize(("patch", "changes"), [(FLANNEL, {}), (CILIUM, {**TALOS_NETWORK, "versions": IN_FIELDS})])
def test_patch_that_has_no_effect_names_the_stack_file_key(tmp_path, patch, changes):
    cni, proxy = overwritten(tmp_path, patch, **changes)
    assert cni.startswith("warning: patches/all/") and "will be installed; remove it, and set network.cni" in cni
    assert "set network.kubeProxy in the stack file" in proxy


@pytest.mark.parametrize(("patch", "changes"), [(FLANNEL, TALOS_NETWORK), (CILIUM, {"versions": IN_FIELDS})])
def test_patch_that_agrees_with_the_stack_file_is_accepted(tmp_path, patch, changes):
    assert findings_of(tmp_path, patch, layer="all", **changes) == []


def test_earlier_project_with_a_copy_of_the_built_in_patches_does_not_hide_the_warning(tmp_path):
    node_patches.parts_of.cache_clear()
    errors_and_warnings(tmp_path / "copy", {}, nodes=raw()["nodes"][:1], allowSchedulingOnControlPlanes=True)
    assert len(overwritten(tmp_path / "patches")) == 2
