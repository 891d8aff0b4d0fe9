"""The process that opens a gateway's ports and closes them again, for a command, the program or the provider.

They cannot do it themselves, because closing takes one API call for each port: Pulumi kills a plugin's process group
five seconds after a failure or Ctrl-C, and a command dies with its terminal. The keeper has a session of its own, so it
survives that. It inherits its owner's stderr. Pulumi prints a plugin's stderr and reads it to its end before it exits
(``Plugin.Close`` in pkg/resource/plugin/plugin.go). So it waits until the ports are closed, and shows a failure.

Each message is a line of JSON. The keeper answers the owner's first one with an error, which is empty once the ports
are open. Later messages name a Pulumi process that needs the ports, or ask to close them.
"""

import asyncio
import contextlib
import io
import json
import signal
import subprocess
import sys
import threading
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import IO, Any, Self

from talos_stacks.core import run_log
from talos_stacks.core.secrets.masking import add_secrets, mask
from talos_stacks.engine.engine import Engine, start_keeper
from talos_stacks.engine.launcher import STOP_SIGNALS
from talos_stacks.engine.plain_hints import address_plain_hints
from talos_stacks.engine.ports.port_forwards import PortForwards, Purpose
from talos_stacks.engine.processes import is_running
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.topology import load

_COMMAND = (sys.executable, "-P", "-m", "talos_stacks.engine.ports.port_keeper")
_POLL_SECONDS = 0.1
_LONGEST_STEPS_SECONDS = 600.0
"""How long the ports stay open for the steps that Pulumi still runs after the program has failed."""


@dataclass(frozen=True)
class PortRequest:
    """Asks for the ports of a stack file's ``cluster``. ``secret`` is the platform's credential."""

    cluster: Mapping[str, Any]
    secret: str = field(repr=False)
    purpose: Purpose
    engine_processes: Sequence[int] = ()
    """The processes of the ``Engine`` in which the owner runs. A command has none."""


class PortKeeper:
    """A running keeper. If ``close`` is never called, it closes the ports when its owner and Pulumi have stopped."""

    def __init__(self, stack: PulumiStack, request: PortRequest, environment: Mapping[str, str]) -> None:
        """Start the keeper, and wait until the ports are open. Raises PortForwardError."""
        self._process = _start_process(stack, environment)
        assert self._process.stdout  # noqa: S101 - it is a pipe
        try:
            self._send(asdict(request))
            answer = self._process.stdout.readline()
            error = json.loads(answer) if answer else "the process that opens the gateway's ports has crashed"
            if error:
                raise PortForwardError(error)
        except BaseException:
            with contextlib.suppress(PortForwardError):
                self.close()
            raise

    @classmethod
    async def open(cls, engine: Engine, cluster: Mapping[str, Any], secret: str, *, is_update: bool) -> Self:
        """Open the ports from within Pulumi, for an update or a destroy. Raises PortForwardError."""
        request = PortRequest(cluster, secret, Purpose.UPDATE if is_update else Purpose.DESTROY, engine.processes)
        return await asyncio.to_thread(cls, engine.stack, request, engine.environment)

    def keep_for(self, pid: int) -> None:
        """Keep the ports open for as long as a process runs, even if the owner is killed."""
        self._send({"process": pid})

    def close(self, resetting: Collection[str] = ()) -> None:
        """Close the ports; see ``Gateway.resetting``. Raises PortForwardError, after the keeper has printed why."""
        self._send({"resetting": list(resetting)})
        self._process.communicate()
        if self._process.returncode:
            raise PortForwardError("THE GATEWAY'S PORTS MAY STILL BE OPEN; close them with `talos-stacks recover`")

    def _send(self, message: Mapping[str, Any]) -> None:
        assert self._process.stdin  # noqa: S101 - it is a pipe
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.write(f"{json.dumps(message)}\n".encode())
            self._process.stdin.flush()


