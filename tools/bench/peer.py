"""Upgrade a lab's machines with `talosctl upgrade`, as a shell script would."""

import re
import subprocess
import time

from talos_stacks.simulator.journal import JournalEvent, read
from talos_stacks.simulator.lab.exec import wrap_command
from tools.bench.day_two_results import PeerResult
from tools.bench.processes import CommandError
from tools.bench.stage import BenchLab
from tools.programs import find_program


def upgrade(stage: BenchLab, image: str, workers_at_once: int) -> PeerResult | None:
    """Upgrade the control planes one at a time, and then the workers. Return None if talosctl is not installed."""
    talosctl = find_program("talosctl")
    if not talosctl:
        return None
    talosconfig = stage.run.folder / "talosconfig"
    talosconfig.touch(mode=0o600)
    talosconfig.write_text(stage.pulumi("stack", "output", "talosconfig", "--show-secrets").output)
    command = [talosctl, "upgrade", "--endpoints", "{}", "--nodes", "{}", "--image", image, "--timeout", "2m"]
    nodes, start = stage.topology["nodes"], time.monotonic()
    for role, at_once in (("controlplane", 1), ("worker", workers_at_once)):
        addresses = "\n".join(node["address"] for node in nodes if node["role"] == role)
        _run(stage, ["xargs", "-P", str(at_once), "-I", "{}", *command], addresses)
    wall = time.monotonic() - start
    boots = (entry for entry in read(stage.run.journal) if entry["event"] == JournalEvent.BOOT)
    upgraded = {entry["machine"] for entry in boots if image.endswith(f":{entry['version']}")}
    if len(upgraded) != len(nodes):
        raise CommandError(f"talosctl upgraded only {len(upgraded)} of {len(nodes)} nodes")
    version = re.findall(r"v\d[\d.]+", _run(stage, [talosctl, "version", "--client", "--short"]))[0]
    return PeerResult(f"talosctl {version}", wall)


def _run(stage: BenchLab, command: list[str], stdin: str = "") -> str:
    wrapped, environment = wrap_command(stage.run, command), stage.environment()
    result = subprocess.run(wrapped, env=environment, input=stdin, capture_output=True, text=True, check=False)
    if result.returncode:
        raise CommandError(f"{' '.join(command)} exited with code {result.returncode}:\n{result.stderr[-4000:]}")
    return result.stdout
