"""Ports that are open while the engine works. Whole runs are in tests/e2e/test_staging.py."""

import sys
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from talos_stacks.clients.scaleway.gateway import Port
from talos_stacks.pulumi_cli import port_forwards as door
from talos_stacks.pulumi_cli.port_forwards import Door, DoorError
from talos_stacks.topology import ScalewaySettings, load
from tests.topology.stacks import valid

PORTS = frozenset({Port(50011, "172.16.20.11", 50000)})


class Gateway:
    """One that fails now and then, and remembers which ports are open."""

    def __init__(self, *failing: str) -> None:
        self.failing = list(failing)
        self.there: set[Port] = set()

    async def open(self, wanted: Collection[Port]) -> str:
        self._fail("open")
        self.there |= set(wanted)
        return ""

    async def shut(self, wanted: Collection[Port]) -> int:
        self._fail("shut")
        found, self.there = self.there & set(wanted), self.there - set(wanted)
        return len(found)

    def _fail(self, call: str) -> None:
        if call in self.failing:
            self.failing.remove(call)
            raise DoorError("out of reach")


def door_to(gateway: Gateway, monkeypatch: pytest.MonkeyPatch) -> Door:
    @asynccontextmanager
    async def reached(*_: object) -> AsyncIterator[Gateway]:
        yield gateway

    monkeypatch.setattr(door, "_gateway", reached)
    monkeypatch.setattr(door, "_PACE", 0.01)
    settings = load(valid("scaleway")).platform
    assert isinstance(settings, ScalewaySettings)
    return Door("demo", settings, PORTS, "key")


async def run(found: Door, does: str = "", folder: Path | None = None) -> int:
    return await found.around([sys.executable, "-c", does], folder, {})


async def test_ports_are_shut_however_the_engine_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    gateway = Gateway("shut")  # the next try works
    interrupted = "import os, signal; os.kill(os.getppid(), signal.SIGINT)"
    for does, code in {"": 0, "raise SystemExit(7)": 7, interrupted: 0}.items():
        assert await run(door_to(gateway, monkeypatch), does) == code
        assert gateway.there == set()


async def test_a_port_that_cannot_be_shut_is_said_loudly_and_fails_the_run(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    assert await run(door_to(Gateway(*["shut"] * 9), monkeypatch)) == 1
    said = capfd.readouterr().err
    assert "THE MACHINES OF demo MAY STILL BE OPEN TO THE WHOLE INTERNET" in said and "make recover STACK=demo" in said


async def test_nothing_begins_where_no_port_can_be_opened(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with pytest.raises(DoorError, match="out of reach"):
        await run(door_to(Gateway("open"), monkeypatch), folder=tmp_path / "nowhere")
