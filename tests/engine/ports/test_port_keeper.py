"""The program's ports under the real Pulumi CLI, with a fake gateway."""

import json

import pytest

from tests.topology.stacks import valid
from tests.waiting import eventually

pytestmark = pytest.mark.slow

KEEPER = """\
import os, sys
from unittest.mock import AsyncMock
from talos_stacks.engine.ports import port_keeper
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.platforms.scaleway.gateway import ScalewayGateway

def logging(event):
    async def call(*_):
        if os.path.exists(f"cannot-{event}"):
            raise PortForwardError("the key is rejected", is_permanent=True)
        with open("events", "a") as file:
            print(event, file=file)
        return ""
    return call

ScalewayGateway.open, ScalewayGateway.close = logging("open"), logging("close")
ScalewayGateway.forwards, ScalewayGateway.add = AsyncMock(return_value=set()), AsyncMock(return_value=False)
sys.exit(port_keeper.main())
"""
PROGRAM = """\
import json, os, pathlib, signal, sys, threading, types
import psutil, pulumi
from talos_stacks.components.runtime.sdk import run_blocking
from talos_stacks.components.update.gateway_ports import open_gateway_ports
from talos_stacks.engine.ports import port_keeper
from talos_stacks.topology import load

port_keeper._COMMAND = (sys.executable, "keeper.py")
raw = json.loads(pathlib.Path("cluster.json").read_text())
run_blocking(open_gateway_ports(types.SimpleNamespace(topology=load(raw), settings=raw, config=pulumi.Config())))
engine = psutil.Process().parent().ppid()
"""
DELETION = """\
def log(_):
    with open("events", "a") as file:
        print("delete", file=file)

hooks = pulumi.ResourceHookBinding(after_delete=[pulumi.ResourceHook("log", log)])
if not os.path.exists("retire"):
    pulumi.Stash("node", input=1, opts=pulumi.ResourceOptions(hooks=hooks))
"""
UP = ("up", "--yes", "--skip-preview")


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "program"


@pytest.fixture
def ending_with(program, folder):
    def make(text):
        pulumi = program(PROGRAM + text)
        raw = valid("scaleway")
        raw["platform"]["talosApi"] = {"open": "during-up"}
        (folder / "cluster.json").write_text(json.dumps(raw))
        (folder / "keeper.py").write_text(KEEPER)
        (folder / "events").touch()
        pulumi("config", "set", "--secret", "scalewaySecretKey", "not-a-real-key")
        return pulumi

    return make


def events(folder):
    """Return the first occurrence of each event. The keeper repeats `open`."""
    return list(dict.fromkeys((folder / "events").read_text().split()))


def test_preview_opens_nothing_and_an_update_closes_the_ports_after_its_deletions(ending_with, folder):
    pulumi = ending_with(DELETION)
    assert pulumi("preview").returncode == 0 and events(folder) == []
    assert pulumi(*UP).returncode == 0 and events(folder) == ["open", "close"]
    (folder / "retire").touch()
    (folder / "events").write_text("")
    assert pulumi(*UP).returncode == 0 and events(folder) == ["open", "delete", "close"]


@pytest.mark.parametrize(
    "ending",
    [
        "raise pulumi.RunError('failed')",
        "os.kill(engine, signal.SIGINT); threading.Event().wait()",
        "os.killpg(0, signal.SIGKILL)",
    ],
    ids=["failure", "Ctrl-C", "killed with the language host"],
)
def test_ports_are_closed_before_pulumi_exits(ending, ending_with, folder):
    assert ending_with(ending)(*UP).returncode != 0
    assert events(folder) == ["open", "close"]


def test_ports_are_closed_after_pulumi_is_killed(ending_with, folder):
    assert ending_with("os.kill(engine, signal.SIGKILL)")(*UP).returncode != 0
    eventually(lambda: events(folder) == ["open", "close"], what="closed ports")


@pytest.mark.parametrize("ending", ["", "raise pulumi.RunError('failed')"])
def test_failure_to_close_is_shown_and_fails_the_update(ending, ending_with, folder):
    pulumi = ending_with(ending)
    (folder / "cannot-close").touch()
    result = pulumi(*UP)
    assert result.returncode != 0
    assert "MAY STILL BE OPEN TO THE WHOLE INTERNET: the key is rejected" in result.stdout + result.stderr


def test_failure_to_open_stops_before_any_change(ending_with, folder):
    pulumi = ending_with(DELETION)
    (folder / "cannot-open").touch()
    result = pulumi(*UP)
    assert result.returncode != 0 and "Stash" not in result.stdout
    assert "nothing was changed" in result.stdout and "the key is rejected" in result.stdout
