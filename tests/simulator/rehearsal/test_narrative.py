"""The sentence and the figures of a rehearsal, from recorded and invented journals."""

from dataclasses import replace
from typing import Any

import pytest

from talos_stacks.simulator.rehearsal.narrative import Failure, Kind, Outcome, Stage, figures, headline
from talos_stacks.simulator.rehearsal.replay import History
from tests.simulator.recorded import FAILURE, JOURNAL, KUBERNETES, TALOS, change, continued, engine_events, parse

KEPT = "etcd kept its quorum, and the Kubernetes API stayed available."


def values(history: History) -> list[str]:
    return [figure.value for figure in figures(history)]


def order(history: History) -> list[list[str]]:
    return [[machine.name.removeprefix("lab-") for machine in batch] for batch in history.order]


def reboot(machine: str, at: float) -> list[Any]:
    joined = (at + 40, machine, "kubelet-joined", {"version": "v1.35.4"})
    boot = (at + 30, machine, "boot", {"version": "v1.13.9"})
    return [(at, machine, "reboot"), boot, (at + 31, machine, "running"), joined]


def test_talos_upgrade_is_reported_without_the_creation() -> None:
    history = History(JOURNAL[:KUBERNETES], TALOS)
    assert order(history) == [
        ["controlplane-02"],
        ["controlplane-03"],
        ["controlplane-01"],
        ["worker-01"],
        ["worker-02"],
    ]
    assert values(history) == ["5", "5", "2 of 3", "16 s"]
    assert history.changed[0].describe() == "drained, installed v1.13.10, rebooted, joined Kubernetes, configured"
    assert headline(change(TALOS), history) == (
        "The change from main (1a2b3c4) upgraded Talos from v1.13.9 to v1.13.10 on 5 nodes;"
        " etcd kept its quorum, and the Kubernetes API was unavailable once, for 16 s of simulated time."
    )


def test_kubernetes_upgrade_counts_every_vip_handover() -> None:
    history = History(JOURNAL[:FAILURE], KUBERNETES)
    assert values(history) == ["0", "0", "3 of 3", "17 s"]
    assert order(history)[:3] == [["controlplane-01"], ["controlplane-02"], ["controlplane-03"]]
    assert headline(change(KUBERNETES), history).endswith(
        "upgraded Kubernetes from v1.35.4 to v1.36.2 on 5 nodes;"
        " etcd kept its quorum, and the Kubernetes API was unavailable 9 times, for at most 17 s of simulated time."
    )


def test_creation_says_that_no_change_was_rehearsed() -> None:
    history = History(JOURNAL[:TALOS])
    assert history.reboots == 0, "the boot after the first installation interrupts nothing"
    assert headline(Outcome(Kind.CREATION, reason="HEAD has no stack lab"), history) == (
        "This rehearsal only created a cluster of 5 nodes: no change was rehearsed, because HEAD has no stack lab."
    )


def test_migration_counts_only_the_talos_nodes() -> None:
    entries = continued((1, "old", "registered", {"kubeadm": True}), (2, "old", "kubelet-joined"))
    assert "migrated a kubeadm cluster to 5 Talos nodes" in headline(Outcome(Kind.CREATION), History(entries))


def test_change_without_events_touched_no_machine() -> None:
    assert headline(change(TALOS), History(JOURNAL[:TALOS], TALOS)).endswith(") touched no machine.")


@pytest.mark.parametrize(
    ("events", "effect"),
    [
        ([(1, "worker-01", "configuration")], "reconfigured 1 node"),
        ([(1, "worker-01", "configuration"), *reboot("worker-01", 2)], "rebooted 1 node"),
        (
            [(1, "worker-01", "installed", {"beside": "v1.13.9"}), *reboot("worker-01", 2)],
            "changed the image of 1 node",
        ),
        ([(1, "worker-01", "power-off")], "powered off 1 node"),
        ([(1, "worker-01", "reset"), (2, "worker-01", "wiped"), (3, "worker-01", "configuration")], "replaced 1 node"),
        (
            [(1, "worker-01", "reboot"), (2, "worker-01", "boot", {"version": "v1.13.8"})],
            "downgraded Talos from v1.13.9 to v1.13.8 on 1 node",
        ),
        (
            [(1, "worker-03", "registered"), (2, "worker-03", "configuration"), (3, "worker-01", "deleted")],
            "added 1 node and removed 1 node",
        ),
    ],
)
def test_sentence_names_the_effect_on_nodes(events: list[Any], effect: str) -> None:
    sentence = headline(change(TALOS), History(continued(*events), TALOS))
    assert sentence == f"The change from main (1a2b3c4) {effect}; {KEPT}"


def test_overlapping_reboots_form_one_batch() -> None:
    events = sorted([*reboot("worker-02", 1), *reboot("worker-01", 5)], key=lambda event: event[0])
    history = History(continued(*events, (100, "controlplane-01", "configuration")), TALOS)
    assert order(history) == [["worker-02", "worker-01"], ["controlplane-01"]]


def test_cordon_without_a_next_step_is_no_drain() -> None:
    history = History(continued((1, "worker-01", "node-cordoned"), (300, "worker-01", "node-uncordoned")), TALOS)
    assert history.drains == 0


def test_cordon_noticed_after_the_reboot_is_one_drain() -> None:
    *down, joined = reboot("worker-01", 1)
    history = History(
        continued(*down, (35, "worker-01", "node-cordoned"), (36, "worker-01", "cordoned"), joined), TALOS
    )
    assert history.changed[0].steps == ["drained", "rebooted", "joined Kubernetes"]


def test_lost_quorum_is_an_open_api_gap() -> None:
    events = [(10, "controlplane-02", "etcd-down"), (20, "controlplane-03", "etcd-down"), (50, "worker-01", "call")]
    history = History(continued((1, "worker-01", "configuration"), *events), TALOS)
    assert values(history)[2:] == ["1 of 3", "over 30 s"]
    assert headline(change(TALOS), history).endswith("lost its quorum, and the Kubernetes API is still unavailable.")


@pytest.mark.parametrize(
    ("cause", "reason"),
    [
        (
            parse(engine_events("refused")).errors[0],
            "network.podSubnets: 10.250.0.0/16 is not what this cluster was created with;"
            " existing pods and Services keep their addresses, splitting the cluster's network",
        ),
        ("Program failed:\nTraceback (most recent call last):\n  File 'x'\nKeyError: 'a'", "KeyError: 'a'"),
        ("the first error; its hint\nthe second error", "the first error"),
    ],
)
def test_sentence_of_a_failure_names_its_cause(cause: str, reason: str) -> None:
    assert headline(change(TALOS, cause), History()) == f"The change from main (1a2b3c4) failed: {reason}."


def test_failed_base_is_not_blamed_on_the_change() -> None:
    outcome = replace(change(0), failure=Failure(Stage.BASE, "interrupted", ""))
    assert headline(outcome, History()) == (
        "The change was not tried, because the deployment of main (1a2b3c4) was interrupted."
    )
