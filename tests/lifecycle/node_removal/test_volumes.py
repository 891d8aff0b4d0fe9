"""Resetting a node outside a cluster: with separate partitions under /var, or before its installation."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import DESTROY
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from tests.simulator.machine.lab import Lab, running, until
from tests.simulator.machine.patches import install_on
from tests.versions import TALOS

pytestmark = pytest.mark.slow

PARTITION = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: {}\nprovisioning: {{minSize: 1GB, maxSize: 2GB}}\n"


@pytest_asyncio.fixture
async def lab(tmp_path: Path) -> AsyncIterator[Lab]:
    async for lab in running(tmp_path):
        yield lab


@pytest.mark.parametrize(
    ("version", "partitions", "labels", "wiped"),
    [
        (TALOS, ["ETCD", "LOG"], ("STATE", "EPHEMERAL"), ["EPHEMERAL", "ETCD", "LOG", "STATE"]),
        (TALOS, ["ETCD"], ("STATE",), ["STATE"]),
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
    node = NodeRef("cp1", machine.hardware.address)
    membership = Membership(node, True, (node,), 60.0, 0.0, False, labels=labels, reboot=True)
    await remove_node(membership, lab.credentials(), lambda _: None)
    assert [reset["labels"] for reset in lab.events("reset")] == [wiped]
    assert data.exists() is ("EPHEMERAL" not in labels)


async def test_node_that_is_not_installed_is_rebooted(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(DESTROY, "1")
    machine = await lab.in_maintenance("cp1", 11, disks=[{"serial": "S1"}])
    await lab.apply(machine, lab.configuration("cp1", "controlplane", install_on("disk.serial == 'S9'")))
    await until(lambda: lab.is_reachable(machine), "the Talos API")
    node = NodeRef("cp1", machine.hardware.address)
    membership = Membership(node, True, (node,), 60.0, 0.0, False, labels=("STATE", "EPHEMERAL"), reboot=True)
    await remove_node(membership, lab.credentials(), lambda _: None)
    assert len(lab.events("maintenance")) == 2 and not lab.events("reset")


async def test_removal_names_the_control_plane_whose_etcd_is_unknown(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("talos_stacks.lifecycle.node_removal.run.NODE_PROBE", WaitOptions(timeout=0.1))
    worker, control_plane = NodeRef("w1", f"{lab.network}.21"), NodeRef("cp1", f"{lab.network}.11")
    membership = Membership(worker, False, (control_plane,), 0.1, 0.0, False, labels=(), reboot=True)
    with pytest.raises(OperationError, match=r"has been bootstrapped: cp1 .* run `up --refresh` again"):
        await remove_node(membership, lab.credentials(), lambda _: None)


async def test_silent_machine_may_have_another_address_after_its_reset(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(DESTROY, "1")
    machine, messages = await lab.in_maintenance("cp1", 11, platform="nocloud"), list[str]()
    await lab.apply(machine, lab.configuration("cp1"))
    await until(lambda: lab.is_reachable(machine), "the Talos API")
    lab.faults.set("cp1", "never-back")
    node = NodeRef("cp1", machine.hardware.address)
    membership = Membership(node, True, (node,), 6.0, 0.0, False, labels=("STATE",), reboot=True)
    await remove_node(membership, lab.credentials(), messages.append)
    assert "may be waiting at a DHCP address" in messages[-1]
