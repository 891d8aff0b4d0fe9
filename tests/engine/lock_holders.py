"""The content of Pulumi's lock files, and processes that seem to hold them."""

import socket
import subprocess
from datetime import UTC, datetime, timedelta

from talos_stacks.engine.processes import current_user

UNUSED_PID = 2**22 + 1


def running(command):
    """Start a process that shows this command line, and ends with its input."""
    process = subprocess.Popen([command], executable="cat", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    process.stdin.write(b"\n")
    process.stdout.read(1)
    return process


def lock_of(pid, age=timedelta(), **changes):
    holder = {"pid": pid, "username": current_user().name, "hostname": socket.gethostname()}
    return holder | {"timestamp": (datetime.now(UTC) - age).astimezone().isoformat()} | changes
