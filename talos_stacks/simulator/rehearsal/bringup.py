"""Rehearse a stack: validate it, deploy its base revision in a lab, apply the working tree and report the outcome."""

import os
import subprocess
import sys
import time
from dataclasses import dataclass, replace
from pathlib import Path
from shlex import quote

from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core.console import terminal_clock
from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.core.internal_variables import LAB_PREFIX
from talos_stacks.engine.lock_holders import holders_in_files
from talos_stacks.engine.locks import hold
from talos_stacks.engine.processes import wait_until
from talos_stacks.engine.stack import project_name
from talos_stacks.engine.statefiles import StateFiles
from talos_stacks.findings import join_names
from talos_stacks.machinery.values import get
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.simulator import control, journal
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.lab.declared import read_with_program
from talos_stacks.simulator.lab.exec import execute
from talos_stacks.simulator.lab.history import Deployment, has_changes, is_deployed
from talos_stacks.simulator.lab.lifecycle import Log
from talos_stacks.simulator.lab.overrides import describe_unsimulated
from talos_stacks.simulator.rehearsal import html_summary, report
from talos_stacks.simulator.rehearsal.base import (
    NO_TARGET,
    Base,
    NoBase,
    RunningLab,
    StartingPoint,
    base_revision,
    check_out,
    choose,
    digest_working_tree,
)
from talos_stacks.simulator.rehearsal.narrative import Failure, Kind, Outcome, Stage
from talos_stacks.simulator.rehearsal.update import deploy, first_defect, simulator_failure
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stack import LabStack, StackError
from talos_stacks.state.erasures import Descriptions
lazy from talos_stacks.simulator.machine.invariants import QUORUM

_SETTLE_TIMEOUT = 30.0  # seconds
_EDITED = "The stack's files were edited during the rehearsal, so the update may have used either version."
_OLD_FAULTS = (
    "If a config does not fit a node or does not take effect, the real node probably\n"
    "has the same fault. An update tolerates the faults that a running node already\n"
    "has, but the lab's nodes are new."
)


def up(run: Run, stack: LabStack, log: Log, snapshot: str = "", *, target: str = "", verbose: bool = False) -> int:
    """Rehearse a stack. Concurrent calls run one after the other.

    Return the exit code of the ``pulumi up`` that failed, 1 for any other failure, or 0. Raises LabError, before
    starting anything, if the stack has findings or cannot be simulated, or if ``target`` does not exist.

    Args:
        snapshot: The path of an etcd snapshot that a new lab's cluster is restored from.
        target: The Git revision to start from. By default it is the running lab's cluster, or else HEAD.
        verbose: Show Pulumi's output.
    """
    lifecycle.check_platform(stack)
    html_summary.report_path(stack).unlink(missing_ok=True)  # an old report could be mistaken for this rehearsal's
    for layer in stack.deploy_order:
        check(layer, "" if snapshot else base_revision(stack, target))
    with (
        hold(run.lock("up"), lambda: log(f"==> waiting for another rehearsal of {run.stack}")),
        check_out(stack, NO_TARGET if snapshot else target, run.base) as base,
    ):
        rehearsal = _Rehearsal(run, stack, digest_working_tree(stack), log, snapshot, target, verbose)
        return rehearsal.rehearse(NoBase("the cluster was restored from a snapshot") if snapshot else base)


def rehearse_restore(
    run: Run, stack: LabStack, snapshot: str, identity: Path | None, log: Log, *, verbose: bool = False
) -> int:
    """Deploy a lab cluster from a real cluster's etcd snapshot. Return 0 if it starts and serves the snapshot's data.

    The decrypted snapshot stays next to the lab's folder until the deployment ends. After that, the lab's etcd holds
    the same data in plaintext.
    """
    if lifecycle.is_running(run):
        raise LabError(f"{run} is already running; stop it with `talos-stacks lab down --stack {run.stack}` and retry")
    os.environ["LAB_KUBERNETES"] = "real"  # the mini API server cannot read what a real one wrote
    run.home.mkdir(parents=True, exist_ok=True)
    plaintext = run.home / f".{run.stack}.snapshot"
    plaintext.unlink(missing_ok=True)  # left by a killed rehearsal
    keep_out_of_git(plaintext)
    try:
        _decrypt(stack, snapshot, identity, plaintext)
        code = up(run, stack, log, snapshot=str(plaintext), verbose=verbose)
    finally:
        plaintext.unlink(missing_ok=True)
    return code or execute(
        run, [sys.executable, "-P", "-m", "talos_stacks.simulator.rehearsal.canary", str(run.folder / "kubeconfig")]
    )


