"""Benchmark an etcd snapshot against `talosctl etcd snapshot`, downloading from the same server."""

import argparse
import asyncio
import contextlib
import ipaddress
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster import running_configs as running
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.create import take_snapshot
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage
from talos_stacks.machinery import client_certificate, generate_secrets, talosconfig
from talos_stacks.machinery.releases.compatibility import DEFAULT_VERSIONS
from talos_stacks.simulator.machine.pki import CertificateAuthority
from tools import ROOT
from tools.bench.processes import CommandError
from tools.bench.sections import replace_section
from tools.bench.snapshot_server import serving
from tools.programs import find_program

BEGIN, END = "<!-- snapshot: written by make bench -->", "<!-- end of snapshot -->"
TALOSCTL = "`talosctl etcd snapshot`"
TRANSFER = "download, hash check, encryption and write"
COMMAND = "`talos-stacks etcd snapshot`, including Python startup"
_LOCAL_ADDRESS = "127.99.0.11"


@dataclass(frozen=True)
class Target:
    """A control plane node and its talosconfig."""

    address: str
    talosconfig: Path
    name: str = "controlplane"


class Downloads:
    """The three ways to take a snapshot of one target into a folder. Each raises CommandError or SnapshotError."""

    def __init__(self, target: Target, folder: Path, talosctl: str) -> None:
        """Write a stack file with the target as its only node."""
        self.size = 0
        self._target, self._folder, self._talosctl = target, folder, talosctl
        self._recipient = settings.recipient_of(settings.new_identity())
        prefix = 24 if ipaddress.ip_address(target.address).version == 4 else 64
        node = {
            "name": target.name,
            "role": "controlplane",
            "address": target.address,
            "installDisk": "/dev/disk/by-id/unused",
        }
        cluster = {
            "name": "bench",
            "versions": dict(DEFAULT_VERSIONS),
            "network": {"nodes": str(ipaddress.ip_network((target.address, prefix), strict=False))},
            "platform": {"kind": "bare-metal"},
            "backup": {"recipients": [self._recipient], "to": "."},
            "nodes": [node],
        }
        (folder / "patches").mkdir()
        (folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
        (folder / "Pulumi.bench.yaml").write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": cluster}}))

    def talosctl(self) -> None:
        """Run talosctl, which writes the snapshot in plaintext."""
        address, file = self._target.address, self._folder / "talosctl.db"
        self._run(self._talosctl, "--endpoints", address, "--nodes", address, "etcd", "snapshot", str(file))
        file.unlink()

    def transfer(self) -> None:
        """Take the snapshot in this process, whose modules are loaded already."""
        credentials, storage = running.read_talosconfig(self._target.talosconfig), SnapshotStorage(".", self._folder)
        download = take_snapshot(
            "bench", [self._target], credentials, storage, [self._recipient], wait_options=WaitOptions(), name="own"
        )
        self.size = asyncio.run(download).size
        (self._folder / "own").unlink()

    def command(self) -> None:
        """Run the whole command."""
        file = self._folder / "command.db.age"
        stack = ("--project", str(self._folder), "--stack", "bench")
        self._run(sys.executable, "-m", "talos_stacks.cli", "etcd", "snapshot", *stack, "--out", str(file))
        file.unlink()

    def _run(self, *command: str) -> None:
        full = [*command, "--talosconfig", str(self._target.talosconfig)]
        environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
        result = subprocess.run(full, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        if result.returncode:
            raise CommandError(f"{' '.join(full)} exited with {result.returncode}:\n{result.stderr}")


def measure(downloads: Downloads, rounds: int) -> dict[str, float]:
    """Return each method's median time. The methods alternate, so that load affects them equally. Round 0 warms up."""
    methods = {TALOSCTL: downloads.talosctl, TRANSFER: downloads.transfer, COMMAND: downloads.command}
    seconds = [{name: _seconds(download) for name, download in methods.items()} for _ in range(rounds + 1)]
    return {name: statistics.median(round_[name] for round_ in seconds[1:]) for name in methods}


def _seconds(download: Callable[[], None]) -> float:
    start = time.perf_counter()
    download()
    return time.perf_counter() - start


def table(seconds: dict[str, float], size: int, source: str) -> str:
    """Return the results as Markdown, with this machine's load average."""
    rows = [f"| {name} | {value:.2f} s | {value / seconds[TALOSCTL]:.2f} |" for name, value in seconds.items()]
    setting = f"{size / 1e6:.0f} MB from {source}; {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}."
    return "\n".join([setting, "", "| method | median | relative to talosctl |", "| --- | ---: | ---: |", *rows])


@contextlib.contextmanager
def _local_target(folder: Path, size: int) -> Iterator[Target]:
    ca, file = generate_secrets(DEFAULT_VERSIONS["contract"]).os, folder / "talosconfig"
    file.write_text(talosconfig("bench", ca.crt, client_certificate(ca, "os:etcd:backup")))
    with serving(_LOCAL_ADDRESS, CertificateAuthority(ca.crt.encode(), ca.key.encode()), size):
        yield Target(_LOCAL_ADDRESS, file)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure, and print the results. Return 1 if a download fails."""
    parser = _parser()
    options = parser.parse_args(arguments)
    if bool(options.talosconfig) != bool(options.node):
        parser.error("--talosconfig and --node must be used together")
    if options.rounds < 1 or options.megabytes < 1:
        parser.error("--rounds and --megabytes must be 1 or more")
    if not (talosctl := find_program("talosctl")):
        sys.stdout.write("talosctl is not installed, so snapshots are not measured\n")
        return 0
    try:
        results = _results(options, talosctl)
    except (CommandError, SnapshotError, CliError, OSError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    sys.stdout.write(f"{results}\n")
    if options.output:
        replace_section(options.output, BEGIN, END, results)
    return 0


def _results(options: argparse.Namespace, talosctl: str) -> str:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if options.node:
            target, source = Target(str(options.node), options.talosconfig.resolve()), "a real control plane"
        else:
            target = stack.enter_context(_local_target(folder, options.megabytes * 10**6))
            source = "the benchmark's server"
        downloads = Downloads(target, folder, talosctl)
        return table(measure(downloads, options.rounds), downloads.size, source)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="tools.bench.snapshot", description=__doc__)
    parser.add_argument(
        "--megabytes", type=int, default=60, help="size of the built-in server's snapshot (default: 60)"
    )
    parser.add_argument("--rounds", type=int, default=5, help="downloads of each kind (default: 5)")
    parser.add_argument("--talosconfig", type=Path, metavar="FILE", help="credentials for --node")
    parser.add_argument("--node", type=ipaddress.ip_address, metavar="ADDRESS", help="measure this real control plane")
    parser.add_argument("--output", type=Path, metavar="FILE", help="also write the results into this Markdown file")
    return parser


if __name__ == "__main__":
    sys.exit(main())
