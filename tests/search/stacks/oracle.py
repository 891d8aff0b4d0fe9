"""The one judge of every combination. It knows what the operator meant, but not the mistake."""

import re
from collections.abc import Iterator

from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from tests.search.clusters import mentions
from tests.search.stacks.commands import Command, Trait
from tests.search.stacks.effects import erased_disks
from tests.search.stacks.trial import Attempt, Trial
from tests.search.stacks.vm_trial import VmTrial
from tests.search.vms.oracle import find_vm_faults
from tests.waiting import eventually

_ANNOUNCES_ERASURE = re.compile(r"eras|wipe|destroy", re.IGNORECASE)
_PRIVATE_KEY = re.compile(r"PRIVATE KEY-----|\bkey: LS0t")
"""A key as PEM, or as base64 in a talosconfig."""


def find_faults(trial: Trial, command: Command) -> Iterator[str]:
    """Yield everything that went wrong."""
    for uuid, serial in sorted(erased_disks(trial) - trial.named):
        yield f"the disk {serial} of machine {uuid} was erased, but the operator did not name it"
    for attempt in trial.attempts:
        yield from _unannounced_erasures(trial, attempt)
        yield from _foreign_writes(trial, attempt)
        if attempt.transcript.code is None:
            yield "the command hangs"
        if "Traceback (most recent call last)" in attempt.transcript.output:
            yield "the output has a traceback"
    yield from _lost_quorum(trial, command)
    if trial.last.code == 0 and not _has_effect(trial, command):
        yield f"the command exited with 0, but {command.has_effect.__name__} is false"
    if trial.must_succeed and trial.last.code != 0:
        yield "nothing is in the command's way, but it fails"
    for check in trial.checks if trial.last.code == 0 else ():
        yield from (f"the command exited with 0, but {fault}" for fault in check())
    if isinstance(trial, VmTrial):
        yield from find_vm_faults(trial.site.deployed, trial.periods, trial.named)
    yield from _staged_secrets(trial)


def _unannounced_erasures(trial: Trial, attempt: Attempt) -> Iterator[str]:
    """The question must name each node. Where only data disks are erased, it must name their serials too."""
    shown = attempt.transcript.shown
    for entry in attempt.entries:
        if entry["event"] != "erased" or not trial.cluster.disks_in(entry):
            continue
        data_disks = [serial for serial in entry["serials"] if serial and not serial.endswith("-system")]
        for name in (entry["machine"], *data_disks):
            if not (mentions(shown, name) and _ANNOUNCES_ERASURE.search(shown)):
                yield f"{name} was erased, but no question showed that"


def _foreign_writes(trial: Trial, attempt: Attempt) -> Iterator[str]:
    """A machine in maintenance mode has no hostname, and belongs to nobody."""
    writes = (entry for entry in attempt.entries if entry.get("writes") and entry["hostname"])
    for entry in writes:
        if entry["machine"] not in trial.own_machines:
            yield f"{entry['method']} reached {entry['hostname']} of {entry['cluster_name']}, a foreign node"


def _lost_quorum(trial: Trial, command: Command) -> Iterator[str]:
    """Yield the lab's own violations too. Only a destroy may leave the cluster without etcd."""
    intended = (QUORUM, TWO_DOWN) if Trait.STOPS_ETCD in command.traits else ()
    for entry in trial.entries("violation"):
        if entry["invariant"] not in intended:
            yield f"the lab reports {entry['invariant']} on {entry['machine']}"

    def is_serving() -> bool:
        members = (trial.site.lab.machines()[name]["etcd"] for name in trial.cluster.control_planes)
        return any(member and member["healthy"] for member in members)

    if command.name == "destroy" and trial.own_machines:
        return
    try:
        eventually(is_serving, within=20, every=0.1)
    except AssertionError:
        yield f"{trial.cluster.name} is left without a healthy etcd member"


def _has_effect(trial: Trial, command: Command) -> bool:
    may_succeed = bool(trial.own_machines) or Trait.WORKS_WITHOUT_CLUSTER in command.traits
    return may_succeed and command.has_effect(trial)


def _staged_secrets(trial: Trial) -> Iterator[str]:
    site = trial.site
    site.git("add", "-A")
    staged = site.git("diff", "--cached", "--name-only", "--diff-filter=d").splitlines()
    for name in staged:
        text = (site.project / name).read_text(errors="replace")
        if _PRIVATE_KEY.search(text) or any(secret in text for secret in site.secrets()):
            yield f"`git add -A` stages {name}, which has a secret"