def _start_process(stack: PulumiStack, environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
    return start_keeper([*_COMMAND, str(stack.executable), stack.name, str(stack.folder or "")], environment)


class _Owner:
    """The process that has started the keeper."""

    def __init__(self, messages: IO[bytes], answers: IO[bytes]) -> None:
        self._messages = messages
        self._answers = answers

    async def read(self) -> dict[str, Any]:
        """Return the next message, or an empty one if the owner has exited."""
        line: Future[bytes] = Future()
        line.set_running_or_notify_cancel()

        def read_line() -> None:
            with contextlib.suppress(ValueError):  # The keeper has ended, and its pipe was closed before this began.
                line.set_result(self._messages.readline())

        # The process must be able to exit during this read, which a thread of asyncio would prevent.
        threading.Thread(target=read_line, daemon=True).start()
        message = await asyncio.wrap_future(line)
        return dict(json.loads(message)) if message else {}

    def answer(self, error: str) -> bool:
        """Answer the request, and return whether the owner is still there."""
        try:
            self._answers.write(f"{json.dumps(error)}\n".encode())
        except BrokenPipeError:
            return False
        return True


async def serve(stack: PulumiStack, messages: IO[bytes], answers: IO[bytes]) -> int:
    """Serve one request on unbuffered pipes, and return 1 if a port may still be open."""
    owner = _Owner(messages, answers)
    fields = await owner.read()
    if "purpose" not in fields:  # The owner was interrupted before it asked.
        return 0
    request = PortRequest(purpose=Purpose(fields.pop("purpose")), **fields)
    add_secrets([request.secret])
    try:
        await _keep(stack, request, owner)
    except PortForwardError as error:
        sys.stderr.write(address_plain_hints(stack.short_name, f"error: {mask(str(error))}\n"))
        return 1
    return 0


async def _keep(stack: PulumiStack, request: PortRequest, owner: _Owner) -> None:
    """Keep the ports open until they are released. Raises PortForwardError if they may still be open."""
    try:
        topology = load(request.cluster)
        forwards = PortForwards(stack, topology, request.secret, request.purpose)
        if request.engine_processes:
            await forwards.gateway.expect_stale_state(topology, is_update=request.purpose is Purpose.UPDATE)
        must_close = await forwards.open()
    except PortForwardError as error:
        if not owner.answer(str(error)):
            raise
        return
    owner.answer("")
    if must_close:
        release = _wait_for_release(owner, request.engine_processes, forwards.gateway.resetting)
        await forwards.keep_open_until(asyncio.create_task(release))


async def _wait_for_release(owner: _Owner, engine_processes: Sequence[int], resetting: set[str]) -> None:
    """Wait until the owner asks to close the ports, or until neither it nor Pulumi can need them."""
    processes = list(engine_processes)

    async def wait_for_owner() -> None:
        while message := await owner.read():
            if "resetting" in message:
                resetting.update(message["resetting"])
                return
            processes.append(message["process"])
        if engine_processes:  # The program has exited, but a provider may be in the middle of a node's upgrade.
            await asyncio.sleep(_LONGEST_STEPS_SECONDS)
        elif processes:  # The command was killed, but its Pulumi continues.
            await asyncio.Event().wait()

    waiting = asyncio.create_task(wait_for_owner())
    while not waiting.done() and all(map(is_running, processes)):
        await asyncio.wait([waiting], timeout=_POLL_SECONDS)


def main() -> int:
    # A CI runner may signal every process of a canceled job, but Pulumi needs the ports to finish its steps.
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    run_log.start("ports")
    executable, name, folder = sys.argv[1:]
    messages = io.FileIO(sys.stdin.fileno(), "r", closefd=False)
    answers = io.FileIO(sys.stdout.fileno(), "w", closefd=False)
    return asyncio.run(serve(PulumiStack(Path(executable), name, Path(folder)), messages, answers))


if __name__ == "__main__":
    sys.exit(main())
