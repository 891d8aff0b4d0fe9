"""Advice that retires or replaces a node is followed from update to update, through the rules that check each one."""

import copy
import json
import re
from dataclasses import replace
from functools import cache

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.disks import check_ephemeral_disk
from talos_stacks.components.changes.nodes import check_held_replacements

from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from tests.advice.reading import arguments_of, named_in
from tests.components.changes.support import (
    PLATFORM,
    ROOT,
    VirtualPlatform,
    deployed_resources,
    errors,
    notes,
    read_state,
    warnings,
)
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

ROTATION = {"generate": True, "rotations": {"talos": 1}}


class Stack:
    """A stack file and the state that its accepted updates leave. No machine exists."""

    def __init__(self, control_planes, kind):
        self.file = small_cluster(kind) | {"manifests": {}, "nodes": []}
        self.file["network"] |= {"vip": "10.30.0.5", "interface": "eth0"}
        self.platform, self.offline_hosts, self.rebuild_obstacles, self.erased = PLATFORM, {}, {}, []
        self._template = small_cluster(kind)["nodes"][0]
        for number in range(1, control_planes + 1):
            self.add(f"cp{number}", "controlplane", f"10.30.0.11{number}")
        self.add("w1", "worker", "10.30.0.121")
        self.add("w2", "worker", "10.30.0.122")
        self._deploy(self.plan())

    def add(self, name, role, address):
        self.file["nodes"].append(self._template | {"name": name, "role": role, "address": address})

    def node(self, name):
        return next(node for node in self.file["nodes"] if node["name"] == name)

    def delete_entry(self, name):
        self.file["nodes"].remove(self.node(name))

    def restore(self):
        self.file = copy.deepcopy(self._deployed_file)

    def plan(self):
        return _plan(json.dumps(self.file))

    def change(self):
        outage = {"offline_hosts": self.offline_hosts, "rebuild_obstacles": self.rebuild_obstacles}
        return StackChange(self.state, self.plan(), self.platform, **outage)

    def rejection(self):
        try:
            return "\n".join(errors(self.change()))
        except PlanError as error:
            return "\n".join(error.lines)

    def up(self):
        """Run an update that must be accepted, and must announce each node whose Membership it deletes."""
        change = self.change()
        assert errors(change) == []
        removed = re.findall(r"(\S+) \(\S+\) is removed at the end", "\n".join(notes(change)))
        assert set(removed) == self.state.memberships - {node.name for node in change.topology.nodes}
        self.erased += removed
        self._deploy(change.plan)

    def retire(self, name):
        """Take the three steps of the guide, and return the entry."""
        entry = dict(self.node(name))
        self.node(name)["retire"] = True
        self.up()
        self.delete_entry(name)
        return entry

    def prepare_removal(self, message):
        """Take the steps that a message names as the conditions of a removal."""
        for name in re.findall(r"before (\S+) can leave, remove any `hold`", message):
            self.node(name).pop("hold", None)
        if "add a second control plane" in message:
            self.add("cp9", "controlplane", "10.30.0.119")
            self.up()

    def _deploy(self, plan):
        self.state = read_state(deployed_resources(plan))
        self.state = replace(self.state, machines=self.state.memberships)
        self._deployed_file = copy.deepcopy(self.file)


@cache
def _plan(file):
    return make_plan(json.loads(file), patches=ROOT / "patches")


@cache
def _first_update(control_planes, kind):
    return Stack(control_planes, kind)


def deployed(control_planes=1, kind="bare-metal"):
    stack = copy.copy(_first_update(control_planes, kind))
    stack.erased = []
    stack.restore()
    return stack


def test_missing_node_is_retired():
    stack = deployed()
    stack.delete_entry("w1")
    name = named_in(stack.rejection(), r"nodes: (\S+) .* set `retire: true` there and run `up`, which erases it")
    stack.restore()
    stack.retire(name)
    assert stack.erased == ["w1"] and stack.rejection() == ""


def test_missing_control_planes_are_retired_one_at_a_time():
    stack = deployed(3)
    stack.delete_entry("cp2")
    stack.delete_entry("cp3")
    names = re.findall(r"(\S+) \(10", named_in(stack.rejection(), "(.*) are missing.* one at a time.* erases them"))
    stack.restore()
    for name in names:
        stack.node(name)["retire"] = True
    assert "run `up` and delete its entry, then retire the next" in stack.rejection()
    stack.restore()
    for name in names:
        stack.retire(name)
    assert stack.erased == ["cp2", "cp3"]


