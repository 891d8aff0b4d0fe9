"""Run an operation once to list its calls. Then run it with each fault, and repeat it while it fails."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache

import pytest

from tests.search.memory.faults import Fault, Kind
from tests.search.memory.harms import is_broken
from tests.search.memory.world import Outcome, Trial, World, new_world

_RETRY = 5.0
"""Seconds until a pipeline repeats a failed operation."""
_PAUSE = 90.0
"""Seconds until the user has cleared the fault, or has changed the files."""


@dataclass(frozen=True)
class Operation:
    """A row of the table.

    Attributes:
        covers: The command, or the type of the provider's resource, that ``prepare`` runs.
        obstacle: Changes the prepared cluster so that a guard refuses the operation.
    """

    name: str
    prepare: Callable[[World], Trial]
    covers: str = ""
    obstacle: Callable[[World], None] | None = None

    def start(self, world):
        trial = self.prepare(world)
        if self.obstacle:
            self.obstacle(world)
        world.memory.remote_calls.clear()
        world.harms.clear()
        return trial


@dataclass(frozen=True)
class Baseline:
    """The run in which every call gets its true answer."""

    operation: Operation
    outcome: Outcome
    calls: list
    harms: set
    outages: Counter

    @classmethod
    @cache
    def of(cls, operation):
        with new_world() as world:
            trial = operation.start(world)
            outcome = trial.run()
            assert outcome.is_success is not bool(operation.obstacle or trial.remedy), outcome.result
            assert not (outcome.is_success and _missing(trial)), _missing(trial)
            assert trial.effects and not world.memory.problems
            assert sum(map(is_broken, world.memory.machines.values())) <= 1, "it has broken a second node"
            return cls(operation, outcome, [*world.memory.remote_calls], world.harms.events, world.harms.outages)

    @property
    def faults(self):
        return [Fault(call, kind) for call in self.calls for kind in Kind]

    def find_problems(self, faults):
        """Yield a line for each fault with a problem. An operation that fails by itself is also judged without one."""
        for fault in faults if self.outcome.is_success else [None, *faults]:
            if problems := self.judge(fault):
                yield f"{fault or 'every call works'}: {'; '.join(problems)}"

    def judge(self, fault):
        """Return what is wrong with the runs that meet this fault."""
        with new_world() as world:
            trial = self.operation.start(world)
            world.memory.fault = fault
            try:
                return [*self._find_problems(world, trial), *world.memory.problems]
            except (Exception, pytest.fail.Exception) as error:
                return [f"it crashed: {error!r}"]

    def _find_problems(self, world, trial):
        outcome = trial.run()
        if world.memory.fault and not world.memory.hits:
            yield "the run never made this call"
        if trial.is_assuming(outcome):
            return
        yield from self._judge_run(world, trial, outcome)
        if not outcome.is_success:
            world.memory.repeat_fault()
            outcome = _run_later(world, trial, _RETRY)
            if trial.is_assuming(outcome):
                return
            yield from (f"repeated with the fault: {problem}" for problem in self._judge_run(world, trial, outcome))
        world.memory.clear_fault()
        is_finished = outcome.is_success and all(effect.is_left_to_user for effect in _missing(trial))
        if trial.remedy:
            yield from _finish(world, trial.remedy, "the remedy")
        elif not (self.operation.obstacle or is_finished):
            yield from _finish(world, trial, "the repetition")
            yield from (f"only in the repetition: {harm}" for harm in sorted(world.harms.events - self.harms))

    def _judge_run(self, world, trial, outcome):
        for harm in sorted(world.harms.events - self.harms):
            yield f"only with the fault: {harm}"
        for name in world.harms.outages - self.outages:
            if name in self.outages:
                yield f"{name} went down once more than needed"
        missing = _missing(trial)
        for effect in missing if outcome.is_success else ():
            if not effect.is_admitted_by(outcome):
                yield f"it succeeded, but this is untrue: {effect.description}"
        if outcome.is_success and self.operation.obstacle and not missing:
            yield "it passed the guard"


def _run_later(world, trial, seconds):
    world.memory.clock.advance(seconds)
    world.harms.clear()
    return trial.run()


def _finish(world, trial, name):
    """Yield the problems of a run that nothing hinders."""
    outcome = _run_later(world, trial, _PAUSE)
    if "has booted the version that an unfinished update installed" in outcome.result:  # which no preview could judge
        outcome = _run_later(world, trial, _PAUSE)
    if not outcome.is_success:
        yield f"{name} failed: {outcome.result[-400:]}"
        return
    for effect in _missing(trial):
        if not (effect.is_left_to_user and effect.is_admitted_by(outcome)):
            yield f"{name} succeeded, but this is untrue: {effect.description}"


def _missing(trial):
    return [effect for effect in trial.effects if not effect.is_there()]
