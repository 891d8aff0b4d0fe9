"""Upgrade, reconfigure and replace random nodes under random faults and kills, within the test process.

`tests/chaos` does the same with whole stacks, ten times slower.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

import pytest

from talos_stacks.clients.kubernetes import DrainError, KubernetesError
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.config_change import stage_and_reboot, uncordon_node
from tests.lifecycle.node.support import changed, has_config
from tests.lifecycle.node_removal.support import Removal
from tests.lifecycle.talos_upgrade.kills import killed
from tests.lifecycle.talos_upgrade.support import PLANES, TalosUpgrade, configure
from tests.simulator.machine.lab import Lab, has_booted, until
from tests.simulator.machine.patches import install_field

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.search]

SEEDS = (1, 3)
"""Every seed that has ever failed."""
ROUNDS = 50
MACHINES = (*PLANES, "w1")
FAULTS: tuple[tuple[str, Mapping[str, float]], ...] = (
    ("drop", {"every": 3, "answer": 1}),
    ("drop", {"every": 2, "answer": 0}),
    ("drop", {"every": 4, "answer": 1}),
    ("delay", {"seconds": 200}),
    ("reboot-late", {"seconds": 1000}),
    ("never-back", {}),
    ("full-disk", {}),
    ("clock-skew", {}),
    ("image-missing", {}),
    ("installer-fails", {"exit": 3}),
    ("rolls-back", {}),
    ("hangs", {"stage": 1}),
    ("hangs", {"stage": 5}),
    ("hangs", {"stage": 8}),
    ("refuse", {}),
    ("etcd-slow", {"stalls": 0.6}),
    ("hangs", {"stage": 7}),
)
SHORT, LONG = 8.0, 40.0
"""Timeouts in seconds, with and without a fault."""


class Upgrade(TalosUpgrade):
    """A Talos upgrade."""

    async def converge(self) -> None:
        self.release = replace(self.release, timeout=LONG)
        await self.run()
        assert self.machine.version == self.version
        assert await self.leftovers() == []


class Staged(Upgrade):
    """A staged upgrade, which uses the legacy call."""

    def __init__(self, lab: Lab, name: str, **settings: object) -> None:
        super().__init__(lab, name, staged=True, **settings)


class Configuration(TalosUpgrade):
    """A config change that needs a reboot."""

    async def run(self) -> None:
        text = changed(self, self.version)
        await stage_and_reboot(self.release, text, self.lab.credentials(), self.messages.append)
        await uncordon_node(self.release, self.lab.credentials(), WaitOptions(timeout=self.release.timeout))

    async def converge(self) -> None:
        """Do what the next update does, whose health gate first waits for the node."""
        await until(partial(has_booted, self.machine), "the node to recover")
        self.release = replace(self.release, timeout=LONG)
        if has_config(self, self.version):
            await uncordon_node(self.release, self.lab.credentials(), WaitOptions())
        else:
            await self.run()
        assert has_config(self, self.version) and await self.leftovers() == []


class Replacement(Removal):
    """A node that is removed and then rejoins."""

    async def converge(self) -> None:
        self.membership = replace(self.membership, timeout=LONG)
        await self.run()
        assert not await self.has_node()
        await self.rejoin()


async def recover(lab: Lab, name: str) -> None:
    """Clear a node's faults, and power-cycle it if it does not recover by itself."""
    lab.faults.clear(name)
    machine = lab.named(name)
    try:
        await until(partial(has_booted, machine), "the node to recover", within=4)
    except AssertionError:
        await machine.power_off()
        await machine.power_on()


async def one_round(lab: Lab, random: Random) -> str:
    """Run one random operation, whatever its outcome. Then clear the fault, and require that a retry succeeds."""
    name, kind = random.choice(MACHINES), random.choice([Upgrade, Upgrade, Staged, Replacement, Configuration])
    fault, arguments = random.choice(FAULTS) if random.random() < 0.6 else ("", {})
    faulty, after = random.choice([name, name, *MACHINES]), random.randint(1, 9) if random.random() < 0.5 else 0
    if kind is Staged:
        await configure(lab, name, *install_field())
    operation: Any = kind(lab, name, timeout=SHORT if fault else LONG)
    if fault:
        lab.faults.set(faulty, fault, **arguments)
    try:
        outcome = "killed" if await killed(operation, after) else "succeeded"
    except (DrainError, KubernetesError, NotReady, OperationError, TalosError) as error:
        assert fault, operation.messages
        outcome = str(error)
    summary = f"{kind.__name__} of {name}; {fault or 'no fault'} {dict(arguments)} at {faulty}; {outcome}"
    if fault:
        await recover(lab, faulty)
    await operation.converge()
    await until(lambda: all(has_booted(lab.named(node)) for node in MACHINES), f"all nodes to recover after {summary}")
    return summary


@pytest.mark.parametrize("seed", SEEDS)
async def test_retry_succeeds_after_any_fault_or_kill(cluster: Lab, seed: int) -> None:
    random = Random(seed)
    for number in range(ROUNDS):
        summary = await one_round(cluster, random)
        assert cluster.events("violation") == [], f"round {number}: {summary}"
        print(f"{number}: {summary}"[:240])  # noqa: T201 - shown if the test fails