def test_only_control_plane_is_retired_after_another_has_joined():
    stack = deployed()
    stack.node("cp1")["retire"] = True
    assert "add another one on a new machine before it retires" in stack.rejection()
    stack.restore()
    stack.node("cp1")["name"] = "renamed"
    name = named_in(stack.rejection(), r"add a control plane on another machine, then retire (\S+), which erases it")
    stack.restore()
    stack.add("renamed", "controlplane", "10.30.0.119")
    stack.up()
    stack.retire(name)
    assert stack.erased == ["cp1"]


@pytest.mark.parametrize(
    ("old", "platform", "pattern"),
    [
        ("cp2", PLATFORM, r"retire (\S+), which erases it, then add renamed"),
        ("w1", VirtualPlatform(), r"restore (\S+), or retire it first, which erases it, and add renamed"),
        ("w1", PLATFORM, r"or retire (\S+), which erases it, and add renamed"),
    ],
    ids=["control plane", "VM", "bare-metal worker"],
)
def test_node_gets_another_name_by_retiring(old, platform, pattern):
    stack = deployed(3)
    stack.platform = platform
    stack.node(old)["name"] = "renamed"
    name = named_in(stack.rejection(), pattern)
    stack.restore()
    entry = stack.retire(name)
    stack.file["nodes"].append(entry | {"name": "renamed"})
    assert warnings(stack.change()) == []
    stack.up()
    assert stack.erased == [old]


@pytest.mark.parametrize(("old", "role"), [("w1", "controlplane"), ("cp2", "worker")])
def test_node_gets_another_role_by_retiring(old, role):
    stack = deployed(3)
    stack.node(old)["role"] = role
    change = stack.change()
    fields = changed_bootstrap_fields(stack.state.nodes[old].text, change.render_text(change.topology.node(old)))
    assert "restore it, retire the node, which erases it, and add it as a new one" in "\n".join(map(str, fields))
    name = named_in(errors(change)[0], r"the role that (\S+) was .* retire the node, which erases it")
    stack.restore()
    entry = stack.retire(name)
    stack.file["nodes"].append(entry | {"role": role})
    stack.up()
    assert stack.erased == [old] and stack.state.role_of(old) == role


@pytest.mark.parametrize(("old", "role"), [("w1", "worker"), ("cp1", "controlplane")])
def test_node_that_cannot_move_gets_a_successor(old, role):
    class Cloud(VirtualPlatform):
        moves_addresses = False

    stack = deployed()
    stack.platform = Cloud()
    stack.node(old)["address"] = "10.30.0.199"
    stack.node(old)["address"] = named_in(stack.rejection(), r"restore (\S+); instead, add .* which erases it")
    stack.add("successor", role, "10.30.0.199")
    stack.up()
    assert stack.erased == []
    stack.retire(old)
    assert stack.erased == [old]


def test_address_is_free_once_its_owner_has_retired():
    stack = deployed()
    stack.node("w1")["address"] = "10.30.0.122"
    stack.node("w2")["address"] = "10.30.0.123"
    name = named_in(stack.rejection(), r"in an earlier update, move (\S+), or retire it, which erases it")
    stack.restore()
    stack.retire(name)
    stack.node("w1")["address"] = "10.30.0.122"
    stack.up()
    assert stack.erased == ["w2"] and stack.state.addresses["w1"] == "10.30.0.122"


def test_node_that_was_reset_retires_at_its_old_address():
    stack = deployed()
    stack.state = replace(stack.state, reset_nodes={"w1"})
    stack.node("w1")["address"] = "10.30.0.199"
    stack.node("w1")["address"] = named_in(stack.rejection(), r"restore (\S+), and then .* or retire it")
    stack.retire("w1")
    assert stack.erased == ["w1"]


