"""A lab for the stack that `new` writes."""

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.cli.new_answers import arguments
from tests.e2e.support.rehearsal import Rehearsal

WORKER = "mine-worker-01"
CONTROL_PLANE_PORT, WORKER_PORT, VIP_PORT = 50111, 50121, 40005
NOT_IN_THE_LAB = ("rehearse", "pulumi login", "pulumi stack init", "pulumi config set --secret", "doctor")
"""A lab is a rehearsal with a backend, a stack and its secrets. It lacks most of the APIs that `doctor` queries."""


@contextmanager
def new_stack(folder: Path, platform: str, **answers: str) -> Iterator[tuple[Rehearsal, list[list[str]]]]:
    """Run `new`, start a lab for its stack, and yield the lab with the printed commands that remain."""
    name = answers.get("name", "mine")
    project = folder / name
    words = arguments(platform, **{"controlplanes": "10.20.0.111", **answers})
    command = [sys.executable, "-m", "talos_stacks.cli", "new", str(project), *words]
    printed = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=True).stdout
    steps = re.findall(rf"^  talos-stacks (.+?) --stack {name}", printed, re.MULTILINE)
    lab = Rehearsal(folder / "lab", name, project)
    lab.start()
    try:
        yield lab, [shlex.split(step) for step in steps if not step.startswith(NOT_IN_THE_LAB)]
    finally:
        lab.down()


def open_ports(lab: Rehearsal) -> set[int]:
    ports = set()
    for entry in lab.journal():
        if entry["event"] == "port-opened":
            ports.add(entry["port"])
        elif entry["event"] == "port-shut":
            ports.remove(entry["port"])
    return ports
