import subprocess
import sys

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