@pytest.mark.parametrize(("name", "is_held"), [("w1", False), ("w1", True), ("cp1", False)])
def test_disks_are_encrypted_by_retiring_one_node(name, is_held):
    stack = deployed()
    for node in stack.file["nodes"]:
        node["diskEncryption"] = {"nodeID": True}
    stack.node(name)["hold"] = is_held
    message = named_in(stack.rejection(), rf"the disks of {name} (.* one node at a time.* loses their data.*)")
    stack.restore()
    stack.node(name)["hold"] = is_held
    stack.prepare_removal(message)
    stack.node(name)["diskEncryption"] = {"nodeID": True}
    entry = stack.retire(name)
    stack.file["nodes"].append(entry)
    stack.up()
    assert stack.erased == [name] and "luks2" in stack.state.nodes[name].text


@pytest.mark.parametrize("name", ["w1", "cp1"])
def test_var_moves_with_a_replacement_that_leaves_a_control_plane(name):
    stack = deployed(kind="proxmox")
    stack.node(name)["ephemeral"] = {"size": 20}
    (finding,) = check_ephemeral_disk(stack.change(), ())
    stack.restore()
    stack.prepare_removal(str(finding))
    stack.node(name)["ephemeral"] = {"size": 20}
    change, replaced = stack.change(), arguments_of(str(finding), "replace")[1:]
    assert [*errors(change), *check_ephemeral_disk(change, replaced), *check_held_replacements(change, replaced)] == []
    assert replaced == [name] and {node.name for node in change.topology.controlplanes} - {name}


def test_held_node_is_left_out_only_if_the_state_has_nothing_of_it():
    stack = deployed()
    stack.add("w3", "worker", "10.30.0.123")
    stack.node("w3")["hold"] = True
    stack.delete_entry(named_in(stack.rejection(), r"(\S+) has not joined .* leave the node's entry out"))
    stack.up()
    assert stack.erased == []
    stack.node("w2")["hold"] = True
    del stack.state.nodes["w2"]  # Its first config failed. Without the entry, its Membership would be deleted.
    assert stack.rejection().endswith("w2 has not joined the cluster; remove `hold`, and run `up` to let it join")
    del stack.node("w2")["hold"]
    stack.up()
    assert stack.erased == []


def test_held_node_without_a_vm_is_retired_unless_it_is_the_only_control_plane():
    stack = deployed()
    stack.platform = VirtualPlatform()
    stack.state = replace(stack.state, machines={"w2"})
    stack.node("cp1")["hold"] = True
    assert "restore etcd from a snapshot" in stack.rejection() and "retire" not in stack.rejection()
    stack.restore()
    stack.node("w1")["hold"] = True
    name = named_in(stack.rejection(), r"the VM of (\S+) is gone; remove `hold` .* also set `retire: true`")
    del stack.node(name)["hold"]
    stack.retire(name)
    assert stack.erased == ["w1"]


def test_node_of_an_offline_host_is_retired_unless_its_vm_cannot_be_given_up():
    def rejection_while_offline(name):
        stack.offline_hosts = {name: "pve2"}
        stack.node(name)["hold"] = True  # as the program does for an offline host
        message = stack.rejection()
        stack.offline_hosts = {}
        del stack.node(name)["hold"]
        return message

    stack = deployed(kind="proxmox")
    stack.file["secrets"] = ROTATION
    stack.rebuild_obstacles = {"cp1": "cp1 cannot be rebuilt"}
    assert rejection_while_offline("cp1").endswith("which needs it; cp1 cannot be rebuilt")
    stack.retire(named_in(rejection_while_offline("w1"), r"(\S+) is held while .*, retire the node, .* all data"))
    assert stack.erased == ["w1"]


def test_control_plane_retires_after_the_migration():
    stack = deployed(3)
    migrated = copy.deepcopy(stack.file)
    stack.file["secrets"] = {"importFrom": "pki"}
    stack.file["kubeadm"] = {"nodes": [{"name": "old", "role": "controlplane", "address": "10.30.0.131"}]}
    stack.file["waivers"] = [{"check": "kubeadm-snapshot", "reason": "no machine exists"}]
    stack.node("cp1")["replaces"] = "old"
    stack.node("cp2")["retire"] = True
    name = named_in(stack.rejection(), r"would remove (\S+) from etcd .* remove this key, finish the migration")
    del stack.node(name)["retire"]
    assert stack.plan().topology.migration
    stack.file = migrated
    stack.retire(name)
    assert stack.erased == ["cp2"]
