"""The log of all calls to the cluster, and the hooks that run around them."""

import asyncio
import inspect
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase

import pytest

ALWAYS = math.inf


@dataclass(frozen=True)
class Call:
    """A call such as `Reset w1`, `MachineStatuses cp1`, `cordon w1`, `evict app-w1` or `list pods`.

    ``server`` is the machine that got it. ``request`` is the protobuf message or the JSON body, and ``query``
    has the parameters of a URL.
    """

    name: str
    target: str
    server: str
    request: object
    is_change: bool
    query: Mapping = frozendict()

    def __str__(self):
        return f"{self.name} {self.target}"

    def matches(self, pattern):
        """A pattern is the call's name, or a glob for its name and target."""
        return pattern == self.name or fnmatchcase(str(self), pattern)


@dataclass
class _Hook:
    pattern: str
    action: Callable
    times: float
    skip: int


class CallLog:
    """``calls`` has every call that has reached a machine. ``changes`` names the successful ones that change something.

    A hook lets ``skip`` matching calls pass, and then runs for the next ``times``. It has no argument and may be async.
    """

    def __init__(self):
        self.calls = []
        self.changes = []
        self.problems = []
        self.max_calls = 5000
        self._before = []
        self._after = []
        self._attempts = 0

    def requests(self, pattern):
        """Return the requests of the matching calls, including those that have failed."""
        return [call.request for call in self.calls if call.matches(pattern)]

    def before(self, pattern, action, *, times=1, skip=0):
        self._before.append(_Hook(pattern, action, times, skip))

    def after(self, pattern, action, *, times=1, skip=0):
        self._after.append(_Hook(pattern, action, times, skip))

    def fail(self, pattern, error, *, times=ALWAYS, skip=0, takes_effect=False):
        """Raise an error, such as one from errors.py. With ``takes_effect``, only the response is lost."""

        def throw():
            raise error.with_traceback(None)

        (self.after if takes_effect else self.before)(pattern, throw, times=times, skip=skip)

    def hang(self, pattern, *, times=ALWAYS, skip=0):
        self.before(pattern, hang, times=times, skip=skip)

    def clear_hooks(self):
        self._before.clear()
        self._after.clear()

    def fail_test(self, problem):
        """Fail now, and again at the end of the test in case the code under test swallows the failure."""
        self.problems.append(problem)
        pytest.fail(problem)

    def count_attempt(self):
        self._attempts += 1
        if self._attempts > self.max_calls:
            self.fail_test(f"more than {self.max_calls} calls")

    async def serve(self, call, handler):
        """Return the result of ``handler()``, with the hooks around it."""
        self.calls.append(call)
        await _run_hooks(self._before, call)
        result = await _result_of(handler)
        if call.is_change:
            self.changes.append(str(call))
        await _run_hooks(self._after, call)
        return result


async def hang():
    await asyncio.Event().wait()


async def _run_hooks(hooks, call):
    for hook in [hook for hook in hooks if call.matches(hook.pattern)]:
        if hook.skip:
            hook.skip -= 1
        elif hook.times:
            hook.times -= 1
            await _result_of(hook.action)


async def _result_of(function):
    result = function()
    return await result if inspect.iscoroutine(result) else result
