"""Poll for a condition, so that no test sleeps for a fixed time."""

import time
from collections.abc import Callable


def eventually[T](
    condition: Callable[[], T], *, within: float = 90.0, what: str = "the condition", every: float = 0.02
) -> T:
    """Poll ``condition`` until it returns something true and return that; fail after ``within`` seconds."""
    deadline = time.monotonic() + within
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {within} s waiting for {what}")
        time.sleep(every)
