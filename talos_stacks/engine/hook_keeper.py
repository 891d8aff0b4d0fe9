"""The process that runs the hooks that an update still owes when it ends.

The program cannot do it, because Pulumi kills it a few seconds after a failure or Ctrl-C, and because it may end while
the provider still changes a node. Like the port keeper, this process has a session of its own and inherits the
program's stderr, which Pulumi prints and reads to its end. So Pulumi waits for it, and keeps the stack's lock.

The program sends pickles: a `Handover` whenever it knows more, and a `Result` if the update was only stopped.
"""

import asyncio
import contextlib
import os
import pickle
import signal
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import IO

from talos_stacks.clients.talos import Credentials, address_map
from talos_stacks.core import run_log
from talos_stacks.core.internal_variables import RUN_LOG
from talos_stacks.core.progress import EventKind, ProgressEvent
from talos_stacks.core.secrets.masking import add_secrets, known_secrets, mask
from talos_stacks.engine.engine import start_keeper
from talos_stacks.engine.launcher import STOP_SIGNALS
from talos_stacks.engine.processes import is_running
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.hooks import this_run
from talos_stacks.lifecycle.hooks.gate import HookGate
from talos_stacks.lifecycle.hooks.spec import Hooks, Result, Supplies
from talos_stacks.lifecycle.node.spec import NodeRef

_COMMAND = (sys.executable, "-P", "-m", "talos_stacks.engine.hook_keeper")
_POLL_SECONDS = 0.05


@dataclass(frozen=True)
class Handover:
    """All that ending a rollout takes. The defaults are those of the calling process."""

    hooks: Hooks
    control_planes: Sequence[NodeRef]
    credentials: Credentials = field(repr=False)
    supplies: Supplies = field(default_factory=this_run.supplies)
    forwards: Mapping[str, str] = field(default_factory=address_map.in_use)
    proxies: address_map.Proxies = field(default_factory=address_map.proxies_in_use)
    public: Mapping[str, str] = field(default_factory=address_map.public_in_use)
    secrets: frozenset[str] = field(default_factory=known_secrets, repr=False)

    def gate(self, wait_options: WaitOptions) -> HookGate:
        return HookGate(self.control_planes, self.credentials, wait_options, self.hooks)


class HookKeeper:
    """A running keeper. It begins its work once this process and all of Pulumi's steps have ended."""

    def __init__(self, engine_processes: Sequence[int], log: Path) -> None:
        self._process = start_keeper([*_COMMAND, *map(str, engine_processes)], {**os.environ, RUN_LOG: str(log)})

    def send(self, message: Handover | Result) -> None:
        assert self._process.stdin  # noqa: S101 - it is a pipe
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.write(pickle.dumps(message))
            self._process.stdin.flush()


def _read_all(messages: IO[bytes]) -> tuple[Handover | None, Result]:
    """Return the last word of the program, once it has exited."""
    handover, result = None, Result.FAILED
    with contextlib.suppress(EOFError, pickle.UnpicklingError):  # A kill can cut the last message.
        while True:
            message = pickle.load(messages)  # noqa: S301 - only the parent process has this pipe
            if isinstance(message, Result):
                result = message
            else:
                handover = message
    return handover, result


async def _keep(handover: Handover, result: Result, pulumi: int, language_host: int) -> None:
    """Pulumi stops its language host after its last step. If Pulumi is killed, the hooks are left to the next run."""
    while is_running(language_host) and is_running(pulumi):
        await asyncio.sleep(_POLL_SECONDS)
    add_secrets(handover.secrets)
    this_run.supply(handover.supplies)
    address_map.use(handover.forwards, handover.proxies, handover.public)
    ending = asyncio.create_task(handover.gate(WaitOptions(report=_report)).abandon_rollout(result=result))
    while not ending.done() and is_running(pulumi):
        await asyncio.wait([ending], timeout=_POLL_SECONDS)
    ending.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await ending


def _report(line: str) -> None:
    """Print an activity as a note, because the user must see why Pulumi has not exited yet."""
    run_log.log_message(line)
    event = ProgressEvent.parse(line)
    if event.kind is EventKind.ACTIVITY:
        event = replace(event, kind=EventKind.NOTICE)
    if event.kind is not EventKind.HEARTBEAT:
        with contextlib.suppress(BrokenPipeError):
            os.write(sys.stderr.fileno(), f"{mask(event.format())}\n".encode())


def main() -> None:
    for number in STOP_SIGNALS:  # A CI runner may signal every process of a canceled job.
        signal.signal(number, lambda *_: None)
    run_log.start("hooks")
    pulumi, language_host = map(int, sys.argv[1:])
    handover, result = _read_all(sys.stdin.buffer)
    if handover:
        asyncio.run(_keep(handover, result, pulumi, language_host))


if __name__ == "__main__":
    main()
