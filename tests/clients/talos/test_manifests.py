"""Reading the declared manifests from v1alpha1 and multi-document machine configs."""

from talos_stacks.clients.talos.machine_config import declared, dropped_objects, name_of
from tests.documents import objects_of

OLDER = """
cluster:
  network: {cni: {name: custom, urls: [https://cni.example/a.yaml]}, dnsDomain: cluster.local}
  externalCloudProvider: {enabled: true, manifests: [https://ccm.example/a.yaml]}
  extraManifests: [https://a.example/a.yaml]
  inlineManifests: [{name: hello, contents: 'kind: ConfigMap'}, {name: empty}]
"""
NEWER = """
{kind: KubeInlineManifestConfig, name: hello, manifest: 'kind: ConfigMap'}
---
{kind: KubeExternalManifestConfig, name: a, url: https://a.example/a.yaml}
"""


def test_manifests_are_named_as_talos_lists_them() -> None:
    urls = ("https://a.example/a.yaml", "https://cni.example/a.yaml", "https://ccm.example/a.yaml")
    assert declared(OLDER).manifests == {"hello": "kind: ConfigMap", **{url: url for url in urls}}
    assert declared(NEWER).manifests == {"hello": "kind: ConfigMap", "a": "https://a.example/a.yaml"}
    assert name_of("99-https://a-b.example") == "https://a-b.example"


def test_settings_change_only_with_builtin_manifest_inputs() -> None:
    before = declared(OLDER).settings
    assert declared(OLDER + "  apiServer: {extraArgs: {v: '2'}}\n").settings == before
    assert declared(OLDER + "  proxy: {disabled: true}\n").settings != before
    assert declared(OLDER + "---\n{kind: KubeProxyConfig, enabled: false}\n").settings != before


def test_settings_follow_the_api_address_of_kube_proxy():
    old = "machine: {features: {kubePrism: {enabled: true, port: 7445}}}"
    assert declared(old).settings == "[null, null, null, null, null, null]"  # as earlier releases stored it
    assert (
        len({declared(text).settings for text in (old, old.replace("7445", "7446"), old.replace("true", "false"))}) == 3
    )
    first, second = (f"{{kind: KubeClusterConfig, endpoint: 'https://{host}:6443'}}" for host in "ab")
    kubeprism = "\n---\n{kind: KubePrismConfig, port: 7445}"
    assert declared(first + kubeprism).settings == declared(second + kubeprism).settings == "[]"
    texts = (first, second, first + kubeprism, first + kubeprism.replace("7445", "7446"))
    assert len({declared(text).settings for text in texts}) == 4


def test_object_names_are_listed_and_invalid_yaml_has_none() -> None:
    several = "{kind: List, items: [{kind: Secret, metadata: {name: a, namespace: b}}]}"
    assert objects_of(f"{several}\n---\n{{kind: Namespace, metadata: {{name: b}}}}\n") == ["Secret b/a", "Namespace b"]
    assert objects_of("a: [") == objects_of("text") == []


def test_namespace_that_the_sync_ignores_drops_no_object() -> None:
    def named(kind: str, **metadata: str) -> dict:
        return {"kind": kind, "metadata": {"name": "a", **metadata}}

    definition = named("CustomResourceDefinition") | {"spec": {"scope": "Cluster", "names": {"kind": "Issuer"}}}
    kinds = ("ClusterRole", "Issuer", "Deployment")
    old = [*(named(kind, namespace="b") for kind in kinds), named("Service", namespace="default")]
    assert dropped_objects(old, [definition, *map(named, (*kinds, "Service"))]) == ["Deployment b/a"]
