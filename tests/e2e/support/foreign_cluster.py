"""A cluster in a lab that another tool has configured, and its import into the stack ``imported``."""

import json
import shutil
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talos_api import create_cluster_from, read_machines
from tests.migration.talos.clusters import bundle
from tests.waiting import eventually

NAME = "imported"
STACK = ("--stack", NAME)
DISRUPTIVE_EVENTS = {"etcd-bootstrap", "etcd-left", "cordoned", "install", "reboot", "boot", "reset", "wiped"}


@dataclass
class ForeignCluster:
    """Running machines. The topology of ``lab`` only describes their hardware, and is never deployed."""

    lab: Rehearsal
    talosconfig: str

    def __post_init__(self) -> None:
        self._before, self._since = self.observe(), len(self.lab.journal())

    @classmethod
    def build(
        cls, lab: Rehearsal, arguments: Sequence[str], configs: dict[str, str], capsys: pytest.CaptureFixture[str]
    ) -> ForeignCluster:
        """Start the machines that an import with ``arguments`` finds, and send them ``configs``, by address."""
        capsys.readouterr()
        assert main([*arguments, "--name=draft", "--output=json"]) == 0
        draft = json.loads(capsys.readouterr().out)["files"]["Pulumi.draft.yaml"]
        lab.topology = yaml.safe_load(draft)["config"]["talos-stacks:cluster"]
        # The other tool has uploaded its schematics. The lab's factory has those that a patch mentions.
        installers = {parse_configuration(text).find("machine", "install", "image") for text in configs.values()}
        lab.patch("all/69-uploaded.yaml.j2", f"{{# {' '.join(installers)} #}}")
        lab.write()
        lab.start()
        talosconfig = lab.call(create_cluster_from, write_secrets_yaml(bundle()), configs)
        eventually(lambda: all(machine["joined"] for machine in lab.machines().values()), what="every Node")
        return cls(lab, talosconfig)

    def import_with(self, arguments: Sequence[str]) -> None:
        """Run the import, which must be equal."""
        out = self.lab.run.project  # Pulumi reads stack files from here in a lab, but patches from the project.
        options = (f"--name={NAME}", f"--project={self.lab.project}", f"--out={out}")
        self.lab.command(sys.executable, "-m", "talos_stacks.cli", *arguments, *options)
        if (out / "patches").exists():
            shutil.copytree(out / "patches", self.lab.project / "patches", dirs_exist_ok=True)

    def assert_first_update_changes_nothing(self) -> None:
        """Run the first update, and compare the machines with what they were before the import."""
        output = self.lab.up(*STACK)
        assert self.observe() == self._before
        assert [entry for entry in self.lab.journal()[self._since :] if entry["event"] in DISRUPTIVE_EVENTS] == []
        assert self.lab.journal("violation") == []
        written = (file.read_text() for file in self.lab.run.project.rglob("*.y*ml*"))
        assert not [text for text in (output, *written) if "hush" in text]

    def observe(self) -> dict[str, Any]:
        """Return each machine's config as Talos decodes it, its boot ID, hostname, version and schematic."""
        machines = self.lab.machines().values()
        read = self.lab.call(read_machines, self.talosconfig, [machine["address"] for machine in machines])
        return {
            machine["address"]: {
                "config": normalize_configs([read[machine["address"]]["config"]], machine["talos"])[0],
                "boot": read[machine["address"]]["boot"],
                **{key: machine[key] for key in ("hostname", "talos", "schematic")},
            }
            for machine in machines
        }
