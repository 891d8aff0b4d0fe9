"""With `versions.allowUntested`, a stack can run the next minor version of Talos and Kubernetes."""

import pytest
from pyrage.x25519 import Identity
from talos_stacks.components.changes.operations import UNTESTED_UPGRADE, irreversible_steps
from talos_stacks.components.changes.talos_version import check_untested_backup, check_untested_rollback

from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.machinery.releases.compatibility import NEWEST_KUBERNETES, NEWEST_TALOS, NEXT_KUBERNETES, NEXT_TALOS
from tests.components.changes.small_stacks import HOLD, Small, assert_reports
from tests.components.changes.support import change_of, combined, errors, lab_plan, versions, warnings
from tests.documents import document
from tests.machineconfig.queries import findings_of

KNOWN = {"talos": f"{NEWEST_TALOS}.7", "kubernetes": f"{NEWEST_KUBERNETES}.0", "contract": str(NEWEST_TALOS)}
TALOS = KNOWN | {"talos": f"{NEXT_TALOS}.0", "allowUntested": True}
BOTH = TALOS | {"kubernetes": f"{NEXT_KUBERNETES}.0"}


def change(old, *edits):
    return change_of(combined(*edits), deployed=lab_plan(versions(**old)))


def backup(cluster):
    cluster["backup"] = {"to": "backups", "recipients": [str(Identity.generate().to_public())]}


def one_worker(cluster):
    cluster["versions"] = KNOWN | {"allowUntested": True}
    cluster["images"]["next"] = cluster["images"]["default"] | {"talos": TALOS["talos"]}
    cluster["nodes"][-1]["image"] = "next"


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (TALOS | {"allowUntested": False}, "set versions.allowUntested: true"),
        (KNOWN | {"kubernetes": BOTH["kubernetes"]}, f"Talos {NEXT_TALOS} first, with versions.allowUntested: true"),
        (BOTH | {"talos": KNOWN["talos"]}, f"is not supported by Talos {KNOWN['talos']}"),
        (TALOS | {"talos": f"v1.{NEXT_TALOS.minor + 1}.0"}, "is not a supported Talos version"),
        (TALOS | {"kubernetes": f"v1.{NEXT_KUBERNETES.minor + 1}.0"}, f"is not supported by Talos {TALOS['talos']}"),
        (TALOS | {"kubernetes": "v1.32.9"}, "use a version from v1.34 to v1.39"),
        (TALOS | {"contract": str(NEXT_TALOS)}, f"is unknown to talos-stacks; use {NEWEST_TALOS}"),
    ],
)
def test_setting_permits_only_the_next_version_on_a_known_contract(tmp_path, values, expected):
    (error,) = findings_of(tmp_path, "", versions=values)
    assert error.startswith("error: ") and expected in error


@pytest.mark.parametrize(
    ("patch", "changes", "expected"),
    [
        ("", {}, f"versions.talos: {BOTH['talos']} is untested"),
        ("", {"versions": BOTH | {"contract": "v1.13"}}, f"{BOTH['kubernetes']} is untested"),
        ("", {"versions": KNOWN | {"allowUntested": True}}, "has no effect"),
        ("", {"images": {"default": {"extensions": ["siderolabs/brand-new"]}}}, "is not a known system extension"),
        (document("KubeAPIServerConfig", extraArgs={"brand-new": "a"}), {}, "may not start"),
        (document("EtcdMemberConfig", extraArgs={"unheard": "a"}), {}, f"etcd of Talos {BOTH['talos']} may not start"),
        (document("EtcdMemberConfig", extraArgs={"cipher-suites": "a"}), {}, f"behaves like {NEWEST_TALOS}"),
        (document("EtcdMemberConfig", image="example.net/etcd:v3.5.26"), {}, f"behaves like {NEWEST_TALOS}"),
    ],
)
def test_check_without_data_only_warns(tmp_path, patch, changes, expected):
    findings = findings_of(tmp_path, patch, **{"versions": BOTH, **changes})
    assert all(line.startswith("warning: ") for line in findings) and expected in "\n".join(findings), findings


@pytest.mark.parametrize("patch", ["machine: {brandNew: a}", "{apiVersion: v1alpha1, kind: BrandNewConfig}"])
def test_unknown_field_names_the_newest_known_schema(tmp_path, patch):
    (error,) = findings_of(tmp_path, patch, versions=TALOS)
    assert f"what Talos {NEXT_TALOS} adds needs a newer talos-stacks" in error


@pytest.mark.parametrize(("old", "edit"), [(KNOWN, versions(**TALOS)), (KNOWN, one_worker), (TALOS, versions(**BOTH))])
def test_snapshot_comes_first(old, edit):
    (error,) = errors(change(old, edit, lambda cluster: cluster.update(backup=False)))
    assert "needs an etcd snapshot first; remove `backup: false`" in error
    with_backup = change(old, edit)
    assert errors(with_backup) == [] and UNTESTED_UPGRADE in irreversible_steps(with_backup, ())


def test_next_talos_must_support_the_running_kubernetes():
    (error,) = errors(change(KNOWN | {"kubernetes": "v1.33.9"}, versions(**TALOS | {"kubernetes": "v1.34.4"}), backup))
    assert f"{TALOS['talos']} does not support Kubernetes v1.33.9" in error


def test_cluster_on_the_untested_version_can_change_without_a_backup():
    assert errors(change(BOTH, versions(**BOTH | {"talos": f"{NEXT_TALOS}.1"}))) == []


def test_rollback_warns_about_etcd():
    rollback = change(TALOS, versions(**KNOWN))
    assert errors(rollback) == [] and "may not start etcd" in warnings(rollback)[0]


@pytest.mark.parametrize(("values", "soak", "expected"), [(TALOS, 0, 300), (TALOS, 20, 20), (KNOWN, 0, 0)])
def test_first_node_is_a_canary(values, soak, expected):
    plan = lab_plan(lambda cluster: cluster.update(versions=values, rollout={"soak": soak, "workersAtOnce": 2}))
    first, *_ = RolloutOrder.of(plan.topology).batches([node.name for node in plan.topology.workers])
    assert (first.soak, len(first.nodes)) == (expected, 1 if expected else 2)


@pytest.mark.parametrize(
    ("old", "new", "node"),
    [(BOTH, BOTH | {"kubernetes": f"{NEXT_KUBERNETES}.1"}, {}), (BOTH, BOTH, {}), (KNOWN, BOTH, HOLD)],
    ids=["patch release", "unchanged", "held"],
)
def test_update_that_brings_no_untested_minor_version_needs_no_snapshot(between, old, new, node):
    stack = Small("cp1", {"versions": new, "backup": False}, cp1=node)
    assert_reports(check_untested_backup(between(Small("cp1", {"versions": old}), stack)))


def test_patch_release_of_the_untested_talos_is_no_rollback(between):
    old, new = (Small("cp1", {"versions": BOTH | {"talos": f"{NEXT_TALOS}.{patch}"}}) for patch in (0, 1))
    assert_reports(check_untested_rollback(between(old, new)))
