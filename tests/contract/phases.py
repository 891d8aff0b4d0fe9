"""The phases of a reboot, a reset and an upgrade: as they were recorded, and as a simulated machine shows them."""

import itertools
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from talos_stacks.clients.talos.models import Stage
from tests.contract.recordings import load
from tests.simulator.machine.lab import has_booted, until

DOWN, MAINTENANCE = "down", "maintenance"


@dataclass(frozen=True)
class Phase:
    """What a client sees when a machine enters a stage, goes down or comes up in maintenance mode."""

    stage: str
    is_ready: bool = False
    is_etcd_up: bool = False


def recorded_phases(name: str) -> list[Phase]:
    """Return the phases of a timeline in their order."""
    recording = load(name)
    if "timeline" in recording:
        rows = map(_of_row, recording["timeline"])
        return [next(group) for _, group in itertools.groupby(rows, lambda phase: phase.stage)]
    # These recordings also show a running machine that is not ready yet, and `follow` waits until it is.
    rows = (phase for phase in map(_of_poll, recording["seen"]) if phase.stage != "running" or phase.is_ready)
    return [next(group) for _, group in itertools.groupby(rows, lambda phase: phase.stage)]


async def follow(lab, machine, name: str, start: Callable[[], Awaitable[object]], configure=None) -> list[Phase]:
    """Start a reboot or a reset, and observe the machine while a fault holds it in each recorded phase in turn."""
    observe = partial(observe_phase, machine.hardware.address, lab.credentials())

    async def has_reached(stage: str) -> bool:
        if stage == "running":
            return await is_ready(lab, machine)
        return machine.stage == "hangs" if stage == DOWN else (await observe()).stage == stage

    def release() -> None:
        for fault in ("never-back", "hangs"):
            lab.faults.clear(machine.name, fault)

    phases = [await observe()]
    for before, phase in itertools.pairwise(recorded_phases(name)):
        release()
        if phase.stage == DOWN:
            lab.faults.set(machine.name, "never-back")
        elif phase.stage not in (MAINTENANCE, "running"):
            lab.faults.set(machine.name, "hangs", stage=Stage[phase.stage.upper()].value)
        if len(phases) == 1:
            await start()
        elif before.stage == MAINTENANCE:
            await configure()
        await until(partial(has_reached, phase.stage), f"{name}: {phase.stage} follows {before.stage}")
        phases.append(await observe())
    release()
    return phases


async def is_ready(lab, machine) -> bool:
    """Return whether a machine reports that it is ready, and runs its API server if it has one."""
    if not (await observe_phase(machine.hardware.address, lab.credentials())).is_ready or not has_booted(machine):
        return False
    return machine.session.kubeapi is None or machine.session.kubeapi.running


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


def _of_poll(row) -> Phase:
    return Phase(DOWN) if "error" in row else Phase(row["stage"].lower(), row["ready"], row["etcd"])
