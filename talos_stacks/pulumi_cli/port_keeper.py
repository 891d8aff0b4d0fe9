"""The process that opens and closes a gateway's ports for the program or the provider under plain Pulumi (ADR 47).

They cannot do it themselves: after a failure or Ctrl-C, Pulumi kills a plugin's process group within five seconds,
and closing takes one API call for each port. The keeper has a session of its own, so it survives that. It inherits the
plugin's stderr, which Pulumi prints and reads to its end before it exits (``Plugin.Close`` in
pkg/resource/plugin/plugin.go). So Pulumi waits until the ports are closed, and shows a failure to close them.

The owner writes the request as one line, and an empty line to close the ports. The keeper answers the request with an
error as JSON, which is empty once the ports are open.
"""

import asyncio
import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from talos_stacks.masking import add_secrets, mask
from talos_stacks.pulumi_cli.engine import Engine
from talos_stacks.pulumi_cli.gateway import PortForwardError
from talos_stacks.pulumi_cli.plain_hints import address_plain_hints
from talos_stacks.pulumi_cli.port_forwards import PortForwards
from talos_stacks.pulumi_cli.processes import is_running
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.topology import load

_COMMAND = (sys.executable, "-P", "-m", "talos_stacks.pulumi_cli.port_keeper")
_POLL_SECONDS = 0.1
_LONGEST_STEPS_SECONDS = 600.0
"""How long the ports stay open for the steps that Pulumi still runs after the program has failed."""


class PortKeeper:
    """A running keeper. If ``close`` is never called, it closes the ports when Pulumi stops."""

    def __init__(self, process: "subprocess.Popen[bytes]") -> None:
        self._process = process

    @classmethod
    async def open(cls, engine: Engine, cluster: Mapping[str, Any], secret: str, *, is_update: bool) -> Self:
        """Open the ports of a stack file's ``cluster``, for an update or a destroy. Raises PortForwardError."""
        # A clone has no installed package.
        paths = filter(None, (str(Path(__file__).parents[2]), engine.environment.get("PYTHONPATH")))
        process = subprocess.Popen(
            _COMMAND,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**engine.environment, "PYTHONPATH": os.pathsep.join(paths)},
            start_new_session=True,
        )
        request = {
            "executable": str(engine.stack.executable),
            "stack": engine.stack.name,
            "folder": str(engine.stack.folder or ""),
            "processes": engine.processes,
            "cluster": cluster,
            "secret": secret,
            "isUpdate": is_update,
        }
        keeper = cls(process)
        if error := await asyncio.to_thread(keeper._ask, request):
            await asyncio.to_thread(process.communicate)
            raise PortForwardError(error)
        return keeper

    async def close(self) -> None:
        """Close the ports. Raises PortForwardError, after the keeper has printed the cause."""
        await asyncio.to_thread(self._process.communicate, b"\n")
        if self._process.returncode:
            raise PortForwardError("THE GATEWAY'S PORTS MAY STILL BE OPEN; run the same command again to close them")

    def _ask(self, request: Mapping[str, Any]) -> str:
        assert self._process.stdin and self._process.stdout  # noqa: S101 - both are pipes
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.write(f"{json.dumps(request)}\n".encode())
            self._process.stdin.flush()
        answer = self._process.stdout.readline()
        return str(json.loads(answer)) if answer else "the process that opens the gateway's ports has crashed"


async def _keep(stack: PulumiStack, request: Mapping[str, Any]) -> None:
    """Keep the ports open until they are released. Raises PortForwardError if they may still be open."""
    release = asyncio.create_task(_wait_for_release(request["processes"]))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, release.cancel)
    try:
        topology = load(request["cluster"])
        forwards = PortForwards.of(stack, topology, request["secret"], is_update=request["isUpdate"])
        await forwards.gateway.expect_stale_state(topology, is_update=request["isUpdate"])
        last_message = await forwards.open_or_close()
    except PortForwardError as error:
        if not _answer(str(error)):
            raise
        return
    _answer("")
    await forwards.keep_open_until(release, last_message)


def _answer(error: str) -> bool:
    """Answer the request, and return whether the owner is still there."""
    try:
        os.write(sys.stdout.fileno(), f"{json.dumps(error)}\n".encode())
    except BrokenPipeError:
        return False
    return True


async def _wait_for_release(processes: Sequence[int]) -> None:
    """Wait until the owner asks to close the ports, or until Pulumi runs no more steps."""
    loop, owner = asyncio.get_running_loop(), asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(owner), sys.stdin)

    async def wait_for_owner() -> None:
        if not await owner.readline():  # It has exited, but a provider may be in the middle of a node's upgrade.
            await asyncio.sleep(_LONGEST_STEPS_SECONDS)

    waiting = asyncio.create_task(wait_for_owner())
    while not waiting.done() and all(map(is_running, processes)):
        await asyncio.wait([waiting], timeout=_POLL_SECONDS)


def main() -> int:
    """Serve one request, and return 1 if a port may still be open."""
    request = json.loads(sys.stdin.readline())
    add_secrets([request["secret"]])
    stack = PulumiStack(Path(request["executable"]), request["stack"], Path(request["folder"]))
    try:
        asyncio.run(_keep(stack, request))
    except PortForwardError as error:
        sys.stderr.write(address_plain_hints(stack.short_name, f"error: {mask(str(error))}\n"))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
