"""The result of a health condition that does not hold."""

import math
from dataclasses import dataclass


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
