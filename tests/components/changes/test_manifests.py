"""What a preview reports about a change of the bootstrap manifests."""

from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.changes.config_impact import (
    _report_manifests,
    _report_secrets,
    bootstrap_hooks,
    manifest_hooks,
    secret_hooks,
)

from talos_stacks.lifecycle.manifests.spec import UNLISTED
from tests.components.changes.small_stacks import assert_reports
from tests.versions import TALOS

CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: hello}\ndata: {a: b}\n"


@pytest.fixture
def logged(monkeypatch):
    lines = []
    monkeypatch.setattr("pulumi.log.info", lines.append)
    return lines


async def report(old, new, old_talos=TALOS, **outputs):
    old_inputs, new_inputs = {"talos": old_talos, "manifests": old}, {"talos": TALOS, "manifests": new}
    await _report_manifests(SimpleNamespace(old_inputs=old_inputs, new_inputs=new_inputs, old_outputs=outputs))


async def test_preview_lists_changed_manifests_and_pruned_objects(logged):
    two_objects = f"{CONFIG_MAP}---\n{CONFIG_MAP.replace('hello', 'more')}"
    old = {"a": two_objects, "b": CONFIG_MAP.replace("hello", "b"), "c": "digest"}
    await report(
        old, {"a": CONFIG_MAP, "d": CONFIG_MAP}, drift=pulumi.Output.secret({"Secret x/y": "is in no manifest"})
    )
    pruned = "; deleted from Kubernetes, unless it holds data or another manager has taken it over: "
    assert logged == [
        f"manifest a: changed{pruned}ConfigMap more",
        f"manifest b: removed{pruned}ConfigMap b",
        f"manifest c: removed{pruned}its objects",
        "manifest d: added",
        "Secret x/y is in no manifest",
    ]


async def test_preview_names_the_claims_that_stay(logged):
    claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: orders, namespace: shop}\n"
    await report({"a": f"{claim}---\n{CONFIG_MAP}"}, {})
    deleted, kept = logged
    assert deleted.endswith(": ConfigMap hello")
    assert kept == "manifest a: stays in Kubernetes with its data: PersistentVolumeClaim shop/orders"


async def test_handover_is_not_reported_as_a_deletion(logged):
    secret = '[{"kind": "Secret", "metadata": {"name": "key"}}]'
    old = {"talos": TALOS, "manifests": {"a": CONFIG_MAP}, "secrets": ["default/key"]}
    new = {"talos": TALOS, "manifests": {}, "released": {"a": secret}}
    await _report_manifests(SimpleNamespace(old_inputs=old, new_inputs=new, old_outputs=old))
    assert logged == ["manifest a: leaves the machine config; its objects stay in Kubernetes as they are"]


async def test_objects_from_before_talos_1_13_are_reported_as_kept(logged):
    await report({"b": CONFIG_MAP}, {}, old_talos="v1.12.4")
    reason = "Talos before 1.13 kept no inventory, so this stays in Kubernetes"
    assert logged == [f"manifest b: removed; {reason}: ConfigMap hello"]


async def test_first_sync_warns_only_in_a_running_cluster(monkeypatch):
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    for is_bootstrapped in (True, False):
        inputs = {"living": is_bootstrapped, "manifests": {"a": CONFIG_MAP}}
        await _report_manifests(SimpleNamespace(old_inputs=None, new_inputs=inputs, old_outputs=None))
    (warning,) = warnings
    assert "for the first time: changes that Talos never applied are applied now" in warning


@pytest.mark.parametrize(
    ("change", "held", "warns"),
    [
        ({"manifests": {}}, ["cp3"], True),
        ({"settings": "without kube-proxy"}, ["cp3"], True),
        ({"manifests": {"a": CONFIG_MAP, "b": CONFIG_MAP}}, ["cp3"], False),
        ({"manifests": {}}, [], False),
    ],
)
async def test_pruning_beside_a_held_control_plane_gets_a_warning(logged, monkeypatch, change, held, warns):
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    old = {"talos": TALOS, "settings": "default", "manifests": {"a": CONFIG_MAP}}
    await _report_manifests(SimpleNamespace(old_inputs=old, new_inputs=old | change, old_outputs=old), held)
    assert [warning.startswith("cp3: a held control plane keeps") for warning in warnings] == [True] * warns


async def test_preview_names_the_secrets_that_change_without_their_values(logged):
    old = {"secrets": {"app/same": "a", "app/db": "old", "app/gone": "a"}}
    new = {"secrets": {"app/same": "a", "app/db": pulumi.Output.secret("new"), "app/key": "a"}}
    await _report_secrets(SimpleNamespace(old_inputs=old, new_inputs=new))
    assert logged == ["Secret app/db: changed", "Secret app/key: added"]


@pytest.fixture
def warned(monkeypatch):
    lines = []
    monkeypatch.setattr("pulumi.log.warn", lines.append)
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    return lines


def test_reports_run_in_a_preview_and_never_fail_an_update(warned):
    for binding in (manifest_hooks(), secret_hooks(is_new_cluster=False), bootstrap_hooks()):
        (hook,) = binding.before_update
        assert binding.before_create == [hook] and hook.opts.on_dry_run and hook.opts.ignore_errors
    assert secret_hooks(is_new_cluster=True).before_create == []


@pytest.mark.parametrize(
    ("old", "new", "drift", "warning"),
    [
        ({}, {}, {"ConfigMap a/b": UNLISTED}, "cp3: a held control plane keeps"),
        ({}, {}, {"ConfigMap a/b": "is missing"}, ""),
        ({"talos": "v1.12.4"}, {"manifests": {}}, {}, ""),
        ({"talos": None}, {"manifests": {}}, {}, ""),
        ({}, {"manifests": None, "settings": "other"}, {}, ""),
    ],
    ids=["unlisted", "other drift", "no inventory", "unknown Talos", "unknown manifests"],
)
async def test_held_control_plane_is_named_only_if_the_sync_may_delete(logged, warned, old, new, drift, warning):
    inputs = {"talos": TALOS, "manifests": {"a": CONFIG_MAP}}
    (hook,) = manifest_hooks(["cp3"]).before_update
    await hook(SimpleNamespace(old_inputs=inputs | old, new_inputs=inputs | new, old_outputs={"drift": drift}))
    assert_reports(warned, warning)


async def test_secret_is_reported_as_removed_unless_it_stays_or_is_handed_over(logged):
    config_map = '[{"kind": "ConfigMap", "metadata": {"name": "key"}}]'
    old = {"talos": TALOS, "manifests": {"a": "digest"}, "secrets": ["default/key", "default/other"]}
    new = {"talos": TALOS, "manifests": {}, "secrets": ["default/other"], "released": {"b": config_map}}
    await _report_manifests(SimpleNamespace(old_inputs=old, new_inputs=new, old_outputs=old))
    assert_reports(logged, "its objects other than the stack's Secrets", "Secret default/key: removed")


@pytest.mark.parametrize(
    ("old", "is_new", "warning"),
    [
        (None, False, "bootstrapOnly: a and b: this cluster is not new"),
        ({"names": ["a"]}, False, "bootstrapOnly: b: this cluster is not new"),
        ({"names": ["a", "b"]}, False, ""),
        (None, True, ""),
    ],
)
async def test_bootstrap_only_entry_warns_once_in_a_cluster_that_is_not_new(warned, old, is_new, warning):
    (hook,) = bootstrap_hooks().before_update
    await hook(SimpleNamespace(old_inputs=old, new_inputs={"names": ["a", "b"], "isNew": is_new}))
    assert_reports(warned, warning)
