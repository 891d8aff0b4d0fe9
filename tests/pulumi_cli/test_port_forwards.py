"""Gateway ports that are open while Pulumi runs. tests/e2e/test_staging.py covers complete updates."""

import os
import sys
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from http import HTTPStatus
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.clients.scaleway.gateway import PortForward
from talos_stacks.pulumi_cli import port_forwards
from talos_stacks.pulumi_cli.gateway import PortForwardError
from talos_stacks.pulumi_cli.launcher import Launch
from talos_stacks.pulumi_cli.port_forwards import PortForwards
from talos_stacks.pulumi_cli.scaleway_gateway import ScalewayGateway
from talos_stacks.topology import load
from tests.topology.stacks import valid

PORTS = frozenset({PortForward(50011, "172.16.20.11", 50000)})


class FakeGateway:
    """A fake gateway that tracks its open ports. Each name in ``failing`` makes one call of that method fail."""

    def __init__(self, *failing: str) -> None:
        self.failing = list(failing)
        self.open_ports: set[PortForward] = set()

    async def open(self, ports: Collection[PortForward]) -> str:
        self._fail("open")
        self.open_ports |= set(ports)
        return ""

    async def close(self, ports: Collection[PortForward]) -> int:
        self._fail("shut")
        closed, self.open_ports = self.open_ports & set(ports), self.open_ports - set(ports)
        return len(closed)

    def _fail(self, call: str) -> None:
        if call in self.failing:
            self.failing.remove(call)
            raise ScalewayError(HTTPStatus.SERVICE_UNAVAILABLE, "out of reach")


def forwards_for(gateway: FakeGateway, monkeypatch: pytest.MonkeyPatch) -> PortForwards:
    @asynccontextmanager
    async def connect(*_: object) -> AsyncIterator[FakeGateway]:
        yield gateway

    monkeypatch.setattr(ScalewayGateway, "_connect", connect)
    monkeypatch.setattr(port_forwards, "_POLL_SECONDS", 0.01)
    return PortForwards("demo", ScalewayGateway(load(valid("scaleway")), "key"), PORTS)


async def run(forwards: PortForwards, program: str = "", folder: Path | None = None) -> int:
    return await forwards.run(Launch([sys.executable, "-c", program], os.environ, folder))


async def test_ports_are_closed_however_pulumi_exits(monkeypatch: pytest.MonkeyPatch) -> None:
    gateway = FakeGateway("shut")  # the second attempt succeeds
    for program, code in {"": 0, "raise SystemExit(7)": 7}.items():
        assert await run(forwards_for(gateway, monkeypatch), program) == code
        assert gateway.open_ports == set()
    with pytest.raises(KeyboardInterrupt):
        await run(forwards_for(gateway, monkeypatch), "import os, signal; os.kill(os.getppid(), signal.SIGINT)")
    assert gateway.open_ports == set()


async def test_failure_to_close_ports_warns_and_fails_the_run(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    assert await run(forwards_for(FakeGateway(*["shut"] * 9), monkeypatch)) == 1
    err = capfd.readouterr().err
    assert (
        "THE NODES OF demo MAY STILL BE OPEN TO THE WHOLE INTERNET" in err
        and "talos-stacks recover --stack demo" in err
    )


async def test_rejected_key_is_not_tried_again_to_close_the_ports(monkeypatch: pytest.MonkeyPatch) -> None:
    gateway = FakeGateway()
    gateway.close = AsyncMock(side_effect=ScalewayError(HTTPStatus.UNAUTHORIZED, "authentication is denied"))
    with pytest.raises(PortForwardError, match=r"MAY STILL BE OPEN.*authentication is denied"):
        await forwards_for(gateway, monkeypatch).close()
    assert gateway.close.await_count == 1


async def test_pulumi_does_not_start_if_ports_cannot_open(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with pytest.raises(PortForwardError, match="out of reach"):
        await run(forwards_for(FakeGateway("open"), monkeypatch), folder=tmp_path / "nowhere")
