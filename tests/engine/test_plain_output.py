"""What plain Pulumi prints about the progress of an update, and after Ctrl-C."""

import asyncio
from unittest.mock import AsyncMock

from talos_stacks.core import progress
from talos_stacks.core.internal_variables import RELAYS_MESSAGES
from talos_stacks.engine.plugin.process import EngineLog
from tests.checkout import ROOT

PROGRAM = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
import asyncio, os, signal
import psutil, pulumi
from talos_stacks.core import progress
from talos_stacks.components.rollout.context import log_progress
from talos_stacks.components.runtime.messages import warn_when_interrupted
from talos_stacks.components.runtime.sdk import run_blocking

def end(*_):
    pulumi.log.info("the program got SIGINT")
    os._exit(1)

signal.signal(signal.SIGINT, end)
warn_when_interrupted()

def add_step(gate):
    hook = pulumi.ResourceHook("gate", gate, pulumi.ResourceHookOptions(on_dry_run=True))
    hooks = pulumi.ResourceHookBinding(before_create=[hook])
    pulumi.Stash("stash", input="", opts=pulumi.ResourceOptions(hooks=hooks))
"""
CTRL_C = """
async def interrupt(_):
    os.kill(psutil.Process().parent().ppid(), signal.SIGINT)
    await asyncio.Event().wait()

add_step(interrupt)
"""
FAILURE = """
import contextlib, grpc
from pulumi.runtime.proto.resource_pb2 import SupportsFeatureRequest

log_progress(progress.step("w1", "uncordon"))
log_progress(progress.activity("w1", "treating the machine as dead"))

def reject(_):
    raise pulumi.RunError("unhealthy")

async def outlast_the_monitor():
    with contextlib.suppress(grpc.RpcError):
        while True:
            await asyncio.to_thread(pulumi.runtime.settings.get_monitor().SupportsFeature, SupportsFeatureRequest())

add_step(reject)
run_blocking(outlast_the_monitor())
# The host's own signal would come five seconds later, when Pulumi may no longer show a message.
signal.raise_signal(signal.SIGINT)
"""
UP = ("up", "--yes", "--skip-preview")
WARNING = "warning: the update was interrupted"


def diagnostics(result):
    assert "the program got SIGINT" in result.stdout, result.stdout + result.stderr
    return result.stdout.partition("Diagnostics:")[2]


def test_ctrl_c_is_explained_once(program):
    output = diagnostics(program(PROGRAM + CTRL_C)(*UP))
    assert output.count(WARNING) == 1 and "`pulumi up` again" in output
    assert 'before hook "gate" failed: rpc error: code = Unavailable' in output


def test_ctrl_c_in_a_preview_needs_no_explanation(program):
    assert WARNING not in diagnostics(program(PROGRAM + CTRL_C)("preview"))


def test_command_explains_ctrl_c_itself(program, monkeypatch):
    monkeypatch.setenv(RELAYS_MESSAGES, "yes")
    assert WARNING not in diagnostics(program(PROGRAM + CTRL_C)(*UP))


def test_failure_lists_verdicts_but_neither_progress_nor_an_interruption(program):
    result = program(PROGRAM + FAILURE)(*UP)
    assert WARNING not in result.stdout
    assert "w1: next: uncordon" in result.stdout and "uncordon" not in diagnostics(result)
    assert "w1: treating the machine as dead" in diagnostics(result)


async def test_provider_marks_only_progress_as_ephemeral():
    log = EngineLog("engine")
    log._stub = AsyncMock()
    for describe in (progress.step, progress.activity, progress.warning):
        log.info("urn:pulumi:trial::", describe("w1", "reboot"))
    await asyncio.gather(*log._pending)
    assert [call.args[0].ephemeral for call in log._stub.Log.call_args_list] == [True, False, False]
