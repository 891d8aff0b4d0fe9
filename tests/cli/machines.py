"""Run commands in the test process against simulated nodes with real etcd."""

import asyncio
import io
import json
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.simulator.machine.etcd_client import EtcdClient
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.state.deployed import AppliedConfig
from tests.cli.states import deployed_state
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import joined

IDENTITY = settings.new_identity()


def member(lab: Lab, name: str) -> EtcdClient:
    """Return a direct client for a node's etcd, which bypasses the Talos API."""
    session = lab.named(name).session
    assert session and session.etcd
    return session.etcd.local()


def add_data_disk(machine: SimulatedMachine) -> None:
    """Give a machine /dev/sdb as its only data disk."""
    machine.hardware = replace(machine.hardware, disks=(machine.hardware.disks[0], Disk("/dev/sdb")))


@dataclass
class Commands:
    """A project whose stack describes a lab's nodes, with a fake Pulumi state that has the lab's secrets."""

    lab: Lab
    folder: Path
    names: tuple[str, ...] = ("cp1", "cp2", "cp3", "w1")
    cluster: dict[str, Any] = field(default_factory=dict)
    config: dict[str, str] = field(default_factory=dict, repr=False)

    def __post_init__(self) -> None:
        """Write the project."""
        (self.folder / "patches").mkdir(parents=True)
        (self.folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
        network = self.lab.network
        self.cluster = {
            "name": "demo",
            "versions": {
                "talos": self.lab.talos,
                "kubernetes": f"v{self.lab.kubernetes}",
                "contract": self.lab.contract,
            },
            "network": {"nodes": f"{network}.0/24", "vip": f"{network}.5", "interface": "eth0"},
            "platform": {"kind": "bare-metal"},
            "rollout": {"timeout": 60},
            "backup": {"recipients": [settings.recipient_of(IDENTITY)], "to": "backups"},
            "nodes": [
                {
                    "name": name,
                    "role": "worker" if name == "w1" else "controlplane",
                    "address": f"{network}.{octet}",
                    "installDisk": "/dev/disk/by-id/one",
                }
                for name, octet in {"cp1": 11, "cp2": 12, "cp3": 13, "w1": 21}.items()
                if name in self.names
            ],
        }
        self.config["snapshotIdentity"] = IDENTITY

    def patch_state(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Make the commands read a state in which the nodes of the stack file are deployed as they are now."""
        nodes = {node["name"]: self._applied(node) for node in self.cluster["nodes"]}
        without_nodes = deployed_state(self.lab.secrets, self.lab.credentials(), self.config)
        stack_state = replace(
            without_nodes, nodes=nodes, memberships=frozenset(nodes), is_bootstrapped=True, kubeconfig=("urn", "server")
        )
        monkeypatch.setattr("talos_stacks.engine.stack_state.read", lambda _: stack_state)
        monkeypatch.setenv("NO_COLOR", "1")
        monkeypatch.setenv("XDG_STATE_HOME", str(self.folder / "state"))

    def _applied(self, node: dict[str, str]) -> AppliedConfig:
        name = node["name"]
        text = joined(
            f"version: v1alpha1\nmachine:\n    type: {node['role']}",
            f"apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: {name}",
            f"apiVersion: v1alpha1\nkind: KubeClusterConfig\nclusterName: {self.cluster['name']}\n",
        )
        return AppliedConfig(f"::::::{name}", node["address"], text)

    async def write_talosconfig(self, role: str = "os:reader") -> Path:
        """Write a talosconfig with a role, and return its path."""
        client = client_certificate(self.lab.secrets.os, role)
        path = self.folder / "reader.yaml"
        path.write_text(talosconfig("reader", self.lab.secrets.os.crt, client))
        return path

    def write_stack_file(self) -> None:
        config = {"talos-stacks:cluster": self.cluster}
        (self.folder / "Pulumi.demo.yaml").write_text(yaml.safe_dump({"config": config}))

    async def run(self, *arguments: str) -> tuple[int, str, str]:
        """Run a command in a thread, so that the nodes keep serving. Return its exit code, stdout and stderr."""
        self.write_stack_file()
        out, err = io.StringIO(), io.StringIO()
        argv = [*arguments, "--stack", "demo", "--project", str(self.folder)]
        with redirect_stdout(out), redirect_stderr(err):
            code = await asyncio.to_thread(main, argv)
        assert "Traceback" not in err.getvalue()
        return code, out.getvalue(), err.getvalue()

    async def json(self, *arguments: str, code: int = 0) -> Any:
        """Run a command, check its exit code, and return its JSON output."""
        exit_code, out, err = await self.run(*arguments, "--output", "json")
        assert exit_code == code, out + err
        return json.loads(out)


async def raise_alarm(lab, kind, name=None):
    owner = lab.named(name).member if name else 0
    await member(lab, "cp1").call(
        "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": kind, "memberID": str(owner)}
    )
    await until(lambda: lab.named("cp1").session.frozen, "the alarm is active")


async def succeed(commands, *arguments):
    code, out, err = await commands.run(*arguments)
    assert code == 0, out + err
    return out + err


async def fail(commands, *arguments):
    code, out, err = await commands.run(*arguments)
    assert code == 1, out + err
    return err
