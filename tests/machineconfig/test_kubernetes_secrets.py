"""Which objects and values of a manifest are secret, and what a Secret becomes for the Kubernetes API."""

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.kubernetes_secrets import (
    encoded_values,
    has_secret,
    is_gitops_key,
    is_public_manifest,
    mappings_in,
    secret_objects,
    values_of,
)
from talos_stacks.machineconfig.placeholder import placeholder
from tests.documents import document

SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData: {a: b}\n"
ACCOUNT = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: a}\n"
ENCODED = "J7x0Qm3Zk9Yb2Lp8Tn4Vw1Hs" * 2


def inline(manifest):
    return document("KubeInlineManifestConfig", name="a", manifest=manifest)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param(inline(SECRET), True, id="Secret"),
        pytest.param(inline(f"{SECRET}---\n{ACCOUNT}"), False, id="another object"),
        pytest.param(f"{inline(SECRET)}---\nmachine: {{env: {{A: b}}}}\n", False, id="another document"),
        pytest.param("", False, id="empty"),
        pytest.param("a: [", False, id="no YAML"),
    ],
)
def test_own_gitops_key_is_withheld_only_if_it_has_nothing_but_secrets(text, expected):
    assert is_gitops_key(Patch("controlplane/68-flux-key.yaml.j2", text)) is expected


def test_only_the_data_of_a_secret_is_encoded():
    others = f"{SECRET}---\nkind: ConfigMap\ndata: {{a: c}}\n"
    assert encoded_values(f"{others}---\n{SECRET}data: {{c: ZA==}}\n") == ["ZA=="]


def test_secret_keeps_its_lists_and_gets_an_empty_text_only_in_its_data():
    owners = "ownerReferences: [{name: b, controller: true}]"
    metadata = f"metadata: {{name: a, {owners}, creationTimestamp: null, labels: {{a: null}}}}"
    manifest = f"apiVersion: v1\nkind: Secret\n{metadata}\ndata: null\nstringData: {{a: null, b: 'true'}}\n"
    (secret,) = secret_objects([Patch("a.yaml", inline(manifest))], {}).values()
    assert (secret["data"], secret["stringData"]) == (None, {"a": "", "b": "true"})
    assert secret["metadata"] == {
        "name": "a",
        "ownerReferences": [{"name": "b", "controller": True}],
        "creationTimestamp": None,
        "labels": {"a": None},
    }


def test_value_that_turns_a_secret_into_another_one_is_rejected_without_being_shown():
    text = inline(SECRET.replace("name: a", f"name: {placeholder('own')}"))
    with pytest.raises(FindingsError, match="set own to a value") as raised:
        secret_objects([Patch("a.yaml.j2", text, frozenset({"own"}))], {"own": "hush"})
    assert "hush" not in str(raised.value)


def test_text_that_is_no_yaml_has_no_secret_object_and_is_not_public():
    assert not has_secret(f"{SECRET}a: [") and not is_public_manifest("a: [")


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("kind: Secret\nmetadata: {name: a}\ntype: Opaque", id="Secret without data"),
        pytest.param("kind: Secret\ndata: {a: null}", id="null in a Secret"),
        pytest.param("kind: Login\nspec: {password: null}", id="null"),
        pytest.param(f"kind: APIService\nspec: {{caBundle: {ENCODED}}}", id="CA bundle"),
        pytest.param("kind: Login\nspec: {credentials: {name: login}}", id="name of credentials"),
        pytest.param("kind: ConfigMap\ndata: {app.yaml: 'level: verbose # why'}", id="YAML of settings"),
        pytest.param("kind: List\nitems: [[a]]", id="list in a List"),
    ],
)
def test_manifest_without_a_possible_secret_is_public(text):
    assert is_public_manifest(text)


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("kind: AccessList\nspec: {anything: hush}", id="kind that only ends like a List"),
        pytest.param("kind: Login\nspec: {credentials: {user: hush}}", id="below credentials"),
        pytest.param("kind: ConfigMap\ndata: {secrets.yaml: 'user: hush'}", id="YAML with a sensitive name"),
        pytest.param("kind: ConfigMap\ndata: {app.yaml: '- hush'}", id="YAML that is no mapping"),
        pytest.param("kind: ConfigMap\ndata: {app.yaml: 'level: verbose # token: hush'}", id="comment in YAML"),
    ],
)
def test_manifest_with_a_possible_secret_is_not_public(text):
    assert not is_public_manifest(text)


def test_public_key_of_a_custom_resource_is_no_free_text():
    (root,) = mappings_in("kind: Issuer\nspec: {caBundle: a, anything: b}")
    assert [value.label for value in values_of(root) if value.is_free_text] == ["anything"]
