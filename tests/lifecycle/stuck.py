"""Shorten waits that a test has made hopeless."""

import contextlib
import re
import time

import pytest

from talos_stacks.lifecycle.health.unmet import Unmet

_PERSISTS = 0.5  # seconds


@contextlib.contextmanager
def stuck_on(pattern):
    """Make a wait fail as it would at its timeout, once it has observed ``pattern`` for half a second.

    Use it only for a state that the test has set up and that cannot pass by itself. Other waits keep their timeouts.
    """
    match_times = []

    def is_final(unmet):
        if re.search(pattern, f"{unmet.waiting_for}; last seen: {unmet.seen}"):
            match_times.append(time.monotonic())
            if match_times[-1] - match_times[0] >= _PERSISTS:
                return True
        return vars(unmet)["final"]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Unmet, "final", property(is_final, lambda unmet, final: vars(unmet).update(final=final)))
        yield
