"""Diffing two configs: every change is reported exactly once, and secrets stay hidden."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from talos_stacks.machineconfig.diff import compare
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.placeholder import machine_secrets, placeholder_bundle, with_all_markers
from talos_stacks.machineconfig.redaction import looks_secret

pytestmark = pytest.mark.slow


def changes(old: Any, new: Any) -> list[tuple[str, str]]:
    return [(change.kind, str(change.location)) for change in compare({"v1alpha1": old}, {"v1alpha1": new})]


def test_removals_come_first_then_paths_in_order() -> None:
    old = {"machine": {"b": 1, "z": 1, "y": {"p": 1, "q": 2}}}
    new = {"machine": {"b": 2, "a": 1, "z": 1}}
    assert changes(old, new) == [
        ("removed", "machine.y.p"),
        ("removed", "machine.y.q"),
        ("added", "machine.a"),
        ("changed", "machine.b"),
    ]


def test_documents_match_by_title_with_v1alpha1_first() -> None:
    old = {"v1alpha1": {"a": 1}, "VLANConfig/x": {"kind": "VLANConfig"}, "TimeSyncConfig": {"enabled": True}}
    new = {"v1alpha1": {"a": 2}, "VLANConfig/y": {"kind": "VLANConfig"}, "TimeSyncConfig": {"enabled": False}}
    assert [(change.kind, str(change.location)) for change in compare(old, new)] == [
        ("changed", "a"),
        ("changed", "TimeSyncConfig:enabled"),
        ("removed", "VLANConfig/x:kind"),
        ("added", "VLANConfig/y:kind"),
    ]


def test_list_entries_are_matched_by_name() -> None:
    old = {"interfaces": [{"interface": "eth0", "mtu": 1}, {"interface": "eth1", "mtu": 2}]}
    new = {"interfaces": [{"interface": "eth1", "mtu": 3}]}
    assert changes(old, new) == [
        ("removed", "interfaces[0].interface"),
        ("removed", "interfaces[0].mtu"),
        ("changed", "interfaces[0].mtu"),
    ]


def test_change_in_the_middle_of_a_list_is_one_change() -> None:
    assert changes({"l": ["a", "b", "c"]}, {"l": ["a", "c"]}) == [("removed", "l[1]")]
    assert changes({"l": ["a", "c"]}, {"l": ["a", "b", "c"]}) == [("added", "l[1]")]
    assert changes({"l": ["a", "b"]}, {"l": ["a", "x"]}) == [("changed", "l[1]")]


def test_entry_that_changes_type_is_removed_at_its_old_index() -> None:
    assert changes({"l": ["x", ["y"], [], []]}, {"l": [[], "z"]}) == [
        ("removed", "l[0]"),
        ("removed", "l[1][0]"),
        ("removed", "l[3]"),
        ("added", "l[1]"),
    ]


def test_reordering_is_a_change() -> None:
    (change,) = compare({"d": {"l": [{"name": "a"}, {"name": "b"}]}}, {"d": {"l": [{"name": "b"}, {"name": "a"}]}})
    assert (str(change.location), change.reordered, change.old, change.new) == ("d:l", True, ["a", "b"], ["b", "a"])
    assert changes({"l": ["a", "b"]}, {"l": ["b", "a"]})


@pytest.mark.parametrize(("old", "new"), [(True, 1), (0, False), ("1", 1), (None, ""), ({}, []), ({}, None), ([], "a")])
def test_values_of_different_types_differ(old: Any, new: Any) -> None:
    assert changes({"a": old}, {"a": new})


VALUES: st.SearchStrategy[Any] = st.recursive(
    st.none() | st.booleans() | st.integers(0, 2) | st.sampled_from(["", "a", "b"]),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.sampled_from(["name", "a", "b"]), inner, max_size=3),
    max_leaves=12,
)
DOCUMENTS = st.dictionaries(st.sampled_from(["v1alpha1", "A", "B/x"]), VALUES, max_size=3)


@given(DOCUMENTS, DOCUMENTS)
@settings(max_examples=300)
def test_diff_is_empty_exactly_when_configs_are_equal(old: Any, new: Any) -> None:
    differences = compare(old, new)
    assert compare(old, old) == () and compare(new, new) == ()
    assert bool(differences) == (repr(_sorted(old)) != repr(_sorted(new)))
    for change in differences:
        side = old if change.kind == "removed" else new
        assert change.reordered or change.path in dict(leaves(side[change.document]))


def _sorted(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _sorted(value[key]) for key in sorted(value)}
    return [_sorted(item) for item in value] if isinstance(value, list) else value


BUNDLE = placeholder_bundle()


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("machine", "token"), "x"),
        (("machine", "ca", "key"), "x"),
        (("machine", "registries", "config", "r.example", "auth", "username"), "x"),
        (("machine", "env", "https_proxy"), "http://user:word@proxy.example:3128"),
        (("cluster", "extraArgs", "oidc-client-secret"), "x"),
        (("cluster", "inlineManifests", 0, "contents"), "kind: Secret\ndata:\n  a: -----BEGIN KEY-----\n"),
        pytest.param(("machine", "sysctls", "a"), BUNDLE.bootstrap_token, id="a bootstrap token"),
        (("machine", "sysctls", "a"), "mDq7Ue0xkL2vB9sT4wYc8RzH5nJp1GfAaaaaaaaaaa=="),
        (("machine", "network", "interfaces", 0, "wireguard", "privateKey"), "x"),
        (("systemDiskEncryption", "keys", 0, "static", "passphrase"), "x"),
    ],
)
def test_plaintext_secrets_are_detected_by_path_and_format(path: Any, value: str) -> None:
    assert looks_secret(path, value)


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("machine", "install", "image"), f"factory.example/metal-installer/{'0a1b' * 16}:v1.13.9"),
        (("machine", "install", "diskSelector", "busPath"), "/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0"),
        (("machine", "kubelet", "image"), "ghcr.io/siderolabs/kubelet:v1.36.2"),
        (
            ("cluster", "extraManifests", 0),
            "https://raw.githubusercontent.com/a/Kubelet-serving-cert-approver/v0.10.0/x.yaml",
        ),
        (("machine", "sysctls", "net.core.somaxconn"), "1024"),
    ],
)
def test_ordinary_values_are_not_treated_as_secrets(path: Any, value: str) -> None:
    assert not looks_secret(path, value)


def test_every_machine_secret_has_a_marker() -> None:
    marks = {mark for _, mark in machine_secrets(BUNDLE)}
    assert {"<certs.os.key>", "<certs.k8sserviceaccount.key>", "<trustdinfo.token>", "<cluster.secret>"} <= marks
    assert len(marks) == 14
    text = with_all_markers("".join(value for value, _ in machine_secrets(placeholder_bundle())))
    assert "LS0t" not in text and text.count("<") == 14


def test_new_id_of_an_otherwise_equal_entry_is_one_change() -> None:
    old, new = ({"vlans": [{"vlanId": number, "addresses": ["10.5.0.11/24"]}]} for number in (110, 111))
    assert changes(old, new) == [("changed", "vlans[0].vlanId")]
