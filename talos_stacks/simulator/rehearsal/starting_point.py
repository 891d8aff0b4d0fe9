"""Decide what a rehearsal starts from: its base revision, the running lab, or nothing."""

from dataclasses import dataclass

from talos_stacks.simulator.rehearsal.base import Base, NoBase
from talos_stacks.simulator.rehearsal.outcome import Kind, Outcome


@dataclass(frozen=True)
class RunningLab:
    """What a running lab holds. Files are identified by their digest."""

    is_deployed: bool
    """Whether its cluster was created completely."""
    files: str = ""
    """The files that the update would start from, or "" if they are unknown."""
    attempt: str = ""
    """The files of a rehearsal's update that has not succeeded, if any."""


@dataclass(frozen=True)
class StartingPoint:
    """How a rehearsal gets the cluster that the working tree is applied to."""

    outcome: Outcome
    """What is known of the outcome before anything is deployed."""
    base: Base | None = None
    """The revision to deploy first."""
    replaces_lab: bool = False


def choose(stack: str, files: str, base: Base | NoBase, lab: RunningLab | None, *, is_explicit: bool) -> StartingPoint:
    """Return the starting point for the working tree's ``files``.

    A running cluster is kept, so that a change can be rehearsed in steps and with faults. Only an explicit target
    replaces one that has other files.
    """
    has_base = isinstance(base, Base)
    first = base.files if isinstance(base, Base) else files
    if lab and lab.is_deployed:
        if isinstance(base, Base) and lab.files == base.files:
            return StartingPoint(_change_from(base))
        if not is_explicit:
            return StartingPoint(_change_from_lab(stack, base, lab))
    # An unfinished creation resumes. Without a base, it also takes the edits that are meant to repair it.
    replaces_lab = bool(lab and (lab.is_deployed or ((has_base or is_explicit) and lab.attempt not in ("", first))))
    if isinstance(base, NoBase):
        return StartingPoint(Outcome(Kind.CREATION, reason=base.reason), replaces_lab=replaces_lab)
    if base.files == files:
        outcome = Outcome(Kind.CREATION, reason=f"the stack's files do not differ from {base.name}")
        return StartingPoint(outcome, replaces_lab=replaces_lab)
    return StartingPoint(_change_from(base), base, replaces_lab)


def _change_from(base: Base) -> Outcome:
    return Outcome(Kind.CHANGE, base.name, base.commit, warnings=base.warnings)


def _change_from_lab(stack: str, base: Base | NoBase, lab: RunningLab) -> Outcome:
    if isinstance(base, NoBase):
        return Outcome(Kind.CHANGE, "the running lab")
    command = f"`talos-stacks rehearse --stack {stack} --from-rev HEAD`"
    if lab.files:
        warning = (
            f"The running lab is not at {base.name}, so only the difference from the lab's cluster is rehearsed."
            f" To rehearse the whole change: {command}"
        )
    else:
        warning = (
            "The rehearsal starts from the lab's cluster, whose revision is unknown."
            f" If that cluster was not deployed from {base.name}, rehearse the whole change: {command}"
        )
    return Outcome(Kind.CHANGE, "the running lab", base.commit, warnings=(warning,))
