"""The steps that follow the import of a cluster in a lab. Each asserts what it may change on the machines."""

import os
import shutil
import subprocess
import sys
from typing import Any

from talos_stacks.engine.stack_file import read
from talos_stacks.machineconfig.contracts.meaning import find_differences, meaning
from talos_stacks.simulator import control
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.run import Run
from tests.checkout import ROOT
from tests.e2e.support.foreign_cluster import NAME, STACK, ForeignCluster
from tests.e2e.support.rehearsal import LONGEST_RUN
from tests.migration.talos.journey import editing, next_raise
from tests.versions import CONTRACT


class Journey:
    """An imported stack. Its owner edits ``file``, and each update gives the lab a copy."""

    def __init__(self, cluster: ForeignCluster) -> None:
        self.cluster, self.lab = cluster, cluster.lab
        self.file = self.lab.project / f"Pulumi.{NAME}.yaml"
        shutil.copy(self.lab.run.project / self.file.name, self.file)
        # Imported patches apply by the cluster's name, and a raise refuses to change the configs of another stack.
        self.lab.topology["name"] = "hardware"
        self.lab.write()

    @property
    def topology(self) -> Any:
        return read(NAME, self.lab.project).cluster

    def run(self, *arguments: str) -> str:
        """Run ``talos-stacks`` outside the lab, and return its output."""
        result = subprocess.run(
            [sys.executable, "-m", "talos_stacks.cli", *arguments, "--project", str(self.lab.project), *STACK],
            cwd=ROOT,
            env=os.environ | {"LAB_HOME": str(self.lab.run.home)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=LONGEST_RUN,
        )
        assert result.returncode == 0, result.stdout
        return result.stdout

    def rehearse(self) -> None:
        """Create the stack in a second lab, which has none of the cluster's secrets."""
        second = Run(NAME, self.lab.run.home)
        try:
            self.run("rehearse")
            machines = control.list_machines(at=second.socket)
            assert {one["name"] for one in machines if one["role"]} == {one["name"] for one in self.topology["nodes"]}
        finally:
            lifecycle.stop(second, print)

    def upgrade(self, talos: str) -> None:
        before = self.cluster.observe()
        with editing(self.file) as cluster:
            cluster["versions"]["talos"] = talos
        after = self._update()
        assert {machine["talos"] for machine in after.values()} == {talos}
        assert _values(after, "hostname", "schematic") == _values(before, "hostname", "schematic")

    def raise_contract(self) -> None:
        """Raise the contract to the newest one, accepting only the defaults that cannot be declined."""
        before = self.cluster.observe()
        while self.topology["versions"]["contract"] != CONTRACT:
            defaults = {one.default.name for one in next_raise(NAME, self.lab.project).differences if one.default}
            self.run("raise-contract", "--yes", *(f"--accept={name}" for name in sorted(defaults)))
        after = self._update()
        assert _values(after, "hostname", "boot") == _values(before, "hostname", "boot")
        assert all("KubeClusterConfig" in machine["config"] for machine in after.values())
        old, new = ({address: meaning(one["config"]) for address, one in side.items()} for side in (before, after))
        assert [difference.path for difference in find_differences(old, new) if not difference.default] == []

    def add(self, node: dict[str, Any]) -> None:
        before = self.cluster.observe()
        self.lab.topology["versions"] = self.topology["versions"]  # the new machine boots the stack's Talos
        self.lab.topology["nodes"].append(node)
        self.lab.save()
        with editing(self.file) as cluster:
            cluster["nodes"].append(node)
        after = self._update()
        assert self.lab.machines()[node["name"]]["joined"]
        assert after.pop(node["address"])["talos"] == self.topology["versions"]["talos"]
        assert after == before

    def _update(self) -> dict[str, Any]:
        shutil.copy(self.file, self.lab.run.project)
        self.lab.up(*STACK)
        assert self.lab.journal("violation") == []
        return self.cluster.observe()


def _values(machines: dict[str, Any], *keys: str) -> dict[str, list[Any]]:
    return {address: [machine[key] for key in keys] for address, machine in machines.items()}
