"""Resolve the names in a `wipe` command to disks, with regard to an earlier run that did not finish. Makes no calls."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from talos_stacks.clients.talos.models import Disk
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.inspection.disk_identity import DataDisks, DiskIdentity
from talos_stacks.lifecycle.node.annotations import COMMAND, CommandMarker, command_marker_in, recorded_disks_in


@dataclass(frozen=True)
class Target:
    """A disk to wipe, as it was during the boot with the ID ``boot``. ``name`` is what the user called it."""

    name: str
    identity: DiskIdentity
    device_name: str
    content_ids: tuple[str, ...]
    boot: str

    @staticmethod
    def of(name: str, disk: Disk, observed: DataDisks) -> "Target":
        """Return the target for one of the observed disks."""
        content_ids = tuple(sorted(observed.content_ids(disk)))
        return Target(name, DiskIdentity.of(disk, observed.disks), disk.device_name, content_ids, observed.boot)

    def candidates(self, observed: DataDisks) -> list[Disk]:
        """Return the disks that may be this one. Until the next boot, the device name decides between equal disks."""
        disks = observed.matching(self.identity)
        if len(disks) > 1 and observed.boot == self.boot:
            return [disk for disk in disks if disk.device_name == self.device_name]
        return disks

    def is_wiped(self, observed: DataDisks) -> bool:
        """Return whether the disk is there, and Talos finds none of its earlier contents."""
        disks = self.candidates(observed)
        if not disks or not all(map(observed.is_probed, disks)):
            return False
        return all(observed.content_ids(disk).isdisjoint(self.content_ids) for disk in disks)


@dataclass(frozen=True)
class WipePlan:
    """The disks that a command wipes on the node ``node``.

    Attributes:
        observed: All data disks when the plan was made.
        targets: Empty if the plan resumes a run of release 0.3.0, which recorded no disks.
        recorded: The targets of all runs that did not finish.
        resumed: The marker of an earlier run that has done the wipe, so that only the node's recovery is left.
    """

    node: str
    observed: DataDisks
    targets: tuple[Target, ...]
    recorded: tuple[Target, ...]
    resumed: CommandMarker | None = None

    @property
    def command(self) -> str:
        """The command in the Node's marker. It is the same however the user names the disks."""
        return self.resumed.command if self.resumed else _command(self.node, self.targets)

    @property
    def disks(self) -> list[Disk]:
        """The targets under the device names that they had when the plan was made."""
        return [disk for target in self.targets for disk in target.candidates(self.observed)]

    @property
    def stable_names(self) -> list[str]:
        """The arguments that select the same disks after a boot."""
        return [self._stable_name(target) for target in self.targets]

    def record(self, *, is_finished: bool) -> list[dict[str, Any]]:
        """Return the disks for the Node's annotation. Each stays until it, or the disk with its name, is wiped."""
        identities = {target.identity for target in self.targets}
        device_names = {disk.device_name for disk in self.disks}
        kept = [it for it in self.recorded if it.identity not in identities and it.device_name not in device_names]
        if not is_finished:
            kept += self.targets
        return [asdict(target) for target in kept]

    def require_stable_names(self, problem: str) -> None:
        """Raise OperationError if a repetition could mean another disk, given that the Node cannot keep the targets."""
        by_device_name = [target for target in self.targets if target.name.startswith("/dev/")]
        if len(self.observed.disks) > 1 and any(self._stable_name(it) != it.name for it in by_device_name):
            raise OperationError(
                f"{self.node}: nothing was wiped, because {problem}, so it is unknown whether a device name meant"
                f" another disk in an earlier run; {'; '.join(map(self.observed.describe, self.disks))}; if that is"
                f" right, repeat the command with these names: {shlex.join(self.stable_names)}"
            )

    def locate(self, current: DataDisks) -> tuple[str, ...]:
        """Return the targets' current device names. Raises OperationError unless each is what the plan showed."""
        names, problems = [], []
        for target in self.targets:
            disks = target.candidates(current)
            if len(disks) != 1:
                problems.append(f"{target.device_name} ({target.identity}) {_describe_mismatch(disks)}")
            elif not current.content_ids(disks[0]).issubset(target.content_ids):
                problems.append(f"{current.describe(disks[0])}, which is not what it held at the start")
            else:
                names.append(disks[0].device_name)
        if problems:
            raise OperationError(f"{self.node}: nothing was wiped, because {'; '.join(problems)}; {_choices(current)}")
        return tuple(names)

    def _stable_name(self, target: Target) -> str:
        disks = target.candidates(self.observed)
        return self.observed.stable_name(disks[0]) if len(disks) == 1 else target.name


