"""The phases of a reboot and of a reset: as the timelines recorded them, and as a simulated machine shows them."""

import itertools
import re
from dataclasses import dataclass

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from tests.contract.recordings import load

DOWN, MAINTENANCE = "down", "maintenance"


@dataclass(frozen=True)
class Phase:
    """What a client sees when a machine enters a stage, goes down or comes up in maintenance mode."""

    stage: str
    is_ready: bool = False
    is_etcd_up: bool = False


def recorded_phases(name: str) -> list[Phase]:
    """Return the phases of a timeline in their order."""
    rows = map(_of_row, load(name)["timeline"])
    return [next(group) for _, group in itertools.groupby(rows, lambda phase: phase.stage)]


async def observe_phase(address: str, credentials: Credentials) -> Phase:
    """Query a machine as the timelines did."""
    try:
        async with Client(address, credentials) as client:
            status, etcd = await client.machine_status(), (await client.services()).get("etcd")
            return Phase(status.stage.name.lower(), status.ready, etcd is not None and etcd.up)
    except TalosError as error:
        if error.code is not Code.UNAUTHENTICATED:
            return Phase(DOWN)
    try:
        async with Client(address, None) as client:
            await client.version()
    except TalosError:
        return Phase(DOWN)
    return Phase(MAINTENANCE)


def _of_row(row: dict[str, str]) -> Phase:
    if stage := re.search(r"Stage\.(\w+)", row["status"]):
        return Phase(stage[1].lower(), "ready=True" in row["status"], "state='Running', healthy=True" in row["etcd"])
    is_maintenance = row["status"].startswith("UNAUTHENTICATED") and row["anonymous version"].startswith("'v")
    return Phase(MAINTENANCE if is_maintenance else DOWN)
