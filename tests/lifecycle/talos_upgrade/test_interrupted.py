"""Kill an upgrade right after each mutating call, and check that the next update resumes it."""

import pytest

from tests.lifecycle.talos_upgrade.kills import killed
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import Lab

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


@pytest.mark.parametrize(
    ("name", "staged", "first", "least"),
    [("w1", False, 1, 7), ("cp2", False, 5, 8), ("w1", True, 1, 4)],
    ids=["worker", "later steps on a control plane", "staged"],
)
async def test_upgrade_killed_after_any_call_resumes_with_one_installation(
    cluster: Lab, keep_install_field, name: str, staged: bool, first: int, least: int
) -> None:
    if staged:
        await keep_install_field(name)
    after = first
    while True:
        upgrade = TalosUpgrade(cluster, name, staged=staged)
        if not await killed(upgrade, after):
            break
        await upgrade.run()
        assert upgrade.machine.version == upgrade.version, after
        assert upgrade.count("installed") == 1, after
        assert await upgrade.leftovers() == [], after
        after += 1
    assert after > least
    assert cluster.events("violation") == []
