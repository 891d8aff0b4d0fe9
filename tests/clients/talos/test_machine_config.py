"""The images, arguments and manifests of a machine config that leaves parts out."""

import pytest

from talos_stacks.clients.talos import machine_config
from talos_stacks.clients.talos.machine_config import KUBELET, arguments, declared, images, with_image


@pytest.mark.parametrize("kubelet", ["{}", "{image: ''}", "{image: [a]}"])
def test_image_that_is_not_set_is_not_replaced(kubelet):
    config = f"machine: {{kubelet: {kubelet}}}\n---\n---\n{{kind: Other, image: a}}"
    assert images(config) == {}
    with pytest.raises(ValueError, match="no image for kubelet"):
        with_image(config, KUBELET, "b")


@pytest.mark.parametrize(
    ("config", "paths"),
    [
        ("cluster: {proxy: {extraArgs: {v: '2'}}}\n---\n", ["cluster.proxy.extraArgs.v"]),
        ("cluster: {proxy: {disabled: true, extraArgs: {v: '2'}}}", []),
        ("{kind: KubeProxyConfig, enabled: true, extraArgs: {v: '2'}}", ["KubeProxyConfig:extraArgs.v"]),
        ("{kind: KubeProxyConfig, enabled: false, extraArgs: {v: '2'}}", []),
        (
            "machine: {kubelet: {extraConfig: {featureGates: {A: true}}}}",
            ["machine.kubelet.extraConfig.featureGates.A"],
        ),
        ("{kind: KubeletConfig, config: {featureGates: {A: true}}}", ["KubeletConfig:config.featureGates.A"]),
    ],
)
def test_only_a_component_that_runs_has_arguments(config, paths):
    assert [argument.path for argument in arguments(config)] == paths


def test_empty_document_and_default_port_declare_nothing():
    assert declared("{kind: KubePrismConfig}\n---\n").settings == "[]"
    assert declared("{kind: KubeExternalManifestConfig, name: a}").manifests == {"a": ""}


def test_order_of_keys_changes_no_setting_and_no_secret_is_shown():
    first, second = (
        declared(f"cluster: {{token: hunter2, proxy: {{{keys}}}}}") for keys in ("a: 1, b: 2", "b: 2, a: 1")
    )
    assert first.settings == second.settings
    assert "hunter2" not in repr([first, declared("cluster: {extraManifests: ['https://hunter2']}")])


def test_entries_that_are_no_objects_are_left_out():
    text = "{kind: List, items: [null, text, {kind: A}, {kind: B, metadata: {name: b}}]}"
    assert list(map(machine_config.display_name, machine_config.named_objects(text))) == ["B b"]


@pytest.mark.parametrize(
    ("kind", "scope", "dropped"),
    [
        ("CustomResourceDefinition", "Cluster", []),
        ("CustomResourceDefinition", "Namespaced", ["Issuer a/x"]),
        ("Other", "Cluster", ["Issuer a/x"]),
    ],
)
def test_custom_object_that_moves_is_dropped_unless_it_has_no_namespace(kind, scope, dropped):
    definition = {"kind": kind, "metadata": {"name": "d"}, "spec": {"scope": scope, "names": {"kind": "Issuer"}}}
    old, new = ({"kind": "Issuer", "metadata": {"name": "x", "namespace": namespace}} for namespace in "ab")
    assert machine_config.dropped_objects([old], [definition, new]) == dropped
