"""What `talos-stacks up` writes into the state and tells the program for VMs on Proxmox VE, with Pulumi in memory."""

import pytest
import yaml

from talos_stacks.core import tokens
from talos_stacks.state.machine_changes import Disk, MachineChange, ReportedVm
from talos_stacks.state.proxmox import MIGRATE, STALE_VMS, HostOutage
from talos_stacks.state.report import ProgramReport
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.updates import Keyboard, fake_updates, step
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster
from tests.state.replacement import entry, membership, release

pytestmark = pytest.mark.usefixtures("named_stack")

DELETION = step("delete", tokens.PROXMOX_VM, "cp-3", "113", "cp-3")
FENCE = "sed -i '/^onboot:/d' /etc/pve/nodes/pve2/qemu-server/113.conf"
OUTAGE = HostOutage(given_up={"cp-3": "pve2"}, urns=[DELETION["urn"]], stale_vms={"113": "cp-3"}, fences={"113": FENCE})


@pytest.fixture
def pulumi(checkout, tmp_path, monkeypatch):
    return memory_pulumi(tmp_path, monkeypatch)


@pytest.fixture(autouse=True)
def updates(pulumi, monkeypatch):
    return fake_updates(monkeypatch)


@pytest.fixture
def rebuilding(pulumi):
    """A stack whose update gives up the VM of cp-3, which is the last resource."""
    member = entry(tokens.BRING_UP, tokens.MEMBERSHIP, name="cp-3", inputs={"address": "10.30.0.113"})
    pulumi.resources = [entry(tokens.PROXMOX_PLATFORM), member, dict(DELETION["oldState"])]
    pulumi.preview = {"steps": [DELETION]}
    vm = ReportedVm(113, "pve2", 2, 4096, disks=[Disk("system disk", "scsi0", 32)])
    pulumi.report = ProgramReport(outage=OUTAGE, machines={"cp-3": MachineChange(vm)})
    return pulumi


def test_vm_is_marked_as_given_up_after_the_confirmation_and_before_the_update(run, rebuilding, updates, monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("no\n"))
    assert (run("up")[0], rebuilding.changes, updates.options) == (1, [], [])

    def update(*arguments, **options):
        assert rebuilding.resources.pop()["retainOnDelete"]
        return updates.run(*arguments, **options)

    monkeypatch.setattr("talos_stacks.cli.commands.up.stack_update.run_update", update)
    code, out, _ = run("up", "--yes")
    assert code == 0 and rebuilding.resources[0]["outputs"][STALE_VMS] == {"113": "cp-3"}
    assert_documented("host-rebuild", out)


def test_consent_that_an_update_has_not_used_ends_before_the_next_preview(run, rebuilding):
    assert run("up", "--yes")[0] == 0 and rebuilding.resources[-1]["retainOnDelete"]
    marks = []
    rebuilding.before["preview"] = [lambda: marks.append(rebuilding.resources[-1].get("retainOnDelete"))]
    assert (run("up")[0], marks) == (1, [None])


def test_duplicate_entry_of_an_interrupted_replacement_is_removed_before_the_preview(run, pulumi):
    pulumi.resources = [membership(11), release(12), release(3)]
    pulumi.preview = {"steps": [step("update", "own:index:Record", "dns")]}
    previewed = []
    pulumi.before["preview"] = [lambda: previewed.extend(pulumi.resources)]
    code, out, _ = run("up", "--yes")
    assert code == 0 and "repaired what the interrupted replacement of w-1 has left" in out
    assert previewed == [membership(11), release(12)]


def write_stack(checkout, kind):
    (checkout / "Pulumi.lab.yaml").write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": small_cluster(kind)}}))


def test_preview_and_update_get_the_nodes_to_migrate(run, checkout, pulumi, updates):
    write_stack(checkout, "proxmox")
    pulumi.preview = {"steps": [step("update", "own:index:Record", "dns")]}
    previewed = []
    pulumi.steps["preview"] = lambda launch: previewed.append(launch.environment[MIGRATE])
    assert run("up", "--yes", "--migrate", "small-worker")[0] == 0
    assert previewed == [updates.environments[0][MIGRATE]] == ["small-worker"]


@pytest.mark.parametrize(
    ("kind", "name", "error"),
    [
        ("proxmox", "small-wroker", "--migrate: lab has no node small-wroker"),
        ("openstack", "small-worker", "--migrate: machines cannot migrate on openstack"),
    ],
)
def test_migration_that_cannot_exist_is_rejected(run, checkout, pulumi, updates, kind, name, error):
    write_stack(checkout, kind)
    code, _, err = run("up", "--yes", "--migrate", name)
    assert (code, pulumi.previews, updates.options) == (1, 0, []) and error in err
