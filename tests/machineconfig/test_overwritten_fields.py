"""A patch for all nodes that a built-in patch for control planes undoes."""

from tests.machineconfig.queries import findings_of

CILIUM = "cluster: {network: {cni: {name: none}}, proxy: {disabled: true}}\n"


def overwritten(tmp_path, **changes):
    return [line for line in findings_of(tmp_path, CILIUM, layer="all", **changes) if line.endswith("[overwritten]")]


def test_patch_that_has_no_effect_names_the_stack_file_key(tmp_path):
    cni, proxy = overwritten(tmp_path, network__cni="flannel", network__kubeProxy=True)
    assert cni.startswith("warning: patches/all/") and "to flannel later; remove it, and set network.cni in" in cni
    assert "set network.kubeProxy in the stack file" in proxy


def test_patch_that_agrees_with_the_stack_file_is_accepted(tmp_path):
    assert overwritten(tmp_path, network__cni="none", network__kubeProxy=False) == []
