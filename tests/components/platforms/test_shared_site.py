"""On every platform, two stacks share a host or project."""

from typing import Any

import pytest

from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow


def neighbor(kind: str) -> Any:
    """Return a cluster that differs from the small one only in its names and addresses."""
    cluster = small_cluster(kind) | {"name": "other"}
    for node, address in zip(cluster["nodes"], ("10.30.0.112", "10.30.0.122"), strict=True):
        node |= {"name": node["name"].replace("small", "other"), "address": address}
    if kind == "scaleway":
        cluster["platform"]["gateway"] = {"address": "203.0.113.11", "ip": "9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4514"}
    return cluster


@pytest.mark.parametrize("kind", KINDS)
def test_stack_outlives_its_neighbor_with_the_same_image(kind: str, tmp_path) -> None:
    small, other = small_cluster(kind), neighbor(kind)
    site = Site(kind, tmp_path, small, other)
    first, second = Deployment(site), Deployment(site, "other")
    first.up(small)
    second.up(other)
    first.destroy()
    second.refresh()
    other["nodes"].append(other["nodes"][1] | {"name": "other-added", "address": "10.30.0.123"})
    assert {(step.operation, step.name.partition("other-added")[1]) for step in second.up(other)} == {
        ("create", "other-added")
    }
