"""What an operator does to a machine: with the real ``talosctl`` where it is installed, else by the same calls."""

import json
import sys

from tests.e2e.support.rehearsal import Rehearsal
from tests.programs import find_program
from tests.waiting import eventually

TALOSCTL = find_program("talosctl")
CALL = """
import asyncio, json, os, sys
from pathlib import Path
from cli.running import talosconfig
from talosapi import Client

async def call(address):
    async with Client(address, talosconfig(Path(os.environ["TALOSCONFIG"]))) as client:
        return await client.{call}

print(json.dumps([asyncio.run(call(address)) for address in sys.argv[1:]]))
"""


def talosctl(rehearsal: Rehearsal, name: str, *arguments: str) -> str:
    """Run the real one for a node, and return what it printed."""
    _log_in(rehearsal)
    return rehearsal.command(str(TALOSCTL), *arguments, "--nodes", rehearsal.node(name)["address"])


def reset(rehearsal: Rehearsal, name: str) -> None:
    """Let a machine leave etcd and be wiped, and wait until it is in maintenance mode."""
    _do(rehearsal, name, ("reset", "--reboot", "--wait=false"), "reset(graceful=True, reboot=True)", until="boot")


def upgrade(rehearsal: Rehearsal, name: str, image: str) -> None:
    """Have a machine install an image and reboot, and wait until it runs again."""
    rehearsal.fault(name, "reboot-late", seconds=400)  # talosctl misses a reboot of less than a second
    _do(rehearsal, name, ("upgrade", "--image", image, "--timeout", "2m"), f"upgrade({image!r})", until="running")
    rehearsal.clear(name, "reboot-late")


def extensions(rehearsal: Rehearsal) -> list[list[str]]:
    """Return the extensions that each node says it runs."""
    names = (node["name"] for node in rehearsal.topology["nodes"])
    found: list[list[str]] = json.loads(_call(rehearsal, "extensions()", *names))
    return found


def _do(rehearsal: Rehearsal, name: str, arguments: tuple[str, ...], call: str, *, until: str) -> None:
    before = len(rehearsal.journal())
    if TALOSCTL:
        talosctl(rehearsal, name, *arguments)
    else:
        _call(rehearsal, call, name)

    def happened() -> bool:
        return any((entry["event"], entry["machine"]) == (until, name) for entry in rehearsal.journal()[before:])

    eventually(happened, what=f"{until} of {name}")


def _call(rehearsal: Rehearsal, call: str, *names: str) -> str:
    _log_in(rehearsal)
    addresses = (rehearsal.node(name)["address"] for name in names)
    return rehearsal.command(sys.executable, "-c", CALL.format(call=call), *addresses)


def _log_in(rehearsal: Rehearsal) -> None:
    file = rehearsal.run.folder / "talosconfig"
    file.touch(mode=0o600)
    file.write_text(rehearsal.outputs(secrets=True)["talosconfig"])
