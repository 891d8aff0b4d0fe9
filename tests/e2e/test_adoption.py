"""A cluster that somebody made with talosctl becomes a stack, and notices nothing."""

import shutil
import sys
from pathlib import Path

import pytest

from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.e2e.support.small import small
from tests.waiting import eventually

pytestmark = pytest.mark.stack

TOUCHED = {"etcd-bootstrap", "etcd-left", "installed", "reboot", "boot", "reset", "wiped"}


def test_the_first_run_changes_no_machine_and_starts_no_second_etcd(rehearsal: Rehearsal, tmp_path: Path) -> None:
    rehearsal.topology = small("bare-metal")
    rehearsal.save()
    rehearsal.start()
    machines = {each["name"]: each["address"] for each in rehearsal.topology["nodes"]}
    by_hand = str(CHECKOUT / "tests/e2e/support/by_hand.py")
    rehearsal.command(sys.executable, by_hand, str(tmp_path), *(f"{name}={at}" for name, at in machines.items()))
    eventually(lambda: len(rehearsal.journal("kubelet-joined")) == 2, within=120, what="a Node of each machine")
    given = ("--talosconfig", str(tmp_path / "talosconfig"), "--name", "adopted", "--project", str(rehearsal.project))
    engines = rehearsal.run.project  # where the engine of a lab reads stack files; patches are read from the program's
    asked = (
        sys.executable,
        "-m",
        "talos_stacks.cli",
        "import",
        "cluster",
        machines["small-controlplane"],
        "--out",
        str(engines),
    )
    assert "the stack makes the configurations that the machines have" in rehearsal.command(*asked, *given)
    shutil.copytree(engines / "patches", rehearsal.project / "patches", dirs_exist_ok=True)
    before = len(rehearsal.journal())
    rehearsal.up("--stack", "adopted")
    assert [each for each in rehearsal.journal()[before:] if each["event"] in TOUCHED] == []
    assert rehearsal.steps("--stack", "adopted") == {}
    assert rehearsal.journal("violation") == []
