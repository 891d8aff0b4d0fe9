"""Which manifests a configuration names, in the form of either generation."""

from talos_stacks.clients.talos.manifests import declared, name_of, objects_of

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


def test_every_manifest_has_the_name_under_which_machines_list_it() -> None:
    urls = ("https://a.example/a.yaml", "https://cni.example/a.yaml", "https://ccm.example/a.yaml")
    assert declared(OLDER).manifests == {"hello": "kind: ConfigMap", **{url: url for url in urls}}
    assert declared(NEWER).manifests == {"hello": "kind: ConfigMap", "a": "https://a.example/a.yaml"}
    assert name_of("99-https://a-b.example") == "https://a-b.example"


def test_what_decides_about_talos_s_own_manifests_is_told_from_the_rest() -> None:
    before = declared(OLDER).settings
    assert declared(OLDER + "  apiServer: {extraArgs: {v: '2'}}\n").settings == before
    assert declared(OLDER + "  proxy: {disabled: true}\n").settings != before
    assert declared(OLDER + "---\n{kind: KubeProxyConfig, enabled: false}\n").settings != before


def test_objects_are_named_as_people_do_and_a_text_that_is_none_has_none() -> None:
    several = "{kind: List, items: [{kind: Secret, metadata: {name: a, namespace: b}}]}"
    assert objects_of(f"{several}\n---\n{{kind: Namespace, metadata: {{name: b}}}}\n") == ["Secret b/a", "Namespace b"]
    assert objects_of("a: [") == objects_of("text") == []
