"""Pulumi gets each signal once, is waited for, and never counts as successful after one."""

import json
import os
import signal
import socket
import subprocess
import sys
from contextlib import contextmanager

import pytest

from talos_stacks.engine import launcher
from talos_stacks.engine.launcher import Launch, meanwhile
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.statefiles import lock_folder
from tests.cancellations import CANCELLATIONS, ctrl_c, github, github_again, gitlab

PULUMI = """
import os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, stops := {signal.SIGINT, signal.SIGTERM})
print("ready", file=sys.stderr, flush=True)
for line in sys.stdin:
    signal.sigwait(stops)
    print("got one", file=sys.stderr, flush=True)
print("unexpected:", len(signal.sigpending()), file=sys.stderr)
"""
"""Takes one signal for each line of input. Like the real one, it can exit with 0 after a cancellation."""
COMMAND = """
import os, sys
from talos_stacks.engine import launcher
from talos_stacks.core.console import entrypoint
launcher._WITNESS_SECONDS, launcher._ECHO_SECONDS = float(sys.argv[2]), 600

def command():
    launch = launcher.Launch([sys.executable, "-c", sys.argv[1]], os.environ)
    with launch.started(on_signal=lambda count: os.write(1, b"%d\\n" % count)) as process:
        os.write(1, b"started\\n")
    return process.returncode

sys.exit(entrypoint.run(lambda: command))
"""


@contextmanager
def running(program, *arguments):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    command = [sys.executable, "-c", program, *arguments]
    with subprocess.Popen(command, **pipes, text=True, bufsize=1, start_new_session=True) as process:
        assert process.stdout.readline() == "started\n"
        yield process


@pytest.mark.parametrize("cancellations", [[ctrl_c], [ctrl_c, ctrl_c], [gitlab], [github], [github, github_again]])
def test_pulumi_gets_each_signal_once_and_its_exit_code_of_0_is_no_success(cancellations):
    with running(COMMAND, PULUMI, "0" if github in cancellations else "60") as process:
        assert process.stderr.readline() == "ready\n"
        for count, cancel in enumerate(cancellations, 1):
            process.stdin.write("\n")
            cancel(process)
            assert process.stderr.readline() == "got one\n"
            assert process.stdout.readline() == f"{count}\n"
        assert process.poll() is None
        assert process.communicate() == ("", "unexpected: 0\n")
    assert process.returncode == 130


def test_signal_that_make_passes_on_does_not_abandon_the_running_steps(monkeypatch):
    sent = []
    forwarder = launcher.Forwarder(lambda _: None)
    monkeypatch.setattr(launcher, "_ECHO_SECONDS", 600)
    reached = iter([True, False])
    monkeypatch.setattr(forwarder, "_has_reached_children", lambda _: next(reached))
    forwarder.attach(sent.append)
    forwarder.handle(signal.SIGTERM, None)
    forwarder.handle(signal.SIGTERM, None)
    forwarder.close()
    assert (sent, forwarder.count) == ([], 1)


def test_signal_during_the_start_reaches_pulumi():
    sent = []
    with launcher.forwarding() as forwarder:
        signal.raise_signal(signal.SIGINT)
        forwarder.attach(sent.append)
    assert sent == [signal.SIGTERM]


@pytest.mark.parametrize("cancel", CANCELLATIONS)
def test_command_cleans_up_after_a_signal_outside_pulumi(cancel):
    program = """
import asyncio, signal, sys
from talos_stacks.core.console import entrypoint
signal.signal(signal.SIGINT, signal.default_int_handler)

async def work():
    try:
        print("started", flush=True)
        await asyncio.Event().wait()
    finally:
        await asyncio.to_thread(print, "unlocked")

sys.exit(entrypoint.run(lambda: lambda: asyncio.run(work())))
"""
    with running(program) as process:
        cancel(process)
        assert process.communicate() == ("unlocked\n", "")
    assert process.returncode == 130


@pytest.mark.parametrize(("name", "is_removed"), [("TERM", True), ("KILL", False)])
def test_only_the_lock_of_a_pulumi_that_ran_no_step_is_removed(name, is_removed, tmp_path):
    """While Pulumi runs steps, it handles SIGTERM."""
    locks = tmp_path / lock_folder("talos-stacks", "demo")
    locks.mkdir(parents=True)
    host = socket.gethostname()
    (locks / "other-process.json").write_text(json.dumps({"hostname": host, "pid": 1}))
    (locks / "damaged.json").write_text("{")
    pulumi = tmp_path / "pulumi"
    pulumi.write_text(f"""#!/bin/sh
[ "$1" = whoami ] && exec echo '{{"url": "file://{tmp_path}"}}'
echo '{{"hostname": "{host}", "pid": '$$'}}' >{locks}/own.json
echo '{{"hostname": "not-{host}", "pid": '$$'}}' >{locks}/other-host.json
kill -{name} $$
""")
    pulumi.chmod(0o755)
    PulumiStack(pulumi, "demo", tmp_path).run("stack", "import")
    others = {"other-process", "other-host", "damaged"}
    assert {path.stem for path in locks.iterdir()} == (others if is_removed else {*others, "own"})


def test_work_is_done_once_while_pulumi_runs(tmp_path):
    """Each side of a FIFO waits for the other."""
    os.mkfifo(fifo := tmp_path / "fifo")
    with meanwhile(lambda: fifo.write_text("work")) as result:
        assert Launch(["/bin/cat", str(fifo)], {}).capture().stdout == "work"
        assert Launch(["/bin/echo", "second"], {}).capture().stdout == "second\n"
    assert result() == len("work")


def test_work_is_done_afterward_if_no_pulumi_runs():
    with meanwhile(lambda: "done") as result:
        pass
    assert result() == "done"


def test_error_of_the_work_takes_the_place_of_pulumis():
    with pytest.raises(ValueError, match="bad file"), meanwhile(lambda: int("bad file")):
        Launch(["/bin/sh", "-c", "exit 1"], {}).capture().check_returncode()


def test_timeout_kills_pulumi():
    with pytest.raises(subprocess.TimeoutExpired):
        Launch([sys.executable, "-c", "import signal; signal.pause()"], {}).capture(timeout=0)
