"""The combinations of a command and a disturbance, and how one of them runs."""

import sys
from dataclasses import dataclass

import pytest

from tests.search.stacks.commands import COMMANDS, Command
from tests.search.stacks.disturbances import CONTROL, DISTURBANCES, Disturbance
from tests.search.stacks.effects import erased_disks
from tests.search.stacks.oracle import find_faults
from tests.search.stacks.site import Site
from tests.search.stacks.trial import Trial
from tests.search.stacks.vm_commands import VM_COMMANDS
from tests.search.stacks.vm_disturbances import VM_DISTURBANCES
from tests.search.stacks.vm_site import VmSite
from tests.search.stacks.vm_trial import VmTrial


@dataclass(frozen=True)
class Combination:
    command: Command
    disturbance: Disturbance

    def __str__(self) -> str:
        return f"{self.command.name}+{self.disturbance.name}"

    def run(self, site: Site) -> None:
        """Run the command on the deployed clusters, print its output, and fail the test if anything went wrong."""
        site.reset()
        command, cluster = self.command, self.command.cluster
        kind = VmTrial if isinstance(site, VmSite) else Trial
        trial = kind(site, cluster, cluster.name, site.topology(cluster), command.named, snapshot_of=cluster)
        self.disturbance.apply(trial, command)
        command.prepare(trial)
        trial.operate(command.words(trial))
        faults = list(dict.fromkeys(find_faults(trial, command)))
        if self.disturbance is CONTROL and erased_disks(trial) != trial.named:
            faults.append("the command does not work even without a mistake")
        for attempt in trial.attempts:
            sys.stdout.write(f"$ talos-stacks {' '.join(attempt.words)}\n")
            sys.stdout.write(f"{attempt.transcript.output}exit code {attempt.transcript.code}\n")
        if faults:
            pytest.fail("\n".join(faults), pytrace=False)


def all_combinations() -> list[Combination]:
    controls = [Combination(command, CONTROL) for command in COMMANDS]
    pairs = [Combination(command, disturbance) for disturbance in DISTURBANCES for command in COMMANDS]
    return controls + [pair for pair in pairs if pair.disturbance.affects(pair.command)]


def vm_combinations() -> list[Combination]:
    """Return the combinations on Proxmox VE that need a whole stack. Each disturbance names its commands."""
    commands = {command.name: command for command in VM_COMMANDS}
    return [Combination(commands[name], disturbance) for disturbance in VM_DISTURBANCES for name in disturbance.also]
