"""Take an etcd snapshot under write load, and bootstrap a new cluster from it."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.lifecycle.snapshots import settings
from tests.e2e.support.etcd_api import CANARIES_BEFORE_READY, read_canaries, talos_identity, write_canaries
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.usefixtures("lab_imports")]

FIRST_ADDRESS = "127.0.10.11"


@pytest.fixture(scope="module")
def identity() -> str:
    return settings.new_identity()


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory, identity: str) -> Path:
    """A snapshot of a cluster that no longer exists, taken while canary keys were being written."""
    old = Rehearsal(tmp_path_factory.mktemp("old"))
    del old.topology["nodes"][3:]  # Keep the control planes.
    old.topology["backup"] = {"recipients": [settings.recipient_of(identity)], "to": "s3://never-in-a-lab"}
    old.save()
    with old.deployed():
        with old.monitor(write_canaries, talos_identity(old.run.folder), FIRST_ADDRESS):
            original = Path(json.loads(old.cli("etcd", "snapshot", "--output", "json"))["where"])
        assert old.cli("etcd", "key") == old.cli("etcd", "key"), "the lab must keep the key that it generated"
        assert "snapshotIdentity" not in (old.project / "Pulumi.lab.yaml").read_text()
        assert original.is_relative_to(old.run.folder)
        copy = tmp_path_factory.mktemp("snapshot") / original.name
        copy.write_bytes(original.read_bytes())
        status = json.loads(old.cli("etcd", "status", "--output", "json"))
        assert len(status["members"]) == 3 and not status["findings"]
    return copy


@pytest.fixture(scope="module")
def new(tmp_path_factory: pytest.TempPathFactory, snapshot: Path) -> Iterator[Rehearsal]:
    """An undeployed stack that recovers from the snapshot."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("new"))
    del rehearsal.topology["nodes"][3:]
    rehearsal.topology["bootstrap"] = {"recoverFrom": str(snapshot)}
    rehearsal.save()
    rehearsal.start()
    yield rehearsal
    rehearsal.down()


def rejected_preview(rehearsal: Rehearsal) -> str:
    output = rehearsal.pulumi("preview", "--non-interactive", fails=True)
    assert "1 error; nothing was changed" in output and rehearsal.journal("configuration") == []
    return output


def set_identity(rehearsal: Rehearsal, identity: str) -> None:
    rehearsal.pulumi("config", "set", "--secret", "snapshotIdentity", identity)


def test_preview_rejects_wrong_key_and_wrong_file(new: Rehearsal, snapshot: Path) -> None:
    assert "the snapshot is encrypted, but there is no age identity" in rejected_preview(new)
    set_identity(new, settings.new_identity())
    assert "the snapshot is not encrypted to this stack's key" in rejected_preview(new)
    new.topology["bootstrap"]["recoverFrom"] = str(CHECKOUT / "Pulumi.yaml")
    new.save()
    output = rejected_preview(new)
    new.topology["bootstrap"]["recoverFrom"] = str(snapshot)
    new.save()
    assert "the data is not an etcd snapshot" in output


def test_new_cluster_has_every_key_and_is_restored_only_once(new: Rehearsal, snapshot: Path, identity: str) -> None:
    set_identity(new, identity)
    assert "this stack generates new machine secrets" in new.up()
    canaries = new.call(read_canaries, talos_identity(new.run.folder), FIRST_ADDRESS)
    assert len(canaries) >= CANARIES_BEFORE_READY
    assert canaries == list(range(len(canaries))), "the snapshot must have all writes up to one moment"
    assert new.journal("violation") == []
    urn = next(resource["urn"] for resource in new.state() if resource["type"].endswith(":Bootstrap"))
    new.pulumi("state", "delete", "--force", "--target-dependents", "--yes", urn)
    snapshot.unlink()  # The next update must not even read it.
    new.up()
    assert len(new.journal("etcd-restored")) == 1 and not new.journal("etcd-bootstrap")
