"""Run the commands in a message as they are printed, with the real talosctl and kubectl."""

import asyncio
import os
import re
import shlex
from pathlib import Path

import pytest

from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.simulator.machine.api.lifecycle import admin_kubeconfig
from tests.simulator.machine.lab import Lab
from tools.programs import find_program


def commands_in(message: str) -> list[str]:
    """Return the talosctl and kubectl commands that a message says to run. It may mention others after "see"."""
    return list(dict.fromkeys(re.findall(r"(?<!see )`((?:talosctl|kubectl) [^`]*)`", message)))


async def follow(lab: Lab, message: str, home: Path) -> None:
    """Run a message's commands against a lab, in which cp1 must be up. The test is skipped without the programs.

    The talosconfig selects every node by default, so a command that names none does the most harm.
    """
    first = lab.named("cp1")
    assert first.session and commands_in(message), message
    nodes = [machine.hardware.address for machine in lab.simulation.machines.values()]
    client = client_certificate(lab.secrets.os)
    (home / "talosconfig").write_text(talosconfig("lab", lab.secrets.os.crt, client, [first.hardware.address], nodes))
    (home / "kubeconfig").write_text(admin_kubeconfig(first.session.settings))
    environment = {"HOME": str(home), "TALOSCONFIG": str(home / "talosconfig"), "KUBECONFIG": str(home / "kubeconfig")}
    for command in commands_in(message):
        name, *arguments = shlex.split(command)
        program = find_program(name) or pytest.skip(f"{name} is not on PATH")
        process = await asyncio.create_subprocess_exec(
            program, *arguments, env=environment | {"PATH": os.defpath}, stderr=asyncio.subprocess.PIPE
        )
        _, errors = await asyncio.wait_for(process.communicate(), 120)
        assert process.returncode == 0, f"{command}: {errors.decode()}"


def own_command(message: str, start: str, **placeholders: object) -> list[str]:
    """Return the arguments of the talos-stacks command in a message that has this start, with placeholders filled."""
    found = re.search(rf"talos-stacks ({re.escape(start)}[^`]*)", " ".join(message.split()))
    assert found, message
    return [str(placeholders.get(word, word)) for word in shlex.split(found[1])]


def option_in(message: str, verb: str) -> str:
    """Return the option that follows these words in a message, such as "pass" or "overwrite it with"."""
    found = re.search(rf"{verb} (--[\w-]+)", " ".join(message.split()))
    assert found, message
    return found[1]
