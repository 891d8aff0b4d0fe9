import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

PROGRAM = """
import sys
import talos_stacks

talos_stacks.tune_process()

class Cycle:
    def __del__(self):
        print("collected")

cycle = Cycle()
cycle.itself, cycle.file = cycle, open(sys.argv[1], "w")
cycle.file.write("never closed")
del cycle
"""


def test_exit_skips_garbage_collection_but_flushes_open_files(tmp_path):
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM, tmp_path / "file"], capture_output=True, text=True, check=True
    )
    assert (result.stdout, result.stderr) == ("", "")
    assert (tmp_path / "file").read_text() == "never closed"


INTERRUPTED = """
import gc, signal, threading
import talos_stacks

talos_stacks.tune_process()
gc.get_objects = lambda: signal.raise_signal(signal.SIGINT) or []
threading._register_atexit(signal.raise_signal, signal.SIGINT)
"""


def test_interrupt_during_the_exit_prints_no_traceback():
    result = subprocess.run([sys.executable, "-c", INTERRUPTED], capture_output=True, text=True, check=True)
    assert result.stderr == ""


INTERRUPTED_REPORT = """
import signal, sys
import talos_stacks

sys.excepthook = lambda *_: signal.raise_signal(signal.SIGINT)
talos_stacks.tune_process()
raise ValueError
"""


def test_interrupt_during_an_error_report_prints_no_second_error():
    result = subprocess.run([sys.executable, "-c", INTERRUPTED_REPORT], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (1, "")


ABANDONED = """
import asyncio, sys
import talos_stacks
from pulumi.runtime import stack
from talos_stacks.components.runtime.sdk import at_end_of_run

sys.kept = list(sys.modules.values())  # Python clears the names of the modules that are still in use at exit.

async def clean_up():
    await asyncio.Event().wait()

async def program():
    at_end_of_run(clean_up)
    end_run = stack._shutdown_callbacks
    try:
        await asyncio.sleep(0)
    finally:
        await end_run()

async def gate():
    try:
        await asyncio.sleep(0)
    finally:
        await clean_up()

async def start(coroutine):
    coroutine.send(None)
    return coroutine
"""


@pytest.mark.parametrize(
    "ending",
    [
        "asyncio.left = asyncio.run(start(program()))",
        "asyncio.run(start(program())).close()",
        "talos_stacks.tune_process(); asyncio.left = asyncio.run(start(gate())), clean_up()",
    ],
)
def test_coroutines_that_an_interrupt_has_abandoned_end_silently(ending):
    result = subprocess.run([sys.executable, "-c", ABANDONED + ending], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
