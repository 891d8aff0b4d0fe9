"""`up --yes` from a checkout whose stack file has no key, with a backend that lacks the stack."""

import asyncio
import json
from pathlib import Path

import pytest

from talos_stacks.clients.talos.tls import demands_certificate
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.stack import PulumiStack
from tests.cli.machines import Commands
from tests.cli.updates import fake_updates
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio]


async def test_stack_is_created_only_while_no_machine_is_configured(
    lab: Lab, tmp_path: Path, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(_: PulumiStack) -> None:
        raise PulumiError("error: no stack named 'demo' found")

    async def creates_stack() -> tuple[bool, str]:
        (fake_pulumi / "arguments").write_text("")
        _, _, err = await commands.run("up", "--yes", "--skip-preview")
        return "stack select --create" in (fake_pulumi / "arguments").read_text(), err

    monkeypatch.setattr(PulumiStack, "deployment", fail)
    fake_updates(monkeypatch)
    (fake_pulumi / "whoami").write_text(json.dumps({"url": "gs://state"}))
    (fake_pulumi / "stack").touch()
    commands = Commands(lab, tmp_path / "checkout")
    machine = await lab.in_maintenance("w1", 21)
    assert (await creates_stack())[0]

    installer = machine.session
    await lab.apply(machine, lab.configuration("w1", "controlplane"))
    await until(lambda: machine.session not in (None, installer), "the boot of the installed Talos")
    await until(lambda: lab.is_reachable(machine), "the configured node's API")
    is_created, err = await creates_stack()
    assert not is_created and f"a configured Talos node answers at {lab.network}.21:50000" in err

    commands.cluster["versions"]["talos"] = "newest"
    is_created, err = await creates_stack()
    assert not is_created and "versions.talos" in err


async def test_port_forward_without_a_machine_is_no_configured_node() -> None:
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as server:
        assert not await demands_certificate(*server.sockets[0].getsockname())
