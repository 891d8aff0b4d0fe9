"""A project and its lab."""

import io
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from talos_stacks.cli.main import main
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.run import Run
from tests.checkout import ROOT
from tests.versions import CONTRACT, KUBERNETES, TALOS

PROJECT = """\
name: talos-stacks
runtime: {name: python, options: {virtualenv: .venv}}
main: __main__.py
"""
STACK = f"""\
encryptionsalt: v1:AAAAAAAAAAA=:v1:not-the-labs:own
config:
  talos-stacks:registryPassword: {{secure: "v1:of:somebody-else"}}
  talos-stacks:cluster:
    name: trial
    versions: {{talos: {TALOS}, kubernetes: {KUBERNETES}, contract: {CONTRACT}}}
    network: {{nodes: 192.168.7.0/24, vip: 192.168.7.5, interface: eth0}}
    platform: {{kind: bare-metal}}
    nodes:
      - {{name: cp-1, role: controlplane, address: 192.168.7.11, installDisk: {{busPath: /pci0/virtio2}}}}
      - {{name: w-1, role: worker, address: 192.168.7.21, installDisk: {{busPath: /pci0/virtio2}}}}
"""
LOOPBACK = STACK.replace("192.168.7.", "127.0.77.")


@dataclass
class Lab:
    """Runs ``talos-stacks lab`` and ``rehearse`` on a temporary project, with its own LAB_HOME."""

    project: Path
    home: Path

    def run(self, name: str = "trial") -> Run:
        return Run(name, self.home)

    def command(self, action: str, stack: str = "", *arguments: str) -> list[str]:
        """Return the command line of an action for one stack, or else for all labs."""
        words = [action] if action == "rehearse" else ["lab", action]
        selection = ["--stack", stack] if stack else ["--all"]
        return [
            sys.executable,
            "-m",
            "talos_stacks.cli",
            *words,
            *selection,
            "--project",
            str(self.project),
            *arguments,
        ]

    def __call__(self, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.command(*arguments),
            cwd=ROOT,
            env=os.environ | {"LAB_HOME": str(self.home)} | variables,
            capture_output=True,
            text=True,
            timeout=300,
        )

    def in_process(self, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run a command that starts neither a simulator nor a program in the lab. That saves the start of Python."""
        command, out, err = self.command(*arguments), io.StringIO(), io.StringIO()
        environment = {"LAB_HOME": str(self.home)} | variables
        with patch.dict(os.environ, environment), redirect_stdout(out), redirect_stderr(err):
            code = main(command[command.index("talos_stacks.cli") + 1 :])
        return subprocess.CompletedProcess(command, code, out.getvalue(), err.getvalue())


@contextmanager
def project_with_lab(folder: Path) -> Iterator[Lab]:
    """Write a project with a minimal program, and stop its labs after the block."""
    project = folder / "project"
    project.mkdir()
    other_stacks = shutil.ignore_patterns("node", "zone")
    shutil.copytree(ROOT / "patches", project / "patches", ignore=other_stacks)
    (project / "Pulumi.yaml").write_text(PROJECT)
    (project / "Pulumi.trial.yaml").write_text(STACK)
    (project / "__main__.py").write_text(
        "import pulumi\npulumi.export('password', pulumi.Config().require_secret('registryPassword'))\n"
    )
    lab = Lab(project, folder / "runs")
    try:
        yield lab
    finally:
        for run in lab.home.glob("[!.]*"):
            lifecycle.stop(Run(run.name, lab.home), print)
