"""Machines that are upgraded, configured and replaced at random, with faults and kills, in the test's own process.

`tests/chaos` does that to whole stacks, at a tenth of the pace.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

import pytest

from talos_stacks.clients.kubernetes import DrainError, KubernetesError
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.staged_config import configure, let_pods_come
from tests.lifecycle.node.test_staged_config import changed, runs
from tests.lifecycle.node_removal.test_run import End
from tests.lifecycle.talos_upgrade.test_run import PLANES, Way
from tests.lifecycle.test_killed import killed
from tests.simulator.machine.lab import Lab, at_rest, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.exhaustive]

SEEDS = (1, 3)
"""Every one that ever failed."""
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
"""Seconds that are waited for a machine: with a fault, and without."""


class Upgrade(Way):
    """Another release."""

    async def converge(self) -> None:
        self.release = replace(self.release, timeout=LONG)
        await self.go()
        assert self.machine.version == self.version
        assert await self.left_on_the_node() == []


class Staged(Upgrade):
    """By the older call."""

    def __init__(self, lab: Lab, name: str, **settings: object) -> None:
        super().__init__(lab, name, staged=True, **settings)


class Configuration(Way):
    """A configuration that only a boot takes into use."""

    async def go(self) -> None:
        text = changed(self, self.version)
        await configure(self.release, text, self.lab.credentials(), self.said.append)
        await let_pods_come(self.release, self.lab.credentials(), Patience(timeout=self.release.timeout))

    async def converge(self) -> None:
        """What a next run does, whose gate waits for the machine."""
        await until(partial(at_rest, self.machine), "it is back")
        self.release = replace(self.release, timeout=LONG)
        if runs(self, self.version):
            await let_pods_come(self.release, self.lab.credentials(), Patience())
        else:
            await self.go()
        assert runs(self, self.version) and await self.left_on_the_node() == []


class Replacement(End):
    """A machine that leaves, and joins again."""

    async def converge(self) -> None:
        self.membership = replace(self.membership, timeout=LONG)
        await self.go()
        assert not await self.has_a_node()
        await self.joins_again()


async def mended(lab: Lab, name: str) -> None:
    """Without its faults, and with another boot where it does not come to rest by itself."""
    lab.faults.clear(name)
    machine = lab.named(name)
    try:
        await until(partial(at_rest, machine), "it is well", within=4)
    except AssertionError:
        await machine.power_off()
        await machine.power_on()


async def one_round(lab: Lab, random: Random) -> str:
    """Let one machine go its way, whatever becomes of it; then take away the fault, and the same ends well."""
    name, kind = random.choice(MACHINES), random.choice([Upgrade, Upgrade, Staged, Replacement, Configuration])
    fault, arguments = random.choice(FAULTS) if random.random() < 0.6 else ("", {})
    sick, after = random.choice([name, name, *MACHINES]), random.randint(1, 9) if random.random() < 0.5 else 0
    way: Any = kind(lab, name, timeout=SHORT if fault else LONG)
    if fault:
        lab.faults.set(sick, fault, **arguments)
    try:
        ended = "killed" if await killed(way, after) else "ended well"
    except (DrainError, KubernetesError, NotReady, Refused, TalosError) as error:
        assert fault, way.said
        ended = str(error)
    said = f"{kind.__name__} of {name}; {fault or 'no fault'} {dict(arguments)} at {sick}; {ended}"
    if fault:
        await mended(lab, sick)
    await way.converge()
    await until(lambda: all(at_rest(lab.named(each)) for each in MACHINES), f"all are well after {said}")
    return said


@pytest.mark.parametrize("seed", SEEDS)
async def test_whatever_happens_on_the_way_the_same_again_ends_well(cluster: Lab, seed: int) -> None:
    random = Random(seed)
    for number in range(ROUNDS):
        said = await one_round(cluster, random)
        assert cluster.events("violation") == [], f"round {number}: {said}"
        print(f"{number}: {said}"[:240])  # noqa: T201 - what a failure is read by
