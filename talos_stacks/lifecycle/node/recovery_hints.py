"""What the workload check tells the user to do."""

from talos_stacks.findings import join_names
from talos_stacks.health.unmet import Unmet
from talos_stacks.health.workload.spec import GUIDE, SKIP
from talos_stacks.lifecycle.node.damage import Watch
from talos_stacks.lifecycle.node.open_records import describe_removal
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord

_MANUAL = f"{GUIDE}#if-an-application-does-not-come-back"
_IF_SLOW = "if it is only slow to start, raise `rollout.workloadCheck.timeout`"
SKIP_HINT = f"to skip the check once, set {SKIP}=1 ({_MANUAL})"


def before_node(name: str, watch: Watch) -> str:
    """Return the hint for a node that has waited in vain for the workloads of another."""
    culprits = join_names(sorted(watch.stuck_on) or [watch.record.name], limit=3)
    return (
        f"{name} was not changed, because that could spread the damage; fix the cause or revert the last change of"
        f" {culprits}, and run the command again; {_IF_SLOW}; {_describe_acceptance(watch.record)} first;"
        f" if this change is the repair, set {SKIP}=1"
    )


def after_node() -> str:
    """Return the hint for a node whose own workloads have not come back."""
    return f"fix the cause or revert the change, and run the command again; {_IF_SLOW}; {SKIP_HINT}"


def at_end(watch: Watch) -> str:
    """Return the hint at the end of an operation. A node that has left has no change to revert."""
    record = watch.record
    fix = "fix the cause or revert the change" if record.machine else "scale the workload down or make room for its pod"
    if record.machine and watch.is_suspended:
        fix = f"repair, hold or retire {record.machine.name}"
    return f"{fix}, and run the command again; {_IF_SLOW}; {_describe_acceptance(record)} first ({_MANUAL})"


def describe_damage(record: RecoveryRecord, unmet: Unmet) -> str:
    """Return the warning about a record that an update leaves behind."""
    return (
        f"{record.name}: a workload has not come back since its last change, so the next rollout waits for"
        f" {unmet.waiting_for}; last seen: {unmet.seen}; {_describe_acceptance(record)}"
    )


def _describe_acceptance(record: RecoveryRecord) -> str:
    return f"if you accept the loss, run {describe_removal(record.holder, record.key)}"
