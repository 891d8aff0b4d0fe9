"""Resetting a node whose system volumes under /var are separate partitions."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.node_removal.run import DESTROY, remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from tests.simulator.machine.lab import Lab, running, until

PARTITION = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: {}\nprovisioning: {{minSize: 1GB, maxSize: 2GB}}\n"


@pytest_asyncio.fixture
async def lab(tmp_path: Path) -> AsyncIterator[Lab]:
    async for lab in running(tmp_path):
        yield lab


@pytest.mark.parametrize(
    ("version", "partitions", "labels", "wiped"),
    [
        ("v1.14.1", ["ETCD", "LOG"], ("STATE", "EPHEMERAL"), ["EPHEMERAL", "ETCD", "LOG", "STATE"]),
        ("v1.14.1", ["ETCD"], ("STATE",), ["STATE"]),
        ("v1.13.9", [], ("STATE", "EPHEMERAL"), ["EPHEMERAL", "STATE"]),
    ],
)
async def test_volumes_under_var_are_wiped_with_ephemeral(
    lab: Lab,
    monkeypatch: pytest.MonkeyPatch,
    version: str,
    partitions: list[str],
    labels: tuple[str, ...],
    wiped: list[str],
) -> None:
    monkeypatch.setenv(DESTROY, "1")
    machine = await lab.in_maintenance("cp1", 11, platform="nocloud", talos_version=version)
    await lab.apply(machine, "---\n".join([lab.configuration("cp1"), *map(PARTITION.format, partitions)]))
    await until(lambda: lab.is_reachable(machine), "the Talos API")
    data = machine.directory / "etcd"
    data.mkdir(exist_ok=True)
    node = Machine("cp1", machine.hardware.address)
    membership = Membership(node, True, (node,), 60.0, 0.0, False, labels=labels, reboot=True)
    await remove_node(membership, lab.credentials(), lambda _: None)
    assert [reset["labels"] for reset in lab.events("reset")] == [wiped]
    assert data.exists() is ("EPHEMERAL" not in labels)
