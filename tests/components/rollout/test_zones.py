"""Whatever takes workers down does so zone by zone, in batches of the configured size."""

import asyncio
from functools import partial
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.rollout.machine_change import PowerBehavior

from talos_stacks.lifecycle.rollout.reboot import RollingReboot
from tests.components.rollout.paths import Update, is_running
from tests.components.rollout.site import CONTROL_PLANES, NEEDS_REBOOT
from tests.memory_cluster.calls import ALWAYS
from tests.versions import NEXT_TALOS_PATCH

pytestmark = pytest.mark.slow

WORKERS = ("b1", "a1", "b2", "a2", "b3")
"""The first letter is the zone. Zone b goes first, because it has the first worker, which soaks alone."""


async def apply_configs(site):
    await asyncio.gather(*map(Update(site).apply_config, WORKERS))


async def upgrade(site):
    await asyncio.gather(*map(Update(site, version=NEXT_TALOS_PATCH).upgrade, WORKERS))


async def resize(site):
    update = Update(site, power=PowerBehavior(lambda _: True, True, partial(is_running, site)))

    async def start(name):
        site.memory[name].boot(at_once=False)

    await asyncio.gather(*(update.step(name, update.rollout.machine_gates, partial(start, name)) for name in WORKERS))


async def reboot(site):
    topology, memory = site.render()[0], site.memory
    await RollingReboot(topology, WORKERS, memory.credentials, memory.wait_options()).run(WORKERS, AsyncMock())


@pytest.mark.parametrize("change", [apply_configs, upgrade, resize, reboot])
async def test_workers_are_drained_in_the_batches_of_their_zones(site, change):
    site.cluster |= {"zones": {zone: {} for zone in "abc"}, "rollout": {"workersAtOnce": "40%", "soak": 1}}
    site.node_keys = {name: {"zone": name[0]} for name in WORKERS}
    site.node_keys |= {name: {"zone": zone} for name, zone in zip(CONTROL_PLANES, "abc", strict=True)}
    memory = site.deploy(CONTROL_PLANES | {name: octet for octet, name in enumerate(WORKERS, 21)})
    site.worker_patches = [NEEDS_REBOOT] if change is apply_configs else []
    together = []
    memory.after("cordon", lambda: together.append(set(memory.kubernetes.cordoned)), times=ALWAYS)
    await change(site)
    assert together[::2] == [{"b1"}, {"b2", "b3"}, {"a1", "a2"}] and len(together) == len(WORKERS)
