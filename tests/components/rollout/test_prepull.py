"""The pull of installer images on all nodes, before the first one is upgraded."""

from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace

import pytest
import pytest_asyncio
from talos_stacks.components.rollout import upgrade_preflight
from talos_stacks.components.rollout.upgrade_preflight import InstallerPullError, pull_installers

from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.lifecycle.health.polling import WaitOptions
from tests.lifecycle.talos_upgrade.pulls import TIMEOUT, retry_pulls_silently, with_and_without_retries
from tests.simulator.machine.lab import Lab, running
from tests.simulator.machine.patches import SCHEMATIC
from tests.simulator.machine.support import NEXT, start_machine_with_version
from tests.versions import NEXT_TALOS_PATCH, TALOS

pytestmark = pytest.mark.slow


@pytest_asyncio.fixture
async def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Lab]:
    """A lab with the node `a`, which is upgraded to the next patch release."""
    monkeypatch.setattr(upgrade_preflight, "NodeFacts", lambda *_: SimpleNamespace(installer=NEXT))
    async for lab in running(tmp_path):
        await start_machine_with_version(lab, TALOS)
        yield lab


async def pull(lab: Lab) -> dict[str, bool]:
    node = SimpleNamespace(name="a", hold=False, is_vm=True, address=lab.named("a").hardware.address)
    topology = SimpleNamespace(nodes=[node], installs=lambda _: True, talos_of=lambda _: NEXT_TALOS_PATCH)
    topology.image_of, topology.waivers = lambda _: SimpleNamespace(tag=None), ()
    return dict(await pull_installers(topology, {"a": SCHEMATIC}, lab.credentials(), WaitOptions(timeout=60)))


@with_and_without_retries
async def test_node_that_cannot_reach_the_registry_stops_the_upgrade(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, retries: bool
) -> None:
    lab.faults.set("a", "registry-unreachable")
    if retries:
        retry_pulls_silently(monkeypatch)
    with pytest.raises(InstallerPullError, match=rf"a \(.*\): cannot pull {NEXT}: .*{TIMEOUT}"):
        await pull(lab)


async def test_node_lost_during_the_pull_is_left_to_its_gate(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    async def lose_power(*_: object, **__: object) -> None:
        await lab.named("a").power_off()
        raise TalosError("a", Code.DEADLINE_EXCEEDED, "no answer")

    monkeypatch.setattr(Client, "pull", lose_power)
    assert await pull(lab) == {"a": False}
