"""A project whose stack is deployed as the cluster in memory, and a snapshot of that cluster."""

import asyncio
import base64
import io
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.health.etcd import DATA
from talos_stacks.lifecycle.inspection.effects import Inspection
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile, encrypt
from talos_stacks.lifecycle.snapshots.origin import Member
from talos_stacks.machinery import client_certificate, generate_secrets, talosconfig
from talos_stacks.state.deployed import AppliedConfig
from tests.cli.states import deployed_state
from tests.lifecycle.snapshots.files import cluster_snapshot
from tests.memory_cluster.machine import CLUSTER_NAME
from tests.topology.stacks import CLUSTER_KEY
from tests.versions import DEFAULT

IDENTITY = settings.new_identity()
SNAPSHOT = Path("snapshot.db")
RESTORED = ["Reset cp1", "Reset cp2", "Reset cp3", "EtcdRecover cp1", "Bootstrap cp1"]
"""The changes of a complete restore."""


@cache
def secrets():
    return generate_secrets("v1.6")


class Project:
    """The project is the working directory. Tests change ``stack`` and ``state`` before `restore`."""

    def __init__(self, memory, run):
        self._memory = memory
        self._run = run
        machines = memory.machines.values()
        self.stack = {
            "name": CLUSTER_NAME,
            "versions": dict(DEFAULT),
            "network": {"nodes": "192.0.2.0/24", "vip": "192.0.2.200", "interface": "eth0"},
            "platform": {"kind": "bare-metal"},
            "rollout": {"timeout": 4},
            "backup": {"recipients": [settings.recipient_of(IDENTITY)], "to": "kept"},
            "nodes": [node_entry(machine) for machine in machines],
        }
        nodes = {machine.name: _applied_config(machine) for machine in machines}
        state = deployed_state(secrets(), memory.credentials, {"snapshotIdentity": IDENTITY})
        self.state = replace(state, nodes=nodes, memberships=frozenset(nodes), is_bootstrapped=True)
        self.members = [Member(member.name, (member.address,), member.id) for member in memory.etcd.members]
        self.current_data = cluster_snapshot(self.members, data=b"today")
        memory.etcd.snapshot = self.current_data
        self.write_snapshot()
        Path("patches").mkdir()
        Path("Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")

    def write_snapshot(self, *, members=None, cas=None, data=b"yesterday"):
        SNAPSHOT.write_bytes(cluster_snapshot(members or self.members, cas or secrets().k8s.crt, data))

    def encrypt_snapshot(self, identity):
        async def stream(data):
            yield data

        chunks = stream(SNAPSHOT.read_bytes())
        with SNAPSHOT.open("wb") as file:
            asyncio.run(encrypt(chunks, [settings.recipient_of(identity)], file))

    def lose_quorum(self):
        for node in self._memory.control_planes[1:]:
            self._memory[node.name].stop_etcd()

    def lose_state(self):
        """Make the Pulumi state unreadable, and return the option that replaces it."""
        self.state = None
        for machine in self._memory.machines.values():
            config = json.loads(machine.active_config)
            config["cluster"]["ca"] = {"crt": base64.b64encode(secrets().k8s.crt.encode()).decode()}
            machine.config = json.dumps(config)
        Path("talosconfig").write_text(talosconfig(CLUSTER_NAME, secrets().os.crt, client_certificate(secrets().os)))
        return "--talosconfig=talosconfig"

    def command(self, *arguments, stack="demo"):
        Path(f"Pulumi.{stack}.yaml").write_text(json.dumps({"config": {CLUSTER_KEY: self.stack}}))
        return self._run(*arguments, "--stack", stack)

    def run(self, *options, stack="demo", source=SNAPSHOT):
        return self.command("etcd", "restore", str(source), *options, stack=stack)

    def restore(self, *options):
        """Assert that the command succeeds with --yes, and return its output."""
        code, out, err = self.run("--yes", *options)
        assert code == 0, err
        assert b"yesterday" in self._memory.etcd.snapshot
        return SimpleNamespace(out=out, err=err)

    def rejection(self, *options, **arguments):
        """Assert that the command fails without a change of the cluster, and return its stderr."""
        before = list(self._memory.changes)
        code, _, err = self.run(*options, **arguments)
        assert (code, self._memory.changes) == (1, before), err
        assert "internal error" not in err
        return err

    def question(self, *options, **arguments):
        """Return what the command shows before it asks."""
        err = self.rejection(*options, **arguments)
        assert "--yes" in err
        return err


def node_entry(machine):
    return {"name": machine.name, "role": machine.role, "address": machine.address, "installDisk": {"serial": "SYSTEM"}}


def checkpoints():
    return list(Path("state").rglob("restore-*"))


def saved_data(folder, identity=IDENTITY):
    """Decrypt the only file in a folder."""
    (path,) = Path(folder).rglob("*.age")
    assert path.read_bytes().startswith(b"age-encryption.org")
    with path.open("rb") as file:
        snapshot = SnapshotFile(file, identity)
        return snapshot.read_at(0, snapshot.check().size)


def _applied_config(machine):
    text = (
        f"version: v1alpha1\nmachine:\n    type: {machine.role}\n    network:\n        hostname: {machine.name}\n"
        f"cluster:\n    clusterName: {CLUSTER_NAME}\n"
    )
    return AppliedConfig(f"::::::{machine.name}", machine.address, text)


def enter_project(memory, run, tmp_path, monkeypatch):
    """Change to a new project whose commands reach the cluster in memory."""
    monkeypatch.chdir(tmp_path)
    project = Project(memory, run)
    for node in memory.control_planes:
        memory.after(f"Reset {node.name}", memory[node.name].files.clear)
        memory[node.name].files[DATA] = project.current_data[:-32]  # A database file has no hash.
    executor = partial(ThreadPoolExecutor, initializer=memory.clock.include_thread)
    monkeypatch.setattr("talos_stacks.engine.cluster.context.ThreadPoolExecutor", executor)
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", lambda _: project.state)
    monkeypatch.setattr("talos_stacks.engine.stack_state.read_if_available", lambda _: project.state)
    monkeypatch.setattr("talos_stacks.engine.stack_state.from_resources", lambda *_: project.state)
    monkeypatch.setattr("talos_stacks.engine.backend.decrypted_resources", lambda _: ())
    monkeypatch.setattr("talos_stacks.engine.backend.is_updating", lambda _: False)
    # The machines in memory have no hardware for `status` to inspect.
    monkeypatch.setattr("talos_stacks.engine.status.collect.inspect_node", AsyncMock(return_value=Inspection({}, {})))
    monkeypatch.setattr("talos_stacks.engine.cluster.outages.find_tool", lambda _: tmp_path / "pulumi")
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.quorum_loss.LEADERLESS_SECONDS", 0.0)
    return project
