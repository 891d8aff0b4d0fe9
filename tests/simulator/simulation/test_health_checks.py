"""A rehearsal runs only the health checks that its lab can simulate, and names the others."""

from typing import Any

import pytest

from talos_stacks.simulator.lab.overrides import describe_unsimulated, fit_checks

CHECKS = [
    "rook-ceph",
    {"preset": "cloudnative-pg", "namespace": "shop"},
    {"apiVersion": "apps/v1", "kind": "StatefulSet", "expr": "true"},
]


@pytest.mark.parametrize(
    ("settings", "kept", "warnings"),
    [
        ({}, ["cloudnative-pg", "rook-ceph"], ["[1] is rehearsed without its selectors", "your StatefulSet objects"]),
        ({"storage": "rook-ceph"}, ["rook-ceph"], ["LAB_STORAGE does not simulate cloudnative-pg", "[2] is not"]),
        ({"kubernetes": "/bin"}, [], ["API server does not simulate rook-ceph", "[1] is not", "[2] is not"]),
        ({"fits_checks": False}, CHECKS, []),
    ],
)
def test_checks_without_objects_are_left_out_and_reported(
    settings: dict[str, Any], kept: list[Any], warnings: list[str]
) -> None:
    cluster, settings = {"rollout": {"healthChecks": list(CHECKS)}}, {"fits_checks": True, **settings}
    for part, warning in zip(warnings, describe_unsimulated(cluster, settings), strict=True):
        assert part in warning
    fit_checks(cluster, settings)
    assert cluster["rollout"]["healthChecks"] == kept
