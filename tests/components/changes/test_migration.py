"""What is said and refused where a kubeadm cluster is being taken over."""

from typing import Any

import pulumi
import pytest

from components.changes.migration import Moving
from components.state.deployed import Applied, Record, Running
from talos_stacks.machineconfig import NodeFacts, make_plan
from talos_stacks.machineconfig.ingress import Ingress
from tests.topology.stacks import ROOT, valid

PLANES = {"master-1", "master-2", "master-3"}


def moving(*joined: str, gone: tuple[str, ...] = (), reset: tuple[str, ...] = (), **changes: Any) -> Moving:
    """The stack with `changes`, after these nodes have joined and those machines have gone.

    A refresh has seen that some of the nodes were ``reset``.
    """

    def edit(raw: Any) -> None:
        raw["kubeadm"].update({"upTo": changes["upTo"]} if "upTo" in changes else {})
        raw["versions"].update(changes.get("versions", {}))
        if "vip" in changes:
            del raw["endpoint"]
            raw["network"]["vip"] = changes["vip"]

    record = Record(
        nodes={name: Applied(f"urn::{name}", "", "machine:\n    type: worker\n") for name in joined},
        releases={name: Running("v1.13.9", "") for name in joined},
        kubernetes={name: {"kubelet": "ghcr.io/siderolabs/kubelet:v1.36.2"} for name in joined},
        departures=set(gone),
        ended=set(reset),
    )
    return Moving(record, make_plan(valid("kubeadm", edit), patches=ROOT / "patches"))


def test_the_order_is_said_with_the_point_from_which_there_is_no_way_back() -> None:
    assert moving().notes == [
        "cp-1 joins, then master-1 (192.168.1.11) goes",
        "cp-2 joins, then master-2 (192.168.1.12) goes",
        "node-1.example.net (192.168.1.21) goes, then worker-1 joins at its address",
        "cp-3 joins, then master-3 (192.168.1.13) goes",
        "the first machine moves only after a clean preflight: `talos-stacks kubeadm preflight` says now what it will"
        " find; what is right all the same is written under kubeadm.waivers",
        "each machine of kubeadm's that goes is emptied first; then the run asks you to switch it off, and waits for"
        " that at most 600 s",
        "until master-3 goes you can go back; afterwards not (docs/kubeadm.md, Going back)",
    ]


def test_what_has_moved_is_not_said_again() -> None:
    assert moving("cp-1", gone=("master-1",), upTo="cp-1").notes == []
    everybody = ("master-1", "master-2", "master-3", "node-1.example.net")
    assert moving("cp-1", "cp-2", "cp-3", "worker-1", gone=everybody).notes == []


def test_machines_that_went_back_move_again_one_after_the_other() -> None:
    again = moving("cp-1", "cp-2", reset=("cp-1", "cp-2"), upTo="cp-1")
    assert again.refused == [] and again.notes[0] == "cp-1 joins, then master-1 (192.168.1.11) goes"


def test_a_machine_that_a_refresh_saw_back_has_not_gone() -> None:
    record, urn = Record(), "urn:pulumi:lab::talos-stacks::talos-lifecycle:index:{}::{}"
    known: list[tuple[str, str, dict[str, Any]]] = [
        ("Departure", "master-1", {"back": True}),
        ("Departure", "master-2", {}),
        ("Membership", "cp-1", {"stage": "maintenance"}),
        ("Membership", "cp-2", {"stage": None}),
    ]
    state = [
        {"type": f"talos-lifecycle:index:{kind}", "urn": urn.format(kind, name), "outputs": outputs}
        for kind, name, outputs in known
    ]
    record.read(pulumi.StateMigrationArgs("", state))
    assert record.departures == {"master-2"} and record.ended == {"cp-1"}


@pytest.mark.parametrize(
    ("changes", "refusal"),
    [
        (
            {"upTo": "cp-1"},
            "kubeadm.upTo: cp-1 is before cp-2, which has joined already; write cp-2, or a later node; after you went"
            " back, `up --refresh` sees that",
        ),
        (
            {"versions": {"talos": "v1.13.10"}},
            "versions.talos: v1.13.10 is not what the nodes run that have joined (v1.13.9); put it back until the move"
            " is over",
        ),
        (
            {"versions": {"kubernetes": "v1.36.3"}},
            "versions.kubernetes: v1.36.3 is not what the nodes run that have joined (v1.36.2); put it back until the"
            " move is over",
        ),
    ],
)
def test_nothing_moves_back_and_nothing_is_upgraded_on_the_way(changes: Any, refusal: str) -> None:
    assert [str(found) for found in moving("cp-1", "cp-2", gone=("master-1",), **changes).refused] == [refusal]


def test_the_last_control_plane_moves_in_a_run_of_its_own_where_keepalived_has_the_address() -> None:
    vip: dict[str, Any] = {"vip": "192.168.1.120"}
    assert [str(found) for found in moving("cp-1", **vip).refused] == [
        "network.vip: 192.168.1.120 is keepalived's while control planes of kubeadm's live, and cp-2 and worker-1 did"
        " not join yet; write `upTo: worker-1` under kubeadm, run `up`, then take that out"
    ]
    assert moving("cp-1", upTo="worker-1", **vip).refused == []
    assert moving("cp-1", "cp-2", "worker-1", **vip).refused == []


@pytest.mark.parametrize(("up_to", "has_it"), [("worker-1", False), ("cp-3", True)])
def test_no_node_has_the_vip_before_the_last_control_plane_of_kubeadms_goes(up_to: str, has_it: bool) -> None:
    topology = moving(upTo=up_to, vip="192.168.1.120").plan.topology
    assert [NodeFacts(topology, node).vip is not None for node in topology.controlplanes[:2]] == [has_it] * 2


def test_versions_are_free_again_when_the_last_machine_has_gone() -> None:
    everybody = ("master-1", "master-2", "master-3", "node-1.example.net")
    done = moving("cp-1", "cp-2", "cp-3", "worker-1", gone=everybody, versions={"talos": "v1.13.10"})
    assert done.refused == []


def test_the_section_stays_until_the_last_control_plane_of_kubeadms_has_gone() -> None:
    without = make_plan(valid("single-node", lambda raw: None), patches=ROOT / "patches")
    early = Moving(Record(kubeadm=PLANES, departures={"master-1"}), without)
    assert [str(found) for found in early.refused] == [
        "kubeadm: is missing, and master-2, master-3 of it still vote in etcd; put it back until its last control plane"
        " has gone"
    ]
    assert Moving(Record(kubeadm=PLANES, departures=PLANES), without).refused == []


def test_control_planes_let_the_etcd_of_kubeadms_in() -> None:
    topology = moving(upTo="cp-1").plan.topology
    (etcd,) = [each for each in Ingress(topology, topology.controlplanes[0]).openings if each.name == "etcd"]
    assert {str(subnet) for subnet in etcd.subnets} >= {f"192.168.1.{last}/32" for last in (11, 12, 13)}
