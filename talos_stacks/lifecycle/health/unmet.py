"""The results of a health condition that does not hold, and of a query that got no answer."""

import math
from dataclasses import dataclass
from typing import NoReturn

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.errors import EndpointError


@dataclass(frozen=True)
class Unmet:
    """A condition that does not hold: the observation, a hint, and a description of the awaited condition."""

    seen: str
    hint: str
    waiting_for: str = ""
    final: bool = False
    """Waiting cannot help, because the configuration itself is at fault."""
    final_after: float = math.inf
    """Seconds after which it is final, if every poll until then has had the same value here."""
    is_endpoint_failure: bool = False
    """No Talos endpoint responded, so nothing is known about the node."""


@dataclass(frozen=True)
class Unknown(Unmet):
    """The result of a guard's query that got no answer. ``seen`` is the reason.

    It has no truth value, so that nobody takes it for a "no". Pass the query to `poll_until`, which repeats it and then
    fails, or pass the result to `assume`, which warns.
    """

    @classmethod
    def from_error(cls, error: Exception, waiting_for: str = "an answer") -> Unknown:
        """Return the result of a query that has raised an error of a client."""
        if isinstance(error, NotReady):
            return cls(error.seen, error.hint, waiting_for, is_endpoint_failure=error.is_endpoint_failure)
        if isinstance(error, TalosError):
            hint = error.hint or "check the node's console"
            return cls(error.message, hint, waiting_for, is_endpoint_failure=isinstance(error, EndpointError))
        return cls(str(error), "check the connection, and try again", waiting_for)

    def __bool__(self) -> NoReturn:
        raise TypeError(f"an unknown result is neither true nor false: {self.seen}")
