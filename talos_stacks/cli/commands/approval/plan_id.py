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
    states = {stack.name: digest_state(StateIndex(backend.resources(stack))) for stack in stacks}
    return hashlib.sha256(json.dumps(states, sort_keys=True).encode()).hexdigest()[:_DIGEST_LENGTH]
