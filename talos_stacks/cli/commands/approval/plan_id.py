"""The ID with which a user approves the plans of a workflow run."""

import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from talos_stacks.cli.deployed import backend
from talos_stacks.cli.project.stack import StackRef
from talos_stacks.core.errors import CliError
from talos_stacks.engine.saved_plans.plan_origin import digest_state
from talos_stacks.state import StateIndex

_DIGEST_LENGTH = 12
_FORMAT = re.compile(rf"([1-9][0-9]*)-([1-9][0-9]*)-([0-9a-f]{{{_DIGEST_LENGTH}}})")


@dataclass(frozen=True)
class PlanId:
    """One set of plans. A repeated job makes other plans, and so has another ID."""

    run: str
    attempt: str
    states: str
    """The digest of the states that the plans start from."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read an ID that a user has pasted. Raises CliError."""
        match = _FORMAT.fullmatch(text.strip())
        if match is None:
            raise CliError(
                f"{text!r} is not a plan ID such as 8123456789-1-5f2c9e01ab34; copy it from the summary of the run"
                " that made the plans"
            )
        return cls(*match.groups())

    def __str__(self) -> str:
        """The ID as users see it."""
        return f"{self.run}-{self.attempt}-{self.states}"


def digest_states(stacks: Sequence[StackRef]) -> str:
    """Return one digest of the stacks' states. Raises CliError."""
    return _digest({stack.name: digest_state(StateIndex(backend.resources(stack))) for stack in stacks})


def has_current_states(plan: PlanId, stacks: Sequence[StackRef]) -> bool:
    """Return whether the ID names the current states. Releases up to 0.8.0 digested them whole. Raises CliError."""
    if plan.states == digest_states(stacks):
        return True
    return plan.states == _digest({stack.name: backend.resources(stack) for stack in stacks})


def _digest(states: object) -> str:
    return hashlib.sha256(json.dumps(states, sort_keys=True).encode()).hexdigest()[:_DIGEST_LENGTH]
