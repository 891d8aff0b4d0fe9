"""The checks of a kubeadm migration that run in a preview, without access to the cluster."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import PlanError, make_plan
from tests.machineconfig.stacks import PATCHES
from tests.topology.stacks import valid


def refused(**changes: Any) -> tuple[str, ...]:
    """Return the errors of a migration stack with some sections replaced. None removes a section."""
    stack = valid("kubeadm-to-talos-1.14") | changes
    try:
        make_plan({key: value for key, value in stack.items() if value is not None}, patches=PATCHES)
    except PlanError as error:
        return error.lines
    return ()


def running(kubernetes: str, talos: str = "v1.14.1") -> dict[str, str]:
    return {"talos": talos, "kubernetes": kubernetes, "contract": "v1.13"}


def test_etcd_that_skips_a_minor_version_is_rejected() -> None:
    assert refused(versions=running("v1.33.5")) == (
        "versions.talos: v1.14.1 has etcd v3.7, which skips a minor version after the running etcd v3.5 (kubeadm's"
        " default for Kubernetes v1.33.5); use Talos v1.13 for the migration, or waive this check if another etcd"
        " version runs [kubeadm-etcd]",
    )
    assert refused(versions=running("v1.34.1")) == ()


def test_patch_may_override_the_etcd_image(tmp_path: Path) -> None:
    patches = shutil.copytree(PATCHES, tmp_path / "patches")
    (patches / "controlplane/70-etcd.yaml").write_text(
        "cluster: {etcd: {image: gcr.io/etcd-development/etcd:v3.6.5}}\n"
    )
    stack = valid("kubeadm-to-talos-1.14") | {"versions": running("v1.33.5")}
    assert make_plan(stack, patches=patches)


def test_migration_without_a_backup_is_rejected() -> None:
    assert refused(backup=False) == (
        "backup: is false, and without an etcd snapshot a failed migration cannot be recovered; remove it, or waive"
        " this check if you take your own snapshots [kubeadm-snapshot]",
    )


@pytest.mark.parametrize(
    ("check", "changes"),
    [
        ("kubeadm-etcd", {"versions": running("v1.33.5")}),
        ("kubeadm-snapshot", {"backup": None}),
        ("kubeadm-snapshot", {"backup": False}),
    ],
)
def test_migration_checks_can_be_waived(check: str, changes: dict[str, Any]) -> None:
    assert refused(**changes, waivers=[{"check": check, "reason": "seen to by hand"}]) == ()
