"""What a preview refuses of a stack that takes over a kubeadm cluster, which nobody has asked yet."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import PlanError, make_plan
from tests.machineconfig.stacks import PATCHES
from tests.topology.stacks import valid


def refused(**changes: Any) -> tuple[str, ...]:
    """The faults of a stack that takes over a cluster, with other parts; None takes one out."""
    stack = valid("kubeadm-to-talos-1.14") | changes
    try:
        make_plan({key: value for key, value in stack.items() if value is not None}, patches=PATCHES)
    except PlanError as error:
        return error.lines
    return ()


def running(kubernetes: str, talos: str = "v1.14.1") -> dict[str, str]:
    return {"talos": talos, "kubernetes": kubernetes, "contract": "v1.13"}


def test_an_etcd_that_skips_a_minor_version_is_refused() -> None:
    assert refused(versions=running("v1.33.5")) == (
        "versions.talos: v1.14.1 has etcd v3.7, which skips a minor version after the v3.5 that runs: kubeadm's with"
        " Kubernetes v1.33.5; take Talos v1.13 for the move, or waive this where another etcd runs [kubeadm-etcd]",
    )
    assert refused(versions=running("v1.34.1")) == ()


def test_a_patch_may_name_another_etcd_for_the_control_planes(tmp_path: Path) -> None:
    patches = shutil.copytree(PATCHES, tmp_path / "patches")
    (patches / "controlplane/70-etcd.yaml").write_text(
        "cluster: {etcd: {image: gcr.io/etcd-development/etcd:v3.6.5}}\n"
    )
    stack = valid("kubeadm-to-talos-1.14") | {"versions": running("v1.33.5")}
    assert make_plan(stack, patches=patches)


def test_a_move_without_a_place_for_a_snapshot_is_refused() -> None:
    assert refused(backup=None) == (
        "backup: is missing, and without a snapshot of etcd nothing brings the cluster back; write it as `talos-stacks"
        " etcd key` says, or waive this where you keep your own [kubeadm-snapshot]",
    )


@pytest.mark.parametrize(
    ("check", "changes"),
    [("kubeadm-etcd", {"versions": running("v1.33.5")}), ("kubeadm-snapshot", {"backup": None})],
)
def test_both_can_be_waived_with_a_reason(check: str, changes: dict[str, Any]) -> None:
    assert refused(**changes, waivers=[{"check": check, "reason": "seen to by hand"}]) == ()