def _decrypt(stack: LabStack, snapshot: str, identity: Path | None, target: Path) -> None:
    """Download, verify and decrypt a snapshot. This runs outside the lab, which has no network access."""
    command = stack.command("etcd", "decrypt", snapshot, str(target))
    command += ["--identity", str(identity)] if identity else []
    with terminal_clock.paused():
        result = subprocess.run(command, stdout=subprocess.DEVNULL, check=False)
    if result.returncode:
        raise LabError("nothing was started")


@dataclass(frozen=True)
class _Rehearsal:
    """The steps of ``up``. ``files`` is the digest of the working tree."""

    run: Run
    stack: LabStack
    files: str
    log: Log
    snapshot: str
    target: str
    verbose: bool

    def rehearse(self, base: Base | NoBase) -> int:
        started = time.monotonic()
        point = choose(self.stack.name, self.files, base, self._running_lab(), is_explicit=bool(self.target))
        committed = self._read(point.base) if point.base else None
        inputs = html_summary.RehearsalInputs.of(self.stack, point.outcome.revision)
        code, outcome = 0, point.outcome
        self._start_lab(point, committed)
        try:
            outcome = self._with_unsimulated_checks(outcome)
            if point.base and committed:
                code, outcome = self._deploy_base(point.base, committed, outcome)
            if not code:
                code, outcome = self._deploy_working_tree(outcome)
            outcome = replace(outcome, seconds=time.monotonic() - started)
            if self._is_lab_intact():
                if not code:
                    report.write_credentials(self.run)
                self.log(report.summary(self.run, outcome, html_summary.write(self.run, self.stack, inputs, outcome)))
                return code
        except control.ControlError, OSError:
            if self._is_lab_intact():
                raise
        if failure := simulator_failure(self.run):
            outcome = replace(outcome, failure=failure, erasures=(), seconds=time.monotonic() - started)
            self.log(report.summary(self.run, outcome, html_summary.write(self.run, self.stack, inputs, outcome)))
            return 1
        self.log(f"\n{failure_hint(self.run)}")
        return code or 1

    def _is_lab_intact(self) -> bool:
        return lifecycle.is_running(self.run) and not first_defect(journal.read(self.run.journal))

    def _running_lab(self) -> RunningLab | None:
        if not self._is_lab_intact():
            return None
        last = Deployment.read(self.run)
        origin = last.begin(self.files, journal.read(self.run.journal)).files
        return RunningLab(is_deployed(self.run), origin, last.attempt)

    def _read(self, base: Base) -> LabStack:
        """Return the base's stack file. Raises LabError if the lab cannot use it."""
        try:
            committed = read_with_program(self.stack.name, base.folder)
            for layer in committed.deploy_order:
                lifecycle.check_platform(layer)
        except (LabError, StackError) as error:
            raise LabError(f"{base.name} cannot be deployed: {error}\n{self._other_base_hint()}") from None
        return committed

    def _start_lab(self, point: StartingPoint, committed: LabStack | None) -> None:
        run = self.run
        for warning in point.outcome.warnings:
            self.log(f"==> {warning}")
        if point.replaces_lab:
            self.log(f"==> replacing {run}, because this rehearsal starts from other files")
        if defect := first_defect(journal.read(run.journal)):
            self.log(f"==> replacing {run}, because its simulator failed: {defect}")
        replaces_lab = point.replaces_lab or bool(defect)
        upcoming = self.stack if committed else None
        lifecycle.start(run, committed or self.stack, self.log, self.snapshot, upcoming=upcoming, replace=replaces_lab)
        lifecycle.choose_health_checks(run, committed or self.stack)
        run.engine_log.unlink(missing_ok=True)
        for layer in (committed or self.stack).deploy_order:
            if was_killed(run, layer.name):
                self.log(f"==> recovering {layer.name} from an interrupted update")
                # No other machine uses a lab's state. If this fails, so does the update.
                execute(run, layer.command("recover", "--force"))

    def _with_unsimulated_checks(self, outcome: Outcome) -> Outcome:
        warnings = tuple(describe_unsimulated(self.stack.cluster, self.run.settings()))
        for warning in warnings:
            self.log(f"==> {warning}")
        return replace(outcome, warnings=(*outcome.warnings, *warnings))

    def _deploy_base(self, base: Base, committed: LabStack, outcome: Outcome) -> tuple[int, Outcome]:
        """Deploy the base. Afterwards the lab uses the working tree, because the base's folder is temporary."""
        try:
            Deployment(attempt=base.files).save(self.run)
            result = deploy(self.run, committed, f"deploying {base.name}", is_base=True, verbose=self.verbose)
            if not result.code:
                self._record_success(base.files)
                wait_until(
                    lambda: not self._is_lab_intact() or _has_settled(self.run, committed), within=_SETTLE_TIMEOUT
                )
                return 0, outcome
        finally:
            lifecycle.switch(self.run, self.stack, self.log)
        next_step = failure_hint(self.run, self.target)
        if result.code != INTERRUPTED:
            next_step = self._with_old_faults(f"{next_step}\n{self._other_base_hint()}")
        return result.code, replace(outcome, failure=Failure(Stage.BASE, result.cause, next_step))

    def _deploy_working_tree(self, outcome: Outcome) -> tuple[int, Outcome]:
        run, is_change = self.run, outcome.kind is Kind.CHANGE
        deployment = Deployment.read(run).begin(self.files, journal.read(run.journal))
        deployment.save(run)
        subject = f"applying the working tree to {outcome.base}" if is_change else "creating the stack"
        resumes = has_changes(journal.read(run.journal)[deployment.start :])
        listed: list[Descriptions] = []
        result = deploy(
            run, self.stack, subject, is_base=False, verbose=self.verbose, resumes=resumes, on_erasures=listed.append
        )
        if listed:
            outcome = replace(outcome, erasures=listed[0])
        entries, is_edited = journal.read(run.journal), digest_working_tree(self.stack) != self.files
        if is_edited:
            self.log(f"==> {_EDITED}")
            result = replace(result, warnings=(_EDITED, *result.warnings))
        if not result.code:
            self._record_success("" if is_edited else self.files)
            result = _check_invariants(result, entries[deployment.start :], self.stack)
        start = deployment.start if is_change else 0
        outcome = replace(outcome, change_start=start, warnings=(*outcome.warnings, *result.warnings))
        if not result.code:
            return 0, outcome
        next_step = failure_hint(run, self.target, self.snapshot)
        if is_change and result.code != INTERRUPTED and not has_changes(entries[start:]):
            creation = _command(run, NO_TARGET)
            next_step = f"If the real cluster does not exist yet, create a new one: {creation}\n{next_step}"
        if not is_change and result.code != INTERRUPTED and self.stack.topology.is_imported:
            next_step = self._with_old_faults(next_step)
        return result.code, replace(outcome, failure=Failure(Stage.UPDATE, result.cause, next_step))

    def _with_old_faults(self, next_step: str) -> str:
        """Explain why the lab may fail to create a cluster that runs for real, if the update has reached a machine."""
        was_reached = any(entry["event"] == JournalEvent.CALL for entry in journal.read(self.run.journal))
        return f"{_OLD_FAULTS}\n{next_step}" if was_reached else next_step

    def _record_success(self, files: str) -> None:
        Deployment(files, start=len(journal.read(self.run.journal))).save(self.run)

    def _other_base_hint(self) -> str:
        return (
            "To start from another revision, pass the one that is deployed as --from-rev."
            f" To create a new cluster instead: {_command(self.run, NO_TARGET)}"
        )


