"""`$patch: delete` on keys, list items and whole documents."""

import pytest

from talos_stacks.machinery import ConfigError, parse_configuration
from tests.machinery.texts import document_values, generate_and_parse, generate_text

SERVICE = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: nut\n"
FILES = f"""{SERVICE}environment: [A=b]
configFiles:
  - {{content: a, mountPath: /a}}
  - {{content: b, mountPath: /b}}
"""


def test_field_and_map_entry_are_deleted() -> None:
    configuration = generate_and_parse(
        "machine:\n  install:\n    disk: {$patch: delete}\n"
        "  nodeLabels:\n    node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}\n",
        talos_version="v1.13",
    )
    assert "disk" not in configuration.find("machine", "install")
    assert configuration.find("machine", "nodeLabels") is None


def test_sibling_keys_are_merged_after_the_deletion() -> None:
    patch = SERVICE + "environment: [C=d]\nconfigFiles: {$patch: delete}\n"
    assert document_values(generate_and_parse(FILES, patch), "ExtensionServiceConfig") == {
        "apiVersion": "v1alpha1",
        "kind": "ExtensionServiceConfig",
        "name": "nut",
        "environment": ["A=b", "C=d"],
    }


def test_list_item_is_selected_by_its_first_key() -> None:
    patch = SERVICE + "configFiles: [{mountPath: /a, $patch: delete}]\n"
    service = document_values(generate_and_parse(FILES, patch), "ExtensionServiceConfig")
    assert service["configFiles"] == [{"content": "b", "mountPath": "/b"}]


@pytest.mark.parametrize(
    ("kind", "items", "key"),
    [
        ("LinkConfig", "addresses: [{address: 10.0.0.1/24%s}%s]", "address"),
        ("LinkConfig", "routes: [{gateway: 10.0.0.1%s}%s]", "gateway"),
        ("RegistryMirrorConfig", "endpoints: [{url: 'https://a.example.net'%s}%s]", "url"),
    ],
)
def test_list_item_is_selected_by_address_or_url(kind: str, items: str, key: str) -> None:
    head = f"apiVersion: v1alpha1\nkind: {kind}\nname: a\n"
    other = {"address": "10.0.0.2/24", "gateway": "10.0.0.2", "url": "'https://b.example.net'"}[key]
    added, deleted = items % ("", f", {{{key}: {other}}}"), items % (", $patch: delete", "")
    (remaining,) = document_values(generate_and_parse(f"{head}{added}\n", f"{head}{deleted}\n"), kind)[
        items.partition(":")[0]
    ]
    assert remaining[key] == other.strip("'")


def test_named_document_is_deleted() -> None:
    patch = SERVICE + "$patch: delete\n"
    assert generate_and_parse(FILES, patch).of_kind("ExtensionServiceConfig") == ()


@pytest.mark.parametrize(
    ("patch", "message"),
    [
        ("machine:\n  network:\n    hostname: {$patch: delete}\n", "finds no machine.network.hostname"),
        ("machine:\n  bogus: {$patch: delete}\n", "finds no machine.bogus"),
        ("machine:\n  ca:\n    key: {$patch: delete}\n", "finds no machine.ca.key"),
        ("cluster:\n  apiServer:\n    admissionControl: [{name: X, $patch: delete}]\n", "with name X"),
        (
            "cluster:\n  apiServer:\n    admissionControl: [{$patch: delete}]\n",
            "requires a key that identifies the item",
        ),
        ("machine:\n  files: [{path: /a, content: {$patch: delete}}]\n", "inside a list item"),
        ("machine: {type: worker}\n$patch: delete\n", "requires its apiVersion and kind"),
        ("apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\n$patch: delete\n", "no document LinkConfig/eth0"),
    ],
)
def test_invalid_or_unmatched_deletion_is_rejected(patch: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        generate_text(patch, talos_version="v1.13")


def test_deleting_absent_unnamed_document_produces_invalid_config() -> None:
    text = generate_text("apiVersion: v1alpha1\nkind: KubeSpanConfig\n$patch: delete\n", talos_version="v1.13")
    with pytest.raises(ConfigError, match="duplicate document"):
        parse_configuration(text)


DELETE_DOCUMENT = "apiVersion: v1alpha1\nkind: WireguardConfig\nname: wg0\n$patch: delete\n"


def test_deleting_absent_document_twice_changes_nothing() -> None:
    assert generate_text(DELETE_DOCUMENT, DELETE_DOCUMENT, talos_version="v1.13") == generate_text(
        talos_version="v1.13"
    )
    with pytest.raises(ConfigError, match="finds no document WireguardConfig/wg0"):
        generate_text(DELETE_DOCUMENT, talos_version="v1.13")


def test_deleting_field_of_absent_document_twice_is_rejected() -> None:
    part = "apiVersion: v1alpha1\nkind: TrustedRootsConfig\nname: {$patch: delete}\n"
    with pytest.raises(ConfigError, match="finds no name in TrustedRootsConfig"):
        generate_text(part, part, talos_version="v1.13")


def test_deletion_does_not_resolve_an_aliased_kind() -> None:
    text = generate_text("apiVersion: &a v1alpha1\nkind: *a \n$patch: delete\n")
    assert text.startswith(generate_text())


def test_deletion_with_other_api_version_matches_nothing() -> None:
    added = "apiVersion: v1alpha1\nkind: WireguardConfig\nname: wg0\n"
    with pytest.raises(ConfigError, match="finds no document WireguardConfig/wg0"):
        generate_text(added, DELETE_DOCUMENT.replace("v1alpha1", "v1"), talos_version="v1.13")
