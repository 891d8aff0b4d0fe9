"""What the keeper and its owner make of each other's messages and exits. test_port_keeper.py adds the real Pulumi."""

import io
import json
import os
import signal
import sys
from dataclasses import asdict
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from talos_stacks.engine.engine import Engine
from talos_stacks.engine.ports import port_keeper
from talos_stacks.engine.ports.port_forwards import Purpose
from talos_stacks.engine.ports.port_keeper import PortKeeper, PortRequest
from talos_stacks.engine.ports.port_leases import LeaseKind, Leases
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.gateway import PortForwardError
from tests.checkout import ROOT
from tests.engine.ports.gateways import ALL_PORTS, WORKER
from tests.engine.ports.keeper_thread import KeeperThread
from tests.engine.ports.memory_gateway import MemoryCloud

REQUEST = PortRequest({}, "not-a-key", Purpose.UPDATE)
DESCRIBE_ITSELF = """\
import os, sys
print('"%s"' % [os.getsid(0) == os.getpid(), *sys.argv[1:], os.environ["PYTHONPATH"], "not-a-key" in input()])
"""


@pytest.fixture
def cloud(virtual_clock, monkeypatch):
    return MemoryCloud(monkeypatch)


@pytest.fixture
def serve(cloud, monkeypatch):
    """Serve an owner that sends these messages and exits. No thread reads them, so that no virtual time passes."""
    monkeypatch.setattr(port_keeper, "threading", Mock(Thread=lambda target, **_: SimpleNamespace(start=target)))
    monkeypatch.setattr(port_keeper, "_POLL_SECONDS", 10)

    async def run(*messages, answers=None):
        text = "".join(f"{json.dumps(message)}\n" for message in messages)
        return await port_keeper.serve(cloud.stack, io.BytesIO(text.encode()), answers or io.BytesIO())

    return run


def request(cloud, purpose=Purpose.UPDATE, engine=()):
    return asdict(PortRequest(cloud.cluster, "not-a-key", purpose, engine))


async def test_owner_that_exits_before_it_asks_gets_no_ports(cloud, serve):
    assert await serve() == await serve({"resetting": []}) == 0 and not cloud.stack.deployment.called


@pytest.mark.parametrize(
    ("engine", "messages", "seconds"),
    [
        pytest.param([], [], 0, id="killed command"),
        pytest.param([], [{"process": 1}], 900, id="killed command with its Pulumi"),
        pytest.param([], [{"process": 1}, {"resetting": []}], 0, id="finished command"),
        pytest.param([1], [], 600, id="failed program"),
        pytest.param([1], [{"resetting": []}], 0, id="finished program"),
    ],
)
async def test_ports_stay_open_while_pulumi_may_need_them(
    cloud, serve, virtual_clock, monkeypatch, engine, messages, seconds
):
    monkeypatch.setattr(port_keeper, "is_running", lambda _: virtual_clock.now < 895)
    assert await serve(request(cloud, engine=engine), *messages) == 0
    assert (cloud.rules, virtual_clock.now) == (set(), pytest.approx(seconds))


async def test_keeper_does_not_close_ports_that_were_open_without_a_lease(cloud, serve):
    await cloud.opened(Purpose.UPDATE)
    cloud.drop_leases()
    assert await serve(request(cloud, Purpose.COMMAND), answers=(answers := io.BytesIO())) == 0
    assert (cloud.reachable, answers.getvalue()) == (ALL_PORTS, b'""\n')


@pytest.mark.parametrize("is_owner_gone", [False, True])
async def test_keeper_prints_its_error_only_if_the_owner_cannot(cloud, serve, capsys, is_owner_gone):
    cloud.errors["open"] = [PortForwardError("not-a-key is rejected")]
    answers = Mock(**{"write.side_effect": BrokenPipeError if is_owner_gone else None})
    assert await serve(request(cloud), answers=answers) == is_owner_gone
    printed = capsys.readouterr().err
    assert ("is rejected" in printed, "not-a-key" in printed, answers.write.call_count) == (is_owner_gone, False, 1)


@pytest.mark.parametrize("is_update", [True, False])
async def test_only_a_destroy_closes_the_ports_of_other_users(monkeypatch, is_update):
    cloud = MemoryCloud(monkeypatch)
    monkeypatch.setattr(port_keeper, "_start_process", KeeperThread)
    await Leases(cloud.user().gateway, [WORKER]).hold(LeaseKind.UPDATE)
    engine = Engine(cloud.stack, {}, (os.getpid(),))
    (await PortKeeper.open(engine, cloud.cluster, "not-a-key", is_update=is_update)).close()
    assert cloud.reachable == (ALL_PORTS if is_update else set())


@pytest.mark.parametrize("folder", [Path("project"), None])
def test_keeper_has_its_own_session_and_gets_the_credential_through_its_pipe(monkeypatch, folder):
    monkeypatch.setattr(port_keeper, "_COMMAND", (sys.executable, "-S", "-c", DESCRIBE_ITSELF))
    with pytest.raises(PortForwardError) as raised:
        PortKeeper(PulumiStack(Path("pulumi"), "acme/lab", folder), REQUEST, {"PYTHONPATH": "more"})
    assert str(raised.value) == str([True, "pulumi", "acme/lab", "project" if folder else "", f"{ROOT}:more", True])


def test_keeper_that_crashes_is_an_error(monkeypatch):
    monkeypatch.setattr(port_keeper, "_COMMAND", ("/bin/sh", "-c", "read request; exit 1"))
    with pytest.raises(PortForwardError, match="has crashed"):
        PortKeeper(PulumiStack(Path("pulumi"), "lab"), REQUEST, {})


def test_keeper_survives_the_signals_of_a_canceled_job(monkeypatch, tmp_path):
    async def serve(stack, *_):
        assert (stack.name, stack.folder) == ("lab", tmp_path)
        assert [handlers[number]() for number in (signal.SIGINT, signal.SIGTERM)] == [None, None]
        return 1

    handlers = {}
    monkeypatch.setattr(port_keeper, "signal", Mock(signal=handlers.__setitem__))
    monkeypatch.setattr(port_keeper, "serve", serve)
    arguments = ["", "pulumi", "lab", str(tmp_path)]
    with (tmp_path / "pipe").open("w+b") as pipe:
        monkeypatch.setattr(port_keeper, "sys", Mock(argv=arguments, stdin=pipe, stdout=pipe))
        assert port_keeper.main() == 1


def test_owner_that_is_interrupted_while_the_ports_open_waits_until_they_are_closed(monkeypatch):
    process = Mock(returncode=1, **{"stdout.readline.side_effect": KeyboardInterrupt})
    monkeypatch.setattr(port_keeper, "_start_process", lambda *_: process)
    with pytest.raises(KeyboardInterrupt):
        PortKeeper(PulumiStack(Path("pulumi"), "lab"), REQUEST, {})
    assert [call[0] for call in process.method_calls[-3:]] == ["stdin.write", "stdin.flush", "communicate"]