def _has_settled(run: Run, stack: LabStack) -> bool:
    """Return whether every node has joined and the VIP is held. A first update ends before that."""
    machines = control.list_machines(at=run.socket)
    nodes = [machine for machine in machines if machine["role"] and machine["stage"] != "off"]
    has_vip = not stack.vips or any(node["vips"] for node in nodes)
    has_etcd = all(node["etcd"]["healthy"] for node in nodes if node["etcd"])  # From 1.15, a boot ends without it.
    return has_vip and has_etcd and all(node["stage"] == "running" and node["joined"] for node in nodes)


def _check_invariants(result: UpdateResult, entries: list[journal.Entry], stack: LabStack) -> UpdateResult:
    """Turn a successful update into a failure if it violated an invariant."""
    violations = (entry for entry in entries if entry["event"] == JournalEvent.VIOLATION)
    violated = dict.fromkeys(entry["invariant"] for entry in violations if not _is_accepted(entry, stack))
    return replace(result, code=1, cause=f"the update caused {join_names(list(violated))}") if violated else result


def _is_accepted(violation: journal.Entry, stack: LabStack) -> bool:
    """Return whether etcd lost its quorum with two members, and the stack accepts that."""
    accepts_loss = bool(get(stack.cluster, "rollout", "acceptQuorumLoss"))
    return accepts_loss and violation["invariant"] == QUORUM and len(violation["voting"]) == 2


