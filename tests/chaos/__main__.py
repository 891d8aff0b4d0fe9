"""Run a chaos campaign: ``python -m tests.chaos --steps 1000 [--seed 7] [--old] [--engine | --vms]``."""

import argparse
import os
import secrets
import sys
import tempfile
from functools import partial
from pathlib import Path

from talos_stacks.simulator.settings import STORAGE_SYSTEMS
from tests.chaos.campaign import Campaign, campaign
from tests.chaos.cluster import Cluster
from tests.chaos.forked import ForkedCluster
from tests.chaos.vms import VmCampaign, VmCluster
from tests.e2e.support.rehearsal import LAB_IMPORTS
from tests.versions import CONTRACT_1_12, DEFAULT


def main() -> None:
    """Print each round. Add a seed that failed to ``SEEDS`` in test_chaos.py."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=100)
    parser.add_argument("--minutes", type=float, default="inf", help="start no round after this many minutes")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(1_000_000))
    parser.add_argument("--engine", action="store_true", help="run `pulumi up`, which takes ten times as long")
    parser.add_argument("--vms", action="store_true", help="change the hosts of Proxmox VE VMs, with `pulumi up`")
    parser.add_argument("--storage", choices=STORAGE_SYSTEMS, help="simulate this system, its budgets and incidents")
    parser.add_argument("--old", action="store_true", help="start on Talos 1.12, so that there are minor upgrades")
    options = parser.parse_args()
    os.environ.update(LAB_IMPORTS)  # the updates without Pulumi need the machine secrets in a file
    versions = CONTRACT_1_12 if options.old else DEFAULT
    cluster = Cluster if options.engine else ForkedCluster
    kind = Campaign
    if options.vms:
        cluster = VmCluster
        kind = VmCampaign
    sys.stdout.write(f"==> seed {options.seed}, {options.steps} steps\n")
    with (
        tempfile.TemporaryDirectory() as folder,
        campaign(
            cluster(Path(folder), versions), options.seed, partial(print, flush=True), options.storage, kind
        ) as chaos,
    ):
        steps = chaos.run(options.steps, options.minutes)
    sys.stdout.write(f"==> {steps} steps: every round converged, and no invariant was violated\n")


if __name__ == "__main__":
    main()
