"""Machines that join and leave a living cluster, in one run that goes on after a kill."""

import json
import sys
from collections.abc import Iterator

import pytest

from tests.e2e.support.killing import Seen, kill_when, recover
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal
from tests.waiting import eventually

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def living(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """The lab stack, up; it gives up early."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["rollout"] = {"timeout": 60}
    with rehearsal.living():
        yield rehearsal


@pytest.fixture(autouse=True)
def no_violation(living: Rehearsal) -> Iterator[None]:
    yield
    assert living.journal("violation") == []


def node(name: str) -> Json:
    """A node that the lab stack does not have."""
    role, number = name.removeprefix("lab-").split("-")
    octet = {"controlplane": 10, "worker": 20}[role] + int(number)
    disk = {"busPath": "/pci0000:00/0000:00:05.0/virtio2/"}
    return {"name": name, "role": role, "address": f"127.0.10.{octet}", "installDisk": disk}


def without(living: Rehearsal, name: str) -> None:
    living.topology["nodes"].remove(living.node(name))
    living.save()


def notes(living: Rehearsal) -> str:
    return living.pulumi("preview", "--non-interactive").partition("Diagnostics:")[2]


def talos_stacks(living: Rehearsal, *arguments: str) -> None:
    living.command(sys.executable, "-m", "talos_stacks.cli", *arguments, "--stack", "lab", "--yes")


def nodes_of(living: Rehearsal) -> list[str]:
    """The Nodes that Kubernetes has."""
    kubeconfig = living.run.folder / "kubeconfig.test"
    kubeconfig.write_text(living.outputs(secrets=True)["kubeconfig"])
    return sorted(
        json.loads(living.command(sys.executable, str(CHECKOUT / "tests/e2e/support/nodes.py"), str(kubeconfig)))
    )


def left(living: Rehearsal, since: int) -> list[tuple[str, str]]:
    """What of the end of machines happened, in order: who began its reset, who left etcd, which is before the wipe."""
    found = []
    for entry in living.journal()[since:]:
        if entry["event"] in {"reset", "etcd-left"}:
            found.append((entry["event"], entry.get("member") or entry["machine"]))
    return found


def has_its_nodes(living: Rehearsal) -> None:
    """Every node of the file becomes a Node, and no other is one: a kubelet may join after the run."""
    names = sorted(each["name"] for each in living.topology["nodes"])
    eventually(lambda: nodes_of(living) == names, what="a Node of each machine, and no other")


def is_settled(living: Rehearsal) -> None:
    """Every node of the file is a Node, no other is, and a further run has nothing to do."""
    has_its_nodes(living)
    assert living.steps() == {}


def test_control_planes_and_a_worker_join_a_living_cluster(living: Rehearsal) -> None:
    living.topology["nodes"] += [node("lab-controlplane-04"), node("lab-controlplane-05"), node("lab-worker-03")]
    living.save()
    living.up()
    voting = {entry["machine"] for entry in living.journal("etcd-voting")}
    assert {"lab-controlplane-04", "lab-controlplane-05"} <= voting
    has_its_nodes(living)


def test_a_control_plane_and_a_worker_leave_in_the_safe_order_though_the_run_is_killed(living: Rehearsal) -> None:
    since, count = len(living.journal()), len(living.journal("etcd-left"))
    living.node("lab-controlplane-01")["retire"] = living.node("lab-worker-03")["retire"] = True
    living.save()
    said = notes(living)
    assert "lab-controlplane-01 (127.0.10.11) leaves, after everything else is done: its pods are moved away" in said
    assert "it leaves etcd, where 4 stay and a majority is 3, the machine is reset, its Node is deleted" in said
    assert kill_when(living, lambda seen: seen.events.count("etcd-left") > count) is not None
    recover(living)
    living.up()
    ends = left(living, since)
    assert sorted(ends) == [
        ("etcd-left", "lab-controlplane-01"),
        ("reset", "lab-controlplane-01"),
        ("reset", "lab-worker-03"),
    ]
    assert ends.index(("reset", "lab-controlplane-01")) < ends.index(("etcd-left", "lab-controlplane-01"))
    assert "lab-controlplane-01 has retired: its entry can go" in notes(living)
    without(living, "lab-controlplane-01")
    without(living, "lab-worker-03")
    is_settled(living)


def test_a_dead_control_plane_that_retires_leaves_before_the_changes_that_wait_for_it(living: Rehearsal) -> None:
    """No control plane may reboot, and none can join, while a member of etcd is missing."""
    since, dead = len(living.journal()), "lab-controlplane-05"
    living.power(dead, "off")
    living.node(dead)["retire"] = True
    living.topology["nodes"].append(node("lab-controlplane-06"))
    living.patch("node/lab-controlplane-02/70-env.yaml", "machine: {env: {WHO: two}}\n")
    living.save()
    assert (
        f"{dead} (127.0.10.15): retires and does not answer, so it leaves etcd before anything changes" in living.up()
    )
    assert left(living, since) == [("etcd-left", dead)]
    did = {(each["event"], each["machine"]) for each in living.journal()[since:]}
    assert {("etcd-voting", "lab-controlplane-06"), ("reboot", "lab-controlplane-02")} <= did
    without(living, dead)
    is_settled(living)


@pytest.mark.exhaustive
def test_a_machine_is_replaced_by_one_command(living: Rehearsal) -> None:
    since, configured = len(living.journal()), len(living.journal("configuration"))
    talos_stacks(living, "replace", "lab-controlplane-02")
    assert left(living, since) == [("reset", "lab-controlplane-02"), ("etcd-left", "lab-controlplane-02")]
    assert [each["machine"] for each in living.journal("configuration")[configured:]] == ["lab-controlplane-02"]
    is_settled(living)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "event", "dead"),
    [
        ("lab-controlplane-06", "etcd-left", True),
        ("lab-controlplane-04", "etcd-left", False),
        ("lab-controlplane-03", "reset", False),
        ("lab-worker-02", "reset", False),
    ],
)
def test_a_machine_leaves_in_a_run_that_is_killed_and_another_also_a_dead_one(
    living: Rehearsal, name: str, event: str, dead: bool
) -> None:
    if dead:
        living.power(name, "off")
    since, count = len(living.journal()), len(living.journal(event))
    living.node(name)["retire"] = True
    living.save()

    def now(seen: Seen) -> bool:
        return seen.events.count(event) > count

    assert kill_when(living, now) is not None
    recover(living)
    living.up()
    leaves = [("etcd-left", name)] if "controlplane" in name else []
    assert left(living, since) == [*([] if dead else [("reset", name)]), *leaves]
    without(living, name)
    is_settled(living)


@pytest.mark.exhaustive
def test_a_worker_that_gets_another_name_runs_on(living: Rehearsal) -> None:
    since = len(living.journal())
    living.node("lab-worker-01")["name"] = "lab-worker-renamed"
    living.save()
    assert "lab-worker-renamed is another name for the machine of lab-worker-01" in notes(living)
    living.up()
    assert left(living, since) == []
    is_settled(living)
