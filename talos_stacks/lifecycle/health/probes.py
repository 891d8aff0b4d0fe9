"""Wait options for reading the current state, as opposed to waiting for a change."""

import math

from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions

NO_RETRY = Backoff(first=math.inf)
"""Ends a wait after its first poll."""

NODE_PROBE = WaitOptions(timeout=5)
"""For a query that is repeated for every node, so that an unreachable target must cost little."""
QUICK_PROBE = WaitOptions(timeout=10)
"""For a query that must not hold up a repair, or the report of an error."""
COMMAND_PROBE = WaitOptions(timeout=20, attempts=2)
"""For the few queries of a command that a user waits for."""
ONE_TRY = WaitOptions(timeout=10, backoff=NO_RETRY)
"""For a query whose result is only advice."""
ONE_SLOW_TRY = WaitOptions(timeout=40, backoff=NO_RETRY)
"""For a query whose failure can stop a rollout, so that a slow node must not count as a failed one."""
