"""The allowed Talos upgrade paths, which must be a subset of those that Talos's installer accepts."""

import pytest

from talos_stacks.machinery.releases.compatibility import SUPPORT, upgrade_path_error

SKIP = "cannot skip a minor version: the node runs {}. Upgrade to the latest {} release first"


@pytest.mark.parametrize(
    ("running", "target", "error"),
    [
        ("v1.13.9", "v1.13.10", ""),
        ("v1.13.9", "v1.13.0", ""),
        ("v1.13.9", "v1.14.1", ""),
        ("v1.14.1", "v1.13.9", ""),
        ("v1.12.4", "v1.14.1", SKIP.format("v1.12.4", "v1.13")),
        ("v1.14.1", "v1.12.9", "cannot downgrade by more than one minor version: the node runs v1.14.1"),
        ("v1.13.9", "v2.0.0", SKIP.format("v1.13.9", "v1.14")),
        ("v1.13.9-rc.1", "v1.14.1", ""),
        ("", "v1.14.1", ""),
    ],
)
def test_node_changes_one_minor_version_at_a_time(running: str, target: str, error: str) -> None:
    assert upgrade_path_error(running, target) == error


@pytest.mark.parametrize("target", SUPPORT, ids=str)
def test_every_allowed_path_is_accepted_by_the_installer(target: object) -> None:
    support = SUPPORT[target]  # type: ignore[index]
    for host in SUPPORT:
        if not upgrade_path_error(f"{host}.0", f"{target}.0"):
            assert support.upgrade_from <= host
            assert host.minor < target.minor + 2  # type: ignore[attr-defined]
