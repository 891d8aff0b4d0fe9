"""The join order of a kubeadm migration, and the effect of pausing it with upTo."""

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.topology import load
from tests.topology.stacks import valid


def names(nodes: object) -> list[str]:
    return [node.name for node in nodes]  # type: ignore[attr-defined]


def test_last_kubeadm_control_plane_is_replaced_after_workers() -> None:
    topology = load(valid("kubeadm"))
    assert topology.migration
    assert names(topology.migration.order) == ["cp-1", "cp-2", "worker-1", "cp-3"]
    assert names(topology.nodes) == ["cp-1", "cp-2", "cp-3", "worker-1"]
    assert topology.migration.left == ()


@pytest.mark.parametrize(
    ("up_to", "nodes", "left"),
    [
        ("cp-1", ["cp-1"], ["master-2", "master-3", "node-1.example.net"]),
        ("worker-1", ["cp-1", "cp-2", "worker-1"], ["master-3"]),
        ("cp-3", ["cp-1", "cp-2", "cp-3", "worker-1"], []),
    ],
)
def test_nodes_after_up_to_are_excluded(up_to: str, nodes: list[str], left: list[str]) -> None:
    topology = load(valid("kubeadm", lambda raw: raw["kubeadm"].update(upTo=up_to)))
    assert names(topology.nodes) == nodes
    assert topology.migration and names(topology.migration.left) == left
    assert not topology.allow_scheduling_on_control_planes, "workers that join later still count as workers"


def test_nodes_without_replaces_join_in_file_order() -> None:
    def one_master(raw: dict[str, list[dict[str, str]]]) -> None:
        raw["kubeadm"]["nodes"] = [raw["kubeadm"]["nodes"][0]]  # type: ignore[call-overload]
        for node in raw["nodes"][1:]:
            del node["replaces"]

    topology = load(valid("kubeadm", one_master))
    assert topology.migration
    assert names(topology.migration.order) == ["cp-2", "cp-3", "worker-1", "cp-1"], "the only master is replaced last"


def test_missing_endpoint_is_reported_once_if_there_is_no_default() -> None:
    raw = valid("kubeadm")
    del raw["endpoint"]
    raw["network"].pop("vip", None)
    with pytest.raises(FindingsError) as raised:
        load(raw)
    assert [finding.location.path[-1:] for finding in raised.value.findings].count(("endpoint",)) == 1
    assert "kubeconfigs of the kubeadm cluster" not in str(raised.value)
