"""The older call for an upgrade, which Talos refuses where etcd has two members."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.lifecycle.errors import Refused
from tests.lifecycle.talos_upgrade.test_run import Way
from tests.simulator.machine.lab import Lab, etcd, running, until

PLANES = {"cp1": 11, "cp2": 12}


@pytest.fixture
async def two(tmp_path: Path) -> AsyncIterator[Lab]:
    async for lab in running(tmp_path, etcd()):
        for name, octet in PLANES.items():
            await lab.apply(await lab.in_maintenance(name, octet), lab.configuration(name, "controlplane", vip=True))
        await lab.bootstrap(lab.named("cp1"))
        yield lab


async def test_it_is_refused_with_the_setting_and_forced_where_the_stack_accepts_the_loss(two: Lab) -> None:
    await until(lambda: len(two.events("apiserver-up")) == len(two.events("kubelet-joined")) == 2, "a cluster")
    way = Way(two, "cp2", *PLANES, staged=True)
    with pytest.raises(Refused, match="acceptQuorumLoss"):
        await way.go()
    assert not way.happened("reboot")
    way.release = replace(way.release, accept_quorum_loss=True)
    await way.go()
    assert way.machine.version == way.version
    assert await way.left_on_the_node() == []
