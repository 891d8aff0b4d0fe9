"""A kubeadm cluster becomes a Talos cluster under its users: nothing they have is lost, and hardly anybody notices."""

import json
import sys
from contextlib import ExitStack
from functools import partial

import pytest

from talos_stacks.simulator import control
from tests.e2e.support.beside import beside
from tests.e2e.support.killing import kill_when, look, recover
from tests.e2e.support.leaks import Processes
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal, of_stack
from tests.e2e.support.taking_over import (
    LONGEST_GAP,
    finish,
    goes_on,
    held_by_a_budget,
    is_whole,
    keys,
    lost_nothing,
    owner,
)
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.timeout(1200)]


def comes_to_an_end(rehearsal: Rehearsal) -> None:
    """Encryption at rest comes with one run; then another token, kubeadm's leftovers go, and nothing is to do."""
    (rehearsal.project / "patches/controlplane/70-takeover-overlap.yaml.j2").unlink()
    rehearsal.topology["rollout"]["acceptUnreadableSecrets"] = True
    del rehearsal.topology["apiServer"]["encryption"]
    rehearsal.save()
    rehearsal.up()
    said = finish(rehearsal, left=True)
    assert "only kubeadm needs ConfigMap kube-public/cluster-info" in said and "kubeadm:node-proxier" not in said
    assert "new machines join with a bootstrap token of kubeadm's" in said
    assert "`pulumi config rm bootstrapToken --stack lab`" in said
    rehearsal.pulumi("config", "rm", "bootstrapToken")
    assert "nothing else is left of kubeadm" in finish(rehearsal, "--yes")
    assert keys(rehearsal, rehearsal.node("cp-2")["address"])["plain"] == []
    del rehearsal.topology["rollout"]["acceptUnreadableSecrets"]
    rehearsal.topology["secrets"]["rotations"] = {"token": 1}
    rehearsal.save()
    assert rehearsal.steps() == {} and rehearsal.journal("violation") == []


def test_three_masters_and_two_workers_become_talos_although_the_run_is_killed(moving: Rehearsal) -> None:
    admin, before = moving.run.folder / "kubeadm/admin.conf", keys(moving, "10.5.0.11")
    with ExitStack() as stack:
        uses = stack.enter_context(beside(moving, "tests.e2e.support.heirs", kubeconfig=admin.read_text()))
        probes = stack.enter_context(beside(moving, "tests.e2e.support.probing", kubeconfig=admin.read_text()))
        pods = stack.enter_context(beside(moving, "tests.e2e.support.watching", kubeconfig=admin.read_text()))
        off = stack.enter_context(owner(moving))
        processes = stack.enter_context(Processes())
        # Its owner has switched the first machine off, and nobody has taken its member out yet.
        assert kill_when(moving, lambda seen: "power-off" in seen.events) is not None
        recover(moving)
        assert "violate the pod's disruption budget" in held_by_a_budget(moving, "old-1")
        assert off[:2] == ["master-1", "master-2"] and "old-1" not in off
        goes_on(moving)
    print("uses:", uses, "probes:", probes)  # noqa: T201 - docs/kubeadm.md has them
    assert uses["wrong"] == uses["broken"] == probes["failed"] == []
    assert probes["breaks"] <= 2 * 3, "a call or two that were under way on a master that goes"
    assert probes["gap"] < LONGEST_GAP
    assert [*off[:2], *sorted(off[2:4]), *off[4:]] == ["master-1", "master-2", "old-1", "old-2", "master-3"]
    assert pods["fewest"] >= 1
    is_whole(moving, before, processes.shown())
    comes_to_an_end(moving)


def on_openstack(moving: Rehearsal, _: Json) -> None:
    """All machines are servers of one cloud. A control plane leaves name and address, a worker its port too.

    They get Talos 1.14 at once, with which API servers can read what they will encrypt later.
    """
    moving.topology = topology = of_stack("takeover")
    topology["versions"]["talos"], topology["apiServer"]["encryption"] = "v1.14.1", "reads"
    topology["nodes"][0] |= {"name": "master-1", "address": "10.30.0.11"}


