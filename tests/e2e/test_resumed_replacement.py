"""A replacement is killed after each of its steps, and `talos-stacks up` resumes it."""

import json

import pytest

from talos_stacks.clients.talos.models import Stage
from talos_stacks.core import tokens
from talos_stacks.platforms.proxmox.guests import GUARD_VMS
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state import StateIndex
from tests.e2e.support.killing import background_up, checkpoint, kill_command_when, state_file, up_log
from tests.e2e.support.rehearsal import LONGEST_RUN
from tests.e2e.support.small import small_cluster
from tests.simulator.proxmox_api import OTHER_UUID
from tests.waiting import eventually

pytestmark = pytest.mark.stack

WORKER = "small-worker"
VMS = {"proxmox": "VmLegacy", "openstack": "Instance", "scaleway": "Server"}
REPLACING_KEYS = {"proxmox": ("vmId", [221, 222, 223])}
"""A key of the node, and a value for each replacement in a test. It is changed along with `talos-stacks replace`."""


class Replacement:
    """One replacement of the worker. A step counts as done from the moment that it ends, so none can be missed."""

    def __init__(self, rehearsal, value=None):
        self.rehearsal = rehearsal
        self.kind = rehearsal.topology["platform"]["kind"]
        self.vm = VMS.get(self.kind)
        self.old = StateIndex.of_deployment(checkpoint(rehearsal))
        self.since = len(rehearsal.journal())
        self.entry = dict(rehearsal.node(WORKER))
        if self.kind in REPLACING_KEYS:
            self._write({**self.entry, REPLACING_KEYS[self.kind][0]: value})

    def revert(self):
        self._write(self.entry)

    def _write(self, entry):
        self.rehearsal.topology["nodes"][-1] = entry
        self.rehearsal.write()

    def is_done(self, step):
        action, subject = step.split()
        if action == "event":
            return WORKER in self.rehearsal.machines_with(subject, self.since)
        kind = self.vm if subject == "VM" else subject
        current = StateIndex.of_deployment(checkpoint(self.rehearsal)).existing(kind).get(WORKER)
        is_created = current is not None and self.old.existing(kind)[WORKER].is_older_than(current)
        return is_created or (action == "deleted" and current is None)

    def kill_after(self, step):
        """Begin or resume the replacement. Until the old machine is gone, only `replace` knows of the request."""
        if self.is_done(step):
            return
        has_lost_machine = self.is_done("deleted VM" if self.vm else "deleted Membership")
        command = ["up"] if has_lost_machine else ["replace", WORKER]
        kill_command_when(self.rehearsal, command, lambda _: self.is_done(step))

    def finish(self):
        """Run `up`, and assert that it leaves a configured node, a healthy cluster and nothing to do."""
        output = self.rehearsal.cli("up", "--yes")
        assert "not verified" not in output
        machines = self.rehearsal.machines()
        assert {name: machine["stage"] for name, machine in machines.items()} == dict.fromkeys(machines, "running")
        assert len(machines) == len(self.rehearsal.topology["nodes"]) and machines[WORKER]["joined"]
        assert set(self.rehearsal.machines_with("reset", self.since)) == {WORKER}
        assert all(resource.exists for resource in StateIndex.of_deployment(checkpoint(self.rehearsal)))
        assert self.rehearsal.steps() == {} and self.rehearsal.journal("violation") == []
        return output


@pytest.fixture
def deploy(rehearsal, monkeypatch):
    monkeypatch.setenv("CI", "")  # in CI, no lock is known to be stale

    def deploy(kind):
        rehearsal.topology = small_cluster(kind)
        rehearsal.save()
        rehearsal.start()
        rehearsal.up()
        return rehearsal

    return deploy


def damage_like_release_0_7(replacement):
    """Write what `up --skip-preview` has left there: the old Release is a second current entry."""
    file = state_file(replacement.rehearsal)
    state = json.loads(file.read_text())
    entries = state["checkpoint"]["latest"]["resources"]
    old = replacement.old.existing(tokens.RELEASE)[WORKER]
    position = next(position for position, entry in enumerate(entries) if entry["urn"] == old.urn)
    entries.insert(position + 1, {**entries[position], "created": old.created})
    for entry in entries:
        entry.pop("pendingReplacement", None)
    file.write_text(json.dumps(state))


def stop_at_another_guest(replacement):
    """Give the VM another UUID while plain Pulumi waits for its node's reset."""
    cluster, store = replacement.rehearsal, Store(replacement.rehearsal.run.folder / "proxmox.json")
    own_uuid = store.read()["vms"]["121"]["uuid"]
    cluster.fault(WORKER, "hangs", stage=Stage.RESETTING.value)
    with background_up(cluster, *cluster.replacing(WORKER), "--logtostderr", "-v=11") as update:
        eventually(lambda: cluster.machines()[WORKER]["stage"] == "resetting", within=LONGEST_RUN, what="the reset")
        with store.transaction() as proxmox:
            proxmox["vms"]["121"]["uuid"] = OTHER_UUID
        cluster.clear(WORKER, "hangs")
        code = update.wait(LONGEST_RUN)
    output = up_log(cluster).read_text()
    assert code and f"{WORKER} has left the cluster, but guest 121 was not deleted" in output, output[-5000:]
    token = cluster.command("pulumi", "config", "get", "proxmoxApiToken").strip().partition("=")[2]
    assert (GUARD_VMS in output, token in output) == (True, False)
    with store.transaction() as proxmox:
        assert proxmox["vms"]["121"]["uuid"] == OTHER_UUID
        proxmox["vms"]["121"]["uuid"] = own_uuid  # The lab finds the VM's machine by it.


@pytest.mark.smoke
def test_replacement_resumes_after_a_changed_uuid_and_with_an_unconfigured_vm(deploy):
    replacement = Replacement(deploy("proxmox"), 221)
    stop_at_another_guest(replacement)
    replacement.kill_after("created Release")
    assert not any(entry.get("delete") for entry in checkpoint(replacement.rehearsal)["resources"])
    replacement.finish()


@pytest.mark.search
@pytest.mark.parametrize("kind", ["bare-metal", *VMS])
def test_replacement_resumes_after_each_step_and_after_a_revert(deploy, kind):
    cluster = deploy(kind)
    first, second, third = REPLACING_KEYS.get(kind, ("", [None] * 3))[1]
    vm_steps = ["deleted VM", "created VM"] if kind in VMS else []

    replacement = Replacement(cluster, first)
    for step in ["event reset", "deleted Membership", *vm_steps, "created Membership"]:
        replacement.kill_after(step)
    for step in ["created Release", "event configuration", "created ConfigurationApply"]:
        replacement.kill_after(step)
    replacement.finish()
    assert replacement.is_done("created VM" if kind in VMS else "created Membership")

    replacement = Replacement(cluster, second)
    replacement.kill_after("deleted Membership")
    replacement.revert()
    replacement.finish()

    replacement = Replacement(cluster, third)
    replacement.kill_after("created Release")
    replacement.revert()
    damage_like_release_0_7(replacement)
    assert f"repaired what the interrupted replacement of {WORKER} has left" in replacement.finish()
