"""A command that Ctrl-C stops releases its lock, and the command that it prints finishes its work."""

import re
import shlex
import signal
from functools import partial

import pytest


@pytest.fixture(autouse=True)
def default_handler():
    """A background job ignores the signal."""
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, previous)


@pytest.mark.parametrize(
    ("command", "call", "hint", "calls"),
    [
        ("reboot w1 w2 --yes", "Reboot w2", "reboot w2", ["Reboot w1", "Reboot w2"]),
        ("wipe w1 /dev/sdb --yes", "cordon w1", "wipe w1 DATA", ["Reset w1"]),
        ("reset w1 --yes", "cordon w1", "reset w1 --yes", ["Reset w1"]),
        ("etcd defragment", "EtcdDefragment", "etcd defragment", ["EtcdDefragment cp1", "EtcdDefragment cp3"]),
        ("etcd rejoin cp3 --yes", "Reset cp3", "etcd rejoin cp3 --yes", ["Reset cp3"]),
    ],
)
def test_hint_finishes_a_canceled_command(command, call, hint, calls, run, memory, tmp_path, capsys):
    memory.after(call, partial(signal.raise_signal, signal.SIGINT))
    with pytest.raises(KeyboardInterrupt):
        run(*command.split())
    (printed,) = re.findall(r"to continue, run: talos-stacks (.+)", capsys.readouterr().err)
    assert printed.startswith(hint) and list(tmp_path.glob(".pulumi/locks/**/*.json")) == []

    code, _, err = run(*shlex.split(printed), *(["--yes"] if "--yes" in command and "--yes" not in printed else []))
    assert code == 0, err
    assert set(calls) <= set(memory.changes)
    assert not any(node["spec"].get("unschedulable") for node in memory.kubernetes.nodes.values())
