"""The hints that Pulumi itself prints name the stack and the lab. A command addresses those that it relays."""

import sys
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from pulumi.runtime.proto import provider_pb2

from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import LAB_PREFIX, RELAYS_MESSAGES
from talos_stacks.engine import invocation, plain_hints
from talos_stacks.engine.plain_hints import address_plain_hints
from talos_stacks.engine.plugin.process import EngineLog
from talos_stacks.engine.plugin.server import Servicer
from talos_stacks.engine.stack import run_pulumi
from talos_stacks.engine.tools.shims import write_script
from talos_stacks.platforms.bare_metal.servers import POWER_CYCLE
from talos_stacks.state.proxmox import MIGRATE
from tests.checkout import ROOT

pytestmark = pytest.mark.slow

PREFIX = "talos-stacks lab run --stack trial --"
URN = "urn:pulumi:trial::talos-stacks::talos-lifecycle:index:Release::w1"
PROGRAM = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
import pulumi
import talos_stacks

try:
    talos_stacks.load_stack()
except pulumi.RunError:
    pulumi.log.warn("see `talos-stacks status`")

def reject(_):
    raise pulumi.RunError("run `talos-stacks reset w1`")

hook = pulumi.ResourceHook("gate", reject, pulumi.ResourceHookOptions(on_dry_run=True))
pulumi.Stash("stash", input="", opts=pulumi.ResourceOptions(hooks=pulumi.ResourceHookBinding(before_create=[hook])))
"""


@pytest.fixture(autouse=True)
def in_lab(monkeypatch):
    monkeypatch.setenv(LAB_PREFIX, PREFIX)
    monkeypatch.delenv("PULUMI_STACK", raising=False)


def test_program_addresses_its_log_and_its_hooks(program):
    output = program(PROGRAM)("preview", "--non-interactive").stdout
    assert f"see `{PREFIX} talos-stacks status --stack trial`" in output
    assert f"run `{PREFIX} talos-stacks reset w1 --stack trial`" in output


async def test_provider_addresses_its_log_and_its_errors():
    log, context = EngineLog("engine"), AsyncMock()
    log._stub = AsyncMock()
    await log.warn(URN, "run `talosctl -n a reboot`")
    assert log._stub.Log.call_args.args[0].message == f"run `{PREFIX} talosctl -n a reboot`"
    plugin = Mock(read=AsyncMock(side_effect=OperationError("run `talos-stacks replace w1`")))
    with pytest.raises(Exception, match="replace w1"):
        await Servicer([], "", plugin, "").Read(provider_pb2.ReadRequest(urn=URN), context)
    assert context.abort.call_args.args[1] == f"run `{PREFIX} talos-stacks replace w1 --stack trial`"


@pytest.mark.parametrize(
    ("flags", "selected", "added"),
    [
        ([], "", " --stack trial"),
        ([], "trial", ""),
        ([], "acme/trial", ""),
        (["trial"], "prod", " --stack trial"),
        (["trial"], "acme/trial", " --stack trial"),
        (["acme/trial"], "trial", " --stack acme/trial"),
    ],
)
def test_stack_is_named_as_pulumi_got_it(monkeypatch, flags, selected, added):
    monkeypatch.delenv(LAB_PREFIX)
    monkeypatch.setenv("PULUMI_STACK", selected)
    monkeypatch.setattr(invocation, "option_values", lambda *_: flags)
    assert address_plain_hints("trial", "`talos-stacks up`") == f"`talos-stacks up{added}`"


def test_relayed_message_is_left_to_the_command(monkeypatch):
    """`preview --all` merges equal messages of several stacks, and `up` skips the warnings of its preview."""
    result = run_pulumi(Path(sys.executable), "-c", f"import os; print(os.environ[{RELAYS_MESSAGES!r}])")
    monkeypatch.setenv(RELAYS_MESSAGES, result.stdout.strip())
    assert address_plain_hints("trial", "`talos-stacks up`") == "`talos-stacks up`"


@pytest.fixture
def only_pulumi(monkeypatch, tmp_path):
    """Pulumi runs this process, and is the only program on PATH. Returns the folder on PATH."""
    write_script(tmp_path / "pulumi", ["true"])
    monkeypatch.delenv(LAB_PREFIX)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(invocation, "invocations", lambda *_: [invocation.Invocation(["up", "-s", "acme/trial"], None)])
    monkeypatch.setattr(plain_hints, "scripts_folder", lambda: tmp_path / "venv")
    return tmp_path


@pytest.mark.parametrize(
    ("ours", "plain"),
    [
        ("talos-stacks up", "pulumi up"),
        ("A=b talos-stacks up --refresh", "A=b pulumi up --refresh"),
        ("talos-stacks pulumi config set --secret key", "pulumi config set --secret key"),
        ("talos-stacks up --migrate w-1", f"{MIGRATE}=w-1 pulumi up"),
        ("talos-stacks up --power-cycle w-1", f"{POWER_CYCLE}=w-1 pulumi up"),
    ],
)
def test_hint_names_pulumi_until_the_command_is_installed(only_pulumi, ours, plain):
    assert address_plain_hints("trial", f"run `{ours}`") == f"run `{plain} --stack acme/trial`"
    write_script(only_pulumi / "talos-stacks", ["true"])
    assert address_plain_hints("trial", f"run `{ours}`") == f"run `{ours} --stack acme/trial`"


@pytest.mark.parametrize(
    "hint",
    ["`talos-stacks reset w-1", "`talos-stacks update", "`talos-stacks up --all", "the command `talos-stacks up"],
)
def test_hint_that_pulumi_cannot_follow_says_once_where_to_get_the_command(only_pulumi, hint):
    text = address_plain_hints("trial", address_plain_hints("trial", f"run {hint}`"))
    assert hint in text and text.count("docs/how-to/install.md") == 1
