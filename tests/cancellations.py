"""The ways in which a command is canceled. Each takes a process that leads its own process group."""

import os
import signal
import subprocess


def ctrl_c(process: subprocess.Popen):
    os.killpg(process.pid, signal.SIGINT)


def gitlab(process: subprocess.Popen):
    """The shell executor signals the job's process group."""
    os.killpg(process.pid, signal.SIGTERM)


def github(process: subprocess.Popen):
    """The runner signals only the step's own process (ProcessInvoker.cs in actions/runner)."""
    process.send_signal(signal.SIGINT)


def github_again(process: subprocess.Popen):
    """The runner's second signal, after 7.5 seconds."""
    process.send_signal(signal.SIGTERM)


CANCELLATIONS = (ctrl_c, github, gitlab)
