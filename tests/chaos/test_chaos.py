"""Two hundred steps of chaos; `make chaos N=1000` does more."""

import re
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.chaos.campaign import campaign
from tests.chaos.cluster import Cluster
from tests.chaos.swift import SwiftCluster
from tests.e2e.support.rehearsal import CHECKOUT

pytestmark = pytest.mark.stack

SEEDS = (20261223, 20261201, 7)
"""Some to begin with, and every one that ever failed."""
STEPS = {"swift": 67, "engine": 3, "exhaustive": 300}
"""After how many the last round ends."""
MINUTES = 7
"""After how many no round begins, so that chaos in CI ends in about ten, also on a slow computer."""


def make_chaos(seed: int) -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-m", "tests.chaos", "--steps", str(STEPS["swift"]), "--seed", str(seed)]
    command += ["--minutes", str(MINUTES)]
    return subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)


@pytest.mark.timeout(2400)
def test_every_round_ends_with_nothing_left_to_do_and_no_invariant_broken(
    record_property: Callable[[str, object], None],
) -> None:
    """A cluster for each seed, side by side: most of a round is waiting for etcd."""
    with ThreadPoolExecutor(len(SEEDS)) as clusters:
        for ended in clusters.map(make_chaos, SEEDS):
            assert ended.returncode == 0, ended.stdout + ended.stderr
            record_property("steps", re.findall(r"==> (\d+) steps: ", ended.stdout)[0])


@pytest.mark.exhaustive
def test_so_does_every_round_with_the_engine(tmp_path: Path, record_property: Callable[[str, object], None]) -> None:
    with campaign(Cluster(tmp_path), SEEDS[0], print) as chaos:
        record_property("steps", chaos.run(STEPS["engine"]))


@pytest.mark.exhaustive
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("seed", SEEDS)
def test_so_do_hundreds(seed: int, tmp_path: Path) -> None:
    with campaign(SwiftCluster(tmp_path), seed, print) as chaos:
        chaos.run(STEPS["exhaustive"])
