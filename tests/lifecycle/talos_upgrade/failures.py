"""Block a drain, and check the upgrade after it."""

from talos_stacks.clients.kubernetes import DrainError
from tests.lifecycle.talos_upgrade.support import TalosUpgrade


async def assert_succeeds(upgrade: TalosUpgrade, times: int = 1) -> None:
    """Run the upgrade, and check that it completes and leaves nothing on the Node."""
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version
    assert upgrade.count("installed") == times
    assert await upgrade.leftovers() == []
    assert upgrade.lab.events("violation") == []


async def blocked_drain(*_: object, **__: object) -> None:
    raise DrainError("w1", 5, {"default/web-1": "Cannot evict pod as it would violate the pod's disruption budget."})
