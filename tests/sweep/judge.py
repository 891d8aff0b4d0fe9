"""Run an operation once to list its calls, and then once for each fault."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from tests.sweep.faults import Fault, Kind
from tests.sweep.world import Outcome, Trial, World, new_world

_PAUSE = 90.0
"""Seconds until the user repeats a failed operation."""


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
        world.harms.events.clear()
        world.harms.outages.clear()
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
    def of(cls, operation):
        with new_world() as world:
            trial = operation.start(world)
            outcome = trial.run()
            assert outcome.is_success is (operation.obstacle is None), outcome.result
            assert not (outcome.is_success and _missing(trial)), _missing(trial)
            assert trial.effects and not world.memory.problems
            return cls(operation, outcome, [*world.memory.remote_calls], world.harms.events, world.harms.outages)

    @property
    def faults(self):
        return [Fault(call, kind) for call in self.calls for kind in Kind]

    def judge(self, fault):
        """Return what is wrong with the run that meets this fault."""
        with new_world() as world:
            trial = self.operation.start(world)
            world.memory.fault = fault
            try:
                return [*self._find_problems(world, trial), *world.memory.problems]
            except (Exception, pytest.fail.Exception) as error:
                return [f"it crashed: {error!r}"]

    def _find_problems(self, world, trial):
        outcome = trial.run()
        if not world.memory.hits:
            yield "the run never made this call"
        if trial.assumption and trial.assumption in outcome.result:
            return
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
        is_finished = outcome.is_success and all(effect.is_left_to_user for effect in missing)
        if not (self.operation.obstacle or is_finished):
            yield from self._repeat(world, trial)

    def _repeat(self, world, trial):
        world.memory.clear_fault()
        world.memory.clock.advance(_PAUSE)
        world.harms.events.clear()
        outcome = trial.run()
        if not outcome.is_success:
            yield f"the repetition failed: {outcome.result[-400:]}"
            return
        for harm in sorted(world.harms.events - self.harms):
            yield f"only in the repetition: {harm}"
        for effect in _missing(trial):
            if not (effect.is_left_to_user and effect.is_admitted_by(outcome)):
                yield f"the repetition succeeded, but this is untrue: {effect.description}"


def _missing(trial):
    return [effect for effect in trial.effects if not effect.is_there()]