@pytest.mark.exhaustive
@pytest.mark.parametrize("moving", [on_openstack], indirect=True)
def test_a_machine_that_keeps_its_name_and_address_goes_after_a_clean_preflight(moving: Rehearsal) -> None:
    (first, second, *_), waivers = moving.topology["kubeadm"]["nodes"], moving.topology["kubeadm"]["waivers"]
    before = keys(moving, second["address"])
    moving.topology["kubeadm"]["waivers"] = [each for each in waivers if each["check"] != "clock"]
    moving.save()
    moving.fault("kubeadm-master-1", "token-expired")
    said = moving.up(fails=True)
    assert "2 faults; nothing was changed" in said and "[clock]" in said and "[bootstrap-token]" in said
    assert moving.journal("power-off") == moving.journal("etcd-left") == []
    moving.clear("kubeadm-master-1", "token-expired")
    moving.topology["kubeadm"]["waivers"] = waivers
    moving.save()
    with owner(moving) as off:
        goes_on(moving)
    lost_nothing(moving, before, first["address"])
    assert moving.steps() == {}
    assert off == [] and len(moving.journal("server-stopped")) == 5, "nobody had to do anything"
    assert [each["port"] for each in moving.journal("port-detached")] == [moving.node("takeover-worker-01")["port"]]
    things = json.loads((moving.run.folder / "openstack.json").read_text())["things"].values()
    members = sorted(each["member"][1] for each in things if each["kind"] == "member")
    assert members == ["10.30.0.11", "10.30.0.32", "10.30.0.33"]


def killed_at_the_next_step(rehearsal: Rehearsal) -> bool:
    """Kill the run as soon as something is on record that was not, or a machine has gone off; False at its end."""
    recorded, off = look(rehearsal).recorded, len(rehearsal.journal("power-off"))
    return kill_when(rehearsal, lambda now: now.recorded != recorded or now.events.count("power-off") > off) is not None


@pytest.mark.exhaustive
@pytest.mark.timeout(3600)
def test_a_move_that_is_killed_after_each_step_ends_as_one_that_is_not(moving: Rehearsal) -> None:
    before = keys(moving, "10.5.0.11")
    with owner(moving):
        while killed_at_the_next_step(moving):
            recover(moving)
    is_whole(moving, before)


def is_back(rehearsal: Rehearsal, name: str) -> bool:
    """Whether a machine has a Node, and on a control plane a vote."""
    found = next(each for each in control.machines(at=rehearsal.run.socket) if each["name"] == name)
    return found["joined"] and (found["etcd"] is None or found["etcd"]["healthy"])


def some_keep_their_places(moving: Rehearsal, _: Json) -> None:
    """The first machine of each kind is new. The others keep their addresses, and one its name too."""
    moving.node("cp-2").update(name="master-2", address="10.5.0.12")
    moving.node("cp-3")["address"], moving.node("worker-2")["address"] = "10.5.0.13", "10.5.0.22"
    del moving.topology["rollout"]["workersAtOnce"]
    moving.topology["kubeadm"]["upTo"] = "worker-2"


def undo(moving: Rehearsal, node: str, old: str) -> None:
    """Undo one step as docs/kubeadm.md says: the old machine joins first, unless the node has its address."""
    moving.topology["kubeadm"]["upTo"] = node
    moving.save()
    stack = ("--project", str(moving.project), "--stack", moving.stack)
    reset = partial(moving.command, sys.executable, "-m", "talos_stacks.cli", "reset", node, "--yes", *stack)
    is_kept = any(each["address"] == moving.node(node)["address"] for each in moving.topology["kubeadm"]["nodes"])
    if is_kept:
        reset()
    control.join(old, at=moving.run.socket)
    eventually(partial(is_back, moving, old), within=120, what=f"{old} to be back")
    if not is_kept:
        reset()


@pytest.mark.exhaustive
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("moving", [some_keep_their_places], indirect=True)
def test_the_way_back_is_open_while_a_master_of_kubeadms_is_left(moving: Rehearsal) -> None:
    """All steps are undone, the last one first. Then the same stack goes all the way."""
    before, admin = keys(moving, "10.5.0.13"), str(moving.run.folder / "kubeadm/admin.conf")
    with owner(moving):
        goes_on(moving)
    undo(moving, "worker-2", "old-2")
    undo(moving, "worker-1", "old-1")
    undo(moving, "master-2", "kubeadm-master-2")
    undo(moving, "cp-1", "master-1")
    nodes = json.loads(moving.command(sys.executable, str(CHECKOUT / "tests/e2e/support/nodes.py"), admin))
    assert nodes == {name: [] for name in ("master-1", "master-2", "master-3", "old-1", "old-2")}
    lost_nothing(moving, before, "10.5.0.11")
    del moving.topology["kubeadm"]["upTo"]
    moving.save()
    joined = len(moving.journal("etcd-member-added"))
    assert "master-1 (10.5.0.11) is kubeadm's again, and has moved by the state" in moving.up(fails=True)
    assert len(moving.journal("etcd-member-added")) == joined
    with owner(moving) as off:
        goes_on(moving, "--refresh")
    assert off == ["master-1", "master-2", "old-1", "old-2", "master-3"]
    is_whole(moving, before)
