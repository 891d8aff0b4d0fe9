"""The legacy Upgrade call, which Talos rejects if etcd has two members."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.core.errors import OperationError
from tests.lifecycle.talos_upgrade.support import TalosUpgrade, configure
from tests.simulator.machine.lab import Lab, etcd, running, until
from tests.simulator.machine.patches import install_field

pytestmark = pytest.mark.slow

PLANES = {"cp1": 11, "cp2": 12}


@pytest.fixture
async def two(tmp_path: Path) -> AsyncIterator[Lab]:
    async for lab in running(tmp_path, etcd()):
        for name, octet in PLANES.items():
            await lab.in_maintenance(name, octet)
            await configure(lab, name, *install_field())
        await lab.bootstrap(lab.named("cp1"))
        yield lab


async def test_upgrade_is_forced_only_with_accept_quorum_loss(two: Lab) -> None:
    await until(lambda: len(two.events("apiserver-up")) == len(two.events("kubelet-joined")) == 2, "a cluster")
    upgrade = TalosUpgrade(two, "cp2", *PLANES, staged=True)
    with pytest.raises(OperationError, match="acceptQuorumLoss"):
        await upgrade.run()
    assert not upgrade.count("reboot")
    upgrade.release = replace(upgrade.release, accept_quorum_loss=True)
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version
    assert await upgrade.leftovers() == []