def make_plan(node: str, names: Sequence[str], observed: DataDisks, annotations: Mapping[str, str]) -> WipePlan:
    """Return the plan for a node with these annotations. Raises OperationError with every name that is unclear."""
    marker, recorded = command_marker_in(annotations), _recorded_targets(annotations)
    last_run = tuple(it for it in recorded if marker and f"({it.identity})" in marker.command)
    if marker and marker.boot != observed.boot:
        if marker.command == " ".join(["wipe", node, *sorted(names)]):  # as release 0.3.0 wrote it
            return WipePlan(node, observed, (), recorded, marker)
        if _mean_same_disks(names, last_run, observed) and all(it.is_wiped(observed) for it in last_run):
            return WipePlan(node, observed, last_run, recorded, marker)
    if not _mean_same_disks(names, last_run, observed):
        return WipePlan(node, observed, _resolve(node, names, observed, recorded), recorded)
    targets = []
    for target in last_run:
        disks = target.candidates(observed)
        if len(disks) != 1:
            problem = _describe_earlier_run(node, target.name, target, observed)
            raise OperationError(f"{node}: {problem}; {_choices(observed)}")
        targets.append(Target.of(target.name, disks[0], observed))
    return WipePlan(node, observed, tuple(targets), recorded)


def _command(node: str, targets: Sequence[Target]) -> str:
    return " ".join(["wipe", node, *sorted(f"({target.identity})" for target in targets)])


def _recorded_targets(annotations: Mapping[str, str]) -> tuple[Target, ...]:
    try:
        return tuple(
            Target(it["name"], DiskIdentity(**it["identity"]), it["device_name"], tuple(it["content_ids"]), it["boot"])
            for it in recorded_disks_in(annotations)
        )
    except (LookupError, TypeError):
        return ()


def _mean_same_disks(names: Sequence[str], recorded: Sequence[Target], observed: DataDisks) -> bool:
    """Return whether the names mean exactly the recorded disks. A name that was used then keeps its meaning."""

    def meaning(name: str) -> Target | None:
        same_name = (target for target in recorded if target.name == name)
        disks = observed.named(name)
        same_disk = (target for target in recorded if len(disks) == 1 and target.candidates(observed) == disks)
        return next(same_name, None) or next(same_disk, None)

    return set(map(meaning, names)) == set(recorded)


def _resolve(node: str, names: Sequence[str], observed: DataDisks, recorded: Sequence[Target]) -> tuple[Target, ...]:
    """Return the disks that have these names now. Reject a device name that an unfinished run used for another disk."""
    earlier = {target.device_name: target for target in recorded} | {target.name: target for target in recorded}
    targets, problems = dict[Disk, Target](), []
    for name in names:
        disks = observed.named(name)
        if not disks:
            problems.append(f"not a writable data disk: {name}")
        elif len(disks) > 1:
            problems.append(f"{name} {_describe_mismatch(disks)}")
        elif name in earlier and earlier[name].candidates(observed) != disks:
            problems.append(_describe_earlier_run(node, name, earlier[name], observed))
        else:
            targets.setdefault(disks[0], Target.of(name, disks[0], observed))
    if problems:
        raise OperationError(f"{node}: {'; '.join(problems)}; {_choices(observed)}")
    return tuple(targets.values())


def _describe_earlier_run(node: str, name: str, target: Target, observed: DataDisks) -> str:
    disks = target.candidates(observed)
    now = f"is now {disks[0].device_name}" if len(disks) == 1 else _describe_mismatch(disks)
    return (
        f"in a wipe that did not finish, {name} was the disk with {target.identity}, which {now}; name"
        f" the disk by its serial, WWID or bus path, or forget that wipe:"
        f" `kubectl annotate node {node} {COMMAND}-`"
    )


def _describe_mismatch(disks: Sequence[Disk]) -> str:
    if not disks:
        return "is gone"
    return f"could be any of {join_names([disk.device_name for disk in disks])}"


def _choices(observed: DataDisks) -> str:
    if not observed.disks:
        return "it has none"
    return "\n  ".join(["its data disks are:", *map(observed.describe, observed.disks)])
