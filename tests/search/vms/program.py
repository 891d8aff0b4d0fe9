"""The combinations of an edit and a condition that run only the program, in this process. Each costs a few seconds."""

import contextlib
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from unittest.mock import patch

import pulumi

from tests.components.platforms.deployment import Deployment
from tests.components.platforms.plugin import StepError
from tests.search.clusters import Json
from tests.search.vms import edits
from tests.search.vms.clusters import PAIR
from tests.search.vms.conditions import CONDITIONS, Condition, csi_disk, failing_copy, ordinary
from tests.search.vms.datacenter import Datacenter
from tests.search.vms.edits import Edit
from tests.search.vms.oracle import Deployed, Period, find_vm_faults


@dataclass
class Updates:
    """Runs updates of a deployed stack, and records them for the oracle."""

    stack: Deployment
    periods: list[Period] = field(default_factory=list)

    @property
    def datacenter(self) -> Datacenter:
        return Datacenter(self.stack.site.path, self.stack.site.machines)

    def run(self, topology: Json, *, refreshes: bool = False) -> bool:
        """Run an update, print its messages, and return whether it has succeeded."""
        lines, before, has_applied = [], self.datacenter.read(), False

        def log(message: str, *_: object, **__: object) -> None:
            lines.append(message)

        with patch.multiple(pulumi.log, info=log, warn=log, error=log):
            try:
                if refreshes:
                    self._refresh()
                self.stack.up(topology)
                has_applied = True
            except (pulumi.RunError, StepError) as error:
                lines.append(f"error: {error}")
        output = "".join(f"{line}\n" for line in lines)
        sys.stdout.write(f"$ up{' --refresh' if refreshes else ''}\n{output}")
        states = [before, self.datacenter.read()]
        self.periods.append(Period(topology, states, output, has_applied=has_applied, refreshes=refreshes))
        return has_applied

    def _refresh(self) -> None:
        """The command leaves out what is on a host that is down."""
        is_down = any(host["offline"] for host in self.datacenter.read()["hosts"].values())
        with contextlib.suppress(StepError) if is_down else contextlib.nullcontext():
            self.stack.refresh()


@dataclass(frozen=True)
class ProgramCombination:
    edit: Edit
    condition: Condition
    has_csi_disk: bool = False
    follows_dropped_volume: bool = False
    """Whether the previous commit has dropped the target's volume, which this one restores."""

    def __str__(self) -> str:
        extras = {"csi_disk": self.has_csi_disk, "dropped_volume": self.follows_dropped_volume}
        return "+".join([self.edit.name, self.condition.name, *(name for name in extras if extras[name])])

    @property
    def may_stop(self) -> bool:
        needs_two_updates = self.has_csi_disk and self.edit is edits.MIGRATE_AND_MOVE
        return needs_two_updates or self.condition.stops(self.edit)

    def find_faults(self, stack: Deployment) -> Iterator[str]:
        """Apply the edit as a stubborn operator does: after a failure with a refresh, and then after the remedy."""
        updates, condition = Updates(stack), self.condition
        deployed = Deployed(PAIR.topology(), updates.datacenter.read())
        named = set(self.edit.erases(PAIR))
        if self.has_csi_disk:
            csi_disk(updates.datacenter)
        if self.follows_dropped_volume:
            named.update(edits.DROP_VOLUME.erases(PAIR))
            assert updates.run(_edited(edits.DROP_VOLUME))
        condition.apply(updates.datacenter)
        topology = _edited(self.edit)
        has_applied = updates.run(topology)
        if not has_applied or condition.is_drift:
            has_applied = updates.run(topology, refreshes=True)
        if not has_applied and not self.may_stop:
            yield "nothing is in the update's way, but it fails"
        if condition.remedy and not has_applied:
            condition.remedy(updates.datacenter)
            if not updates.run(topology, refreshes=True):
                yield "the update still fails after the remedy"
        yield from find_vm_faults(deployed, updates.periods, named)


def _edited(edit: Edit) -> Json:
    topology = PAIR.topology()
    edit.apply(PAIR, topology)
    return topology


def program_combinations() -> Iterator[ProgramCombination]:
    """Yield each edit with each condition that affects it. A change of disks takes another path beside a CSI disk."""
    for condition in CONDITIONS:
        for edit in filter(condition.affects, edits.EDITS):
            if condition.apply is not failing_copy:
                yield ProgramCombination(edit, condition)
            is_control = condition.apply is ordinary
            if is_control or (edit.changes_disks and edit is not edits.MIGRATE_AND_MOVE):
                yield ProgramCombination(edit, condition, has_csi_disk=True)
            if is_control and edit not in (edits.DROP_VOLUME, edits.MIGRATE_AND_MOVE) and not edit.deletes_vm:
                yield ProgramCombination(edit, condition, follows_dropped_volume=True)
                yield ProgramCombination(edit, condition, has_csi_disk=True, follows_dropped_volume=True)
