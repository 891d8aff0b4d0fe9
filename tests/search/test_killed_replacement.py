"""The replacement of a VM is killed after each of its steps, and `talos-stacks up` resumes it."""

import pytest

from talos_stacks.state import StateIndex
from tests.e2e.support.killing import checkpoint, kill_command_when
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.search

WORKER = "small-worker"
STEPS = (
    *("event reset", "deleted Membership", "deleted VmLegacy", "created VmLegacy", "created Membership"),
    *("created Release", "event configuration", "created ConfigurationApply"),
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    rehearsal = Rehearsal(tmp_path_factory.mktemp("replacement"))
    rehearsal.topology = small_cluster("proxmox")
    rehearsal.save()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_SPEED", "100")
        with rehearsal.deployed():
            yield rehearsal


class Replacement:
    """One replacement of the worker. A step counts as done from the moment that it ends, so none can be missed."""

    def __init__(self, cluster, vm_id):
        self.cluster = cluster
        self.old, self.since = self._state(), len(cluster.journal())
        self.old_vm_id = cluster.node(WORKER).get("vmId", 121)
        self.set_vm_id(vm_id)

    def _state(self):
        return StateIndex.of_deployment(checkpoint(self.cluster))

    def set_vm_id(self, vm_id):
        self.cluster.node(WORKER)["vmId"] = vm_id
        self.cluster.write()

    def is_done(self, step):
        action, subject = step.split()
        if action == "event":
            return WORKER in self.cluster.machines_with(subject, self.since)
        current = self._state().existing(subject).get(WORKER)
        is_created = current is not None and self.old.existing(subject)[WORKER].is_older_than(current)
        return is_created or (action == "deleted" and current is None)

    def kill_after(self, step):
        """Begin or resume the replacement. Until the old VM is gone, only `replace` knows of the request."""
        if not self.is_done(step):
            command = ["up"] if self.is_done("deleted VmLegacy") else ["replace", WORKER]
            kill_command_when(self.cluster, command, lambda _: self.is_done(step))

    def assert_up_finishes(self):
        assert "not verified" not in self.cluster.cli("up", "--yes")
        assert [machine["joined"] for machine in self.cluster.machines().values()] == [True, True]
        assert set(self.cluster.machines_with("reset", self.since)) == {WORKER}
        assert all(resource.exists for resource in self._state())
        assert self.cluster.steps() == {} and self.cluster.journal("violation") == []


def test_replacement_resumes_after_each_step(cluster):
    replacement = Replacement(cluster, 221)
    for step in STEPS:
        replacement.kill_after(step)
    replacement.assert_up_finishes()
    assert replacement.is_done("created VmLegacy")


def test_node_that_has_left_joins_again_if_the_replacement_is_reverted(cluster):
    replacement = Replacement(cluster, 222)
    replacement.kill_after("deleted Membership")
    replacement.set_vm_id(replacement.old_vm_id)
    replacement.assert_up_finishes()