def _command(run: Run, target: str) -> str:
    return f"talos-stacks rehearse --stack {run.stack}" + (f" --from-rev {quote(target)}" if target else "")


def check(stack: LabStack, revision: str = "") -> None:
    """Run ``talos-stacks check`` on a stack, and raise LabError if it reports findings.

    A subprocess keeps the simulator independent of the program. Secrets may be unset, since the lab generates them.
    ``revision`` is the one that stands for the deployed cluster.
    """
    command = stack.command("check", "--without-secrets", *stack.program_options)
    command += [f"--from-rev={revision}"] if revision else []
    outside_lab = {name: value for name, value in os.environ.items() if name != LAB_PREFIX}  # it checks the real files
    with terminal_clock.paused():
        result = subprocess.run(command, env=outside_lab, check=False)
    if result.returncode:
        raise LabError("nothing was started")


def failure_hint(run: Run, target: str = "", snapshot: str = "") -> str:
    """Return how to investigate and retry a failed rehearsal."""
    if not lifecycle.is_running(run):
        return "The lab was stopped during the rehearsal."
    status = (
        f"The lab is still running: `talos-stacks lab status --stack {run.stack}` shows its machines,"
        f" and {run.journal} has their events."
    )
    if snapshot:  # a restore needs a new lab
        return f"{status}\nTo retry, run `talos-stacks lab down --stack {run.stack}` and then this command again."
    retry = f"To retry: {_command(run, target)}"
    return "\n".join([status, recovery_hint(run), retry] if was_killed(run) else [status, retry])


def was_killed(run: Run, stack: str = "") -> bool:
    """Return whether Pulumi was killed during an update. The next update fails until the stack is recovered.

    ``stack`` selects another stack of the lab, such as its foundation.
    """
    files = StateFiles(run.backend, stack or run.stack, project_name(run.project))
    holders = holders_in_files(files.locks())
    if any(holder.is_alive() for holder in holders):  # the update is still running
        return False
    return bool(holders or files.partial_files() or files.pending_operations())


def recovery_hint(run: Run) -> str:
    """Return how to recover the stack after Pulumi was killed."""
    return (
        f"An update of {run.stack} was interrupted. Recover the stack before the next one:\n"
        f"  talos-stacks lab run --stack {run.stack} -- talos-stacks recover --stack {run.stack}"
    )
