"""Import a cluster that was created with talosctl, without disturbing it."""

import shutil
import sys
from pathlib import Path

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.e2e.support.talos_api import create_cluster_manually
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

DISRUPTIVE_EVENTS = {"etcd-bootstrap", "etcd-left", "installed", "reboot", "boot", "reset", "wiped"}


def test_first_update_after_import_changes_no_node(rehearsal: Rehearsal, tmp_path: Path) -> None:
    rehearsal.topology = small_cluster("bare-metal")
    rehearsal.save()
    rehearsal.start()
    addresses = {node["name"]: node["address"] for node in rehearsal.topology["nodes"]}
    talosconfig = tmp_path / "talosconfig"
    talosconfig.write_text(rehearsal.call(create_cluster_manually, addresses))
    eventually(lambda: len(rehearsal.journal("kubelet-joined")) == 2, within=120, what="a Node for each machine")
    out = rehearsal.run.project  # Pulumi reads stack files from here in a lab, but patches from the project.
    output = rehearsal.command(
        *(sys.executable, "-m", "talos_stacks.cli", "import", "cluster", addresses["small-controlplane"]),
        *(
            "--talosconfig",
            str(talosconfig),
            "--name",
            "adopted",
            "--project",
            str(rehearsal.project),
            "--out",
            str(out),
        ),
    )
    assert "the stack renders the machine configs that the nodes have" in output
    shutil.copytree(out / "patches", rehearsal.project / "patches", dirs_exist_ok=True)
    since = len(rehearsal.journal())
    outdated = rehearsal.project / "patches/all/90-outdated.yaml"
    outdated.write_text("machine: {env: {OUTDATED: 'yes'}}\n")
    output = rehearsal.up("--stack", "adopted", fails=True)
    assert "the first update would change imported nodes" in output and "has another config in machine.env" in output
    outdated.unlink()
    rehearsal.up("--stack", "adopted")
    assert [entry for entry in rehearsal.journal()[since:] if entry["event"] in DISRUPTIVE_EVENTS] == []
    assert rehearsal.steps("--stack", "adopted") == {}
    assert rehearsal.journal("violation") == []
