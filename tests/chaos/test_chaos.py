"""A sample of chaos, and longer campaigns. `make chaos N=1000` runs more."""

import re
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from talos_stacks.simulator.settings import STORAGE_SYSTEMS
from tests.chaos.campaign import campaign
from tests.chaos.cluster import Cluster
from tests.e2e.support.rehearsal import CHECKOUT

pytestmark = pytest.mark.stack

SEEDS = (20261223, 20261201, 7, 20261230)
"""Add every seed that has ever failed."""
TIME_LIMIT = 12
"""Minutes after which no round starts, so that a campaign also ends on a slow host."""
RecordProperty = Callable[[str, object], None]


def run_campaign(seed: int, steps: int, *arguments: str) -> int:
    """Run what `make chaos` runs, and return the number of steps."""
    options = ["--steps", str(steps), "--seed", str(seed), "--minutes", str(TIME_LIMIT)]
    command = [sys.executable, "-m", "tests.chaos", *options, *arguments]
    result = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return int(re.findall(r"==> (\d+) steps: ", result.stdout)[0])


def test_short_campaign_converges_after_every_round(record_property: RecordProperty) -> None:
    record_property("steps", run_campaign(SEEDS[0], 10, "--storage", "longhorn"))


@pytest.mark.search
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("options", [(), ("--old",)], ids=["default", "v1.12"])
def test_campaign_of_every_seed_converges_after_every_round(
    options: tuple[str, ...], record_property: RecordProperty
) -> None:
    """The clusters run in parallel, because a round mostly waits for etcd."""
    with ThreadPoolExecutor(len(SEEDS)) as executor:
        record_property("steps", sum(executor.map(lambda seed: run_campaign(seed, 70, *options), SEEDS)))


@pytest.mark.search
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("storage", STORAGE_SYSTEMS)
def test_no_volume_loses_its_last_replica(storage: str) -> None:
    assert run_campaign(SEEDS[0], 30, "--storage", storage) > 0


@pytest.mark.search
def test_campaign_with_pulumi_converges_after_every_round(tmp_path: Path, record_property: RecordProperty) -> None:
    with campaign(Cluster(tmp_path), SEEDS[0], print) as chaos:
        record_property("steps", chaos.run(3))


@pytest.mark.search
@pytest.mark.timeout(2400)
def test_campaign_on_proxmox_leaves_each_vm_on_its_host() -> None:
    assert run_campaign(SEEDS[0], 12, "--vms") > 0
