"""An update does what its plan showed, or stops, whatever changes between the plan and the start of Pulumi."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.e2e.support.rehearsal import Rehearsal, kind_and_name
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WORKER = "small-worker"


@contextmanager
def before_update(rehearsal: Rehearsal, *command: str) -> Iterator[None]:
    """Run a command after the last check of `talos-stacks up`, as Pulumi starts."""
    script = rehearsal.run.bin / "pulumi"
    original = script.read_text()
    script.write_text(original.replace("\n", f'\n[ "$1" = up ] && {shlex.join(command)}\n', 1))
    try:
        yield
    finally:
        script.write_text(original)


def test_file_saved_after_no_changes_is_not_applied(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": True}
    rehearsal.save()
    with rehearsal.deployed():
        file, configs = rehearsal.project / f"Pulumi.{rehearsal.stack}.yaml", rehearsal.configurations()
        original, edited = file.read_text(), rehearsal.project / ".edited"
        rehearsal.node(WORKER)["retire"] = True
        rehearsal.write()
        file.rename(edited)
        file.write_text(original)
        with before_update(rehearsal, "cp", str(edited), str(file)):
            output = rehearsal.cli("up", "--yes", fails=True)
        assert "no changes" in output and "the stack's config differs" in output
        file.write_text(original)

        edited.write_text("machine: {env: {LATE: 'yes'}}\n")
        with before_update(rehearsal, "cp", str(edited), str(rehearsal.project / "patches/all/90-late.yaml")):
            assert "a patch or a manifest differs" in rehearsal.cli("up", "--yes", fails=True)
        has_same_configs = rehearsal.configurations() == configs  # a diff would show their secrets
        assert has_same_configs and rehearsal.machines_with("reset") == []
        assert "succeeded" in rehearsal.cli("up", "--yes")


@pytest.mark.parametrize(
    ("kind", "resource", "error"),
    [("bare-metal", "Membership", "was not reset"), ("proxmox", "VmLegacy", "was not replaced")],
)
def test_replacement_that_the_state_adds_later_needs_a_new_plan(
    rehearsal: Rehearsal, kind: str, resource: str, error: str
) -> None:
    rehearsal.topology = small_cluster(kind)
    rehearsal.save()
    with rehearsal.deployed():
        urn = next(item["urn"] for item in rehearsal.state() if kind_and_name(item["urn"]) == f"{resource} {WORKER}")
        with before_update(rehearsal, "pulumi", "state", "taint", "--yes", urn):
            assert error in rehearsal.cli("up", "--yes", fails=True)
        assert rehearsal.machines_with("reset") == rehearsal.machines_with("deleted") == []

        output = rehearsal.cli("up", "--yes")
        assert f"{WORKER} ({rehearsal.node(WORKER)['address']}): the machine is reset" in output
        assert ("the VM with the ID 121 is deleted" in output) is (kind == "proxmox")
        assert rehearsal.machines_with("reset") == [WORKER] and rehearsal.steps() == {}


def test_retirement_lists_and_deletes_the_server_and_its_volume(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("openstack") | {"allowSchedulingOnControlPlanes": True}
    rehearsal.node(WORKER)["volumes"] = {"data": {"size": 100}}
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.node(WORKER)["retire"] = True
        rehearsal.save()
        output = rehearsal.cli("up", "--yes")
        assert f"the volume {WORKER}-data (100 GB) with the ID" in output and "with its system disk" in output
        assert rehearsal.machines_with("deleted") == [WORKER]
