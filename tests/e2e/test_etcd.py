"""A snapshot of a cluster that is written to, and a new cluster that starts from it."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from talos_stacks.lifecycle.snapshots import keys
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal

pytestmark = pytest.mark.stack

FIRST = "lab-controlplane-01"
CANARIES = str(CHECKOUT / "tests/e2e/support/canaries.py")


@pytest.fixture(scope="module")
def identity() -> str:
    return keys.new_identity()


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory, identity: str) -> tuple[Path, list[str]]:
    """A snapshot that was taken while a cluster was written to: what was there before it."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("old"))
    del rehearsal.topology["nodes"][3:]  # the control planes
    rehearsal.topology["backup"] = {"recipients": [keys.recipient_of(identity)], "to": "s3://never-in-a-lab"}
    rehearsal.save()
    rehearsal.start()
    try:
        rehearsal.up()
        with load(rehearsal) as written:
            before = [next(written) for _ in range(100)]
            said = command(rehearsal, "etcd", "snapshot", "--output", "json")
        made = command(rehearsal, "etcd", "key").stdout
        assert made == command(rehearsal, "etcd", "key").stdout  # the lab has one of its own
        assert "snapshotIdentity" not in (rehearsal.project / "Pulumi.lab.yaml").read_text()
        kept = Path(json.loads(said.stdout)["where"])
        assert kept.is_relative_to(rehearsal.run.folder)
        copy = rehearsal.project.parent.parent / kept.name
        copy.write_bytes(kept.read_bytes())
        status = json.loads(command(rehearsal, "etcd", "status", "--output", "json").stdout)
        assert len(status["members"]) == 3 and not status["findings"]
        return copy, before
    finally:
        rehearsal.down()


def command(rehearsal: Rehearsal, *arguments: str) -> "subprocess.CompletedProcess[str]":
    given = [
        sys.executable,
        "-m",
        "talos_stacks.cli",
        *arguments,
        "--project",
        str(rehearsal.project),
        "--stack",
        "lab",
    ]
    ended = rehearsal.ended(*given)
    assert ended.returncode == 0, ended.stderr
    return ended


def canaries(rehearsal: Rehearsal, what: str) -> list[str]:
    pki = next((rehearsal.run.folder / "machines").glob("*/etcd-pki"))  # every one has the same CA
    return [sys.executable, CANARIES, what, str(pki), rehearsal.node(FIRST)["address"]]


@contextmanager
def load(rehearsal: Rehearsal) -> Iterator[Iterator[str]]:
    """Write to the cluster as long as the block takes; gives what was written."""
    inside = ["run", "lab", "--", *canaries(rehearsal, "put")]
    environment = os.environ | {"LAB_HOME": str(rehearsal.run.home)}
    given = [sys.executable, "-m", "talos_stacks.simulator", "--project", str(rehearsal.project), *inside]
    with subprocess.Popen(given, cwd=CHECKOUT, env=environment, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        try:
            yield map(str.strip, process.stdout)
        finally:
            process.terminate()


@pytest.fixture(scope="module")
def new(tmp_path_factory: pytest.TempPathFactory, snapshot: tuple[Path, list[str]]) -> Iterator[Rehearsal]:
    """Another cluster, not up yet, whose stack file names the snapshot."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("new"))
    del rehearsal.topology["nodes"][3:]
    rehearsal.topology["bootstrap"] = {"recoverFrom": str(snapshot[0])}
    rehearsal.save()
    rehearsal.start()
    try:
        yield rehearsal
    finally:
        rehearsal.down()


def refused(rehearsal: Rehearsal) -> str:
    said = rehearsal.pulumi("preview", "--non-interactive", fails=True)
    assert "1 fault; nothing was changed" in said and rehearsal.journal("configuration") == []
    return said


def test_a_wrong_key_and_a_wrong_file_are_refused_at_preview(new: Rehearsal) -> None:
    assert "it is encrypted, and there is no age identity to read it" in refused(new)
    set_identity(new, keys.new_identity())
    assert "it is encrypted to other keys than that of this stack" in refused(new)
    good = new.topology["bootstrap"]["recoverFrom"]
    new.topology["bootstrap"]["recoverFrom"] = str(CHECKOUT / "Pulumi.yaml")
    new.save()
    assert "it is no snapshot of etcd" in refused(new)
    new.topology["bootstrap"]["recoverFrom"] = good
    new.save()


def set_identity(rehearsal: Rehearsal, identity: str) -> None:
    rehearsal.pulumi("config", "set", "--secret", "snapshotIdentity", identity)


def test_a_new_cluster_has_every_key_and_is_never_restored_again(
    new: Rehearsal, snapshot: tuple[Path, list[str]], identity: str
) -> None:
    file, before = snapshot
    set_identity(new, identity)
    new.up()
    found = new.command(*canaries(new, "get")).split()
    assert set(before) <= set(found)  # and of what was written meanwhile, all up to some moment
    assert found == [f"{number:06}" for number in range(len(found))]
    assert new.journal("violation") == []
    urn = next(each["urn"] for each in new.state() if each["type"].endswith(":Bootstrap"))
    new.pulumi("state", "delete", "--force", "--target-dependents", "--yes", urn)
    file.unlink()  # what is not restored again is not read again either
    new.up()
    assert len(new.journal("etcd-restored")) == 1 and not new.journal("etcd-bootstrap")
