"""The combinations of a command and a disturbance, and how one of them runs."""

import random
import sys
from dataclasses import dataclass

from tests.careless.commands import COMMANDS, Command
from tests.careless.disturbances import CONTROL, DISTURBANCES, Disturbance
from tests.careless.effects import erased_disks
from tests.careless.oracle import find_faults
from tests.careless.site import Site
from tests.careless.trial import Trial
from tests.careless.vms.commands import VM_COMMANDS
from tests.careless.vms.disturbances import VM_DISTURBANCES
from tests.careless.vms.site import VmSite
from tests.careless.vms.trial import VmTrial

_SEED = 4
_SAMPLE_SIZE = 3
_ALWAYS = ("reset+undisturbed", "reset+shifted_addresses", "destroy+copied_stack")


@dataclass(frozen=True)
class Combination:
    command: Command
    disturbance: Disturbance

    def __str__(self) -> str:
        return f"{self.command.name}+{self.disturbance.name}"

    def run(self, site: Site) -> str:
        """Run the command on the deployed clusters. Print its output, and return the faults."""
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
        return "\n".join(faults)


def all_combinations() -> list[Combination]:
    controls = [Combination(command, CONTROL) for command in COMMANDS]
    pairs = [Combination(command, disturbance) for disturbance in DISTURBANCES for command in COMMANDS]
    return controls + [pair for pair in pairs if pair.disturbance.affects(pair.command)]


def vm_combinations() -> list[Combination]:
    """Return the combinations on Proxmox VE that need a whole stack. Each disturbance names its commands."""
    commands = {command.name: command for command in VM_COMMANDS}
    return [Combination(commands[name], disturbance) for disturbance in VM_DISTURBANCES for name in disturbance.also]


def sample() -> list[Combination]:
    """Return the nightly sample: a control, two mistakes that once erased the wrong node, and a random few."""
    fixed = [it for it in all_combinations() if str(it) in _ALWAYS]
    others = [it for it in all_combinations() if str(it) not in _ALWAYS]
    others.sort(key=lambda it: random.Random(f"{_SEED} {it}").random())  # a new combination leaves the order intact
    return fixed + others[:_SAMPLE_SIZE]
