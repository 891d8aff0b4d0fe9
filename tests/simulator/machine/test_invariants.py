"""Violations of cluster invariants are detected from the journal alone."""

from pathlib import Path

import pytest

from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.invariants import (
    INSTALLED_TWICE,
    NO_FALLBACK,
    OTHER_CLUSTER,
    QUORUM,
    REVISION,
    SECOND_BOOTSTRAP,
    TWO_DOWN,
    WRONG_MACHINE,
    Invariants,
)


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    journal = Journal(tmp_path / "journal.jsonl")
    Invariants(journal)
    for number in (1, 2, 3):
        journal.record("registered", f"cp{number}", address=f"10.0.0.{number}")
    return journal


def record_events(journal: Journal, *events: str) -> list[str]:
    """Record "event machine" pairs for one cluster, and return the violated invariants."""
    for text in events:
        event, machine = text.split()
        journal.record(event, machine, cluster="demo", **({"member": machine} if event == "etcd-left" else {}))
    return [str(entry["invariant"]) for entry in journal.violations()]


UP = ("etcd-bootstrap cp1", "etcd-up cp1", "etcd-up cp2", "etcd-voting cp2", "etcd-up cp3", "etcd-voting cp3")


def test_rolling_reboot_violates_nothing(journal: Journal) -> None:
    rolling = (f"{event} cp{number}" for number in (1, 2, 3) for event in ("etcd-down", "etcd-up"))
    assert record_events(journal, *UP, *rolling) == []


def test_two_of_three_members_down_violates_two_invariants(journal: Journal) -> None:
    assert record_events(journal, *UP, "etcd-down cp1", "etcd-down cp2") == [QUORUM, TWO_DOWN]


def test_violation_is_reported_again_only_after_recovery(journal: Journal) -> None:
    broken = ("etcd-down cp1", "etcd-down cp2", "etcd-down cp3")
    assert record_events(journal, *UP, *broken) == [QUORUM, TWO_DOWN]
    assert record_events(journal, "etcd-up cp1", "etcd-up cp2", "etcd-down cp1") == [QUORUM, TWO_DOWN, QUORUM, TWO_DOWN]


def test_planned_shutdown_violates_nothing_until_the_members_are_back(journal: Journal) -> None:
    events = (f"{event} cp{number}" for event in ("planned-shutdown", "etcd-down", "etcd-up") for number in (1, 2, 3))
    assert record_events(journal, *UP, *events) == []
    assert record_events(journal, "etcd-down cp1", "etcd-down cp2") == [QUORUM, TWO_DOWN]


def test_member_must_stay_up_while_the_user_has_shut_down_another(journal: Journal) -> None:
    assert record_events(journal, *UP, "planned-shutdown cp1", "etcd-down cp1", "etcd-down cp2") == [QUORUM, TWO_DOWN]


def test_learner_going_down_violates_nothing(journal: Journal) -> None:
    assert record_events(journal, *UP[:5], "etcd-down cp3") == []


def test_single_member_may_reboot(journal: Journal) -> None:
    assert record_events(journal, "etcd-bootstrap cp1", "etcd-up cp1", "etcd-down cp1") == []


def test_removed_member_does_not_count_as_down(journal: Journal) -> None:
    assert record_events(journal, *UP, "etcd-left cp3", "etcd-down cp3") == []


def test_second_bootstrap_is_a_violation_only_on_another_machine(journal: Journal) -> None:
    assert record_events(journal, "etcd-bootstrap cp1", "etcd-bootstrap cp1") == []
    assert record_events(journal, "etcd-bootstrap cp2") == [SECOND_BOOTSTRAP]


def test_deleted_machines_count_as_down_only_after_an_api_call(journal: Journal) -> None:
    gone = ("deleted cp1", "etcd-down cp1", "deleted cp2", "etcd-down cp2")
    assert record_events(journal, *UP, *gone) == []
    journal.record("call", "cp3", method="Version")
    assert [entry["invariant"] for entry in journal.violations()] == [QUORUM, TWO_DOWN]


@pytest.mark.parametrize(
    ("hostname", "addresses", "wrong"),
    [
        ("cp1", ["10.0.0.1"], False),
        ("cp2", [], True),
        ("other", ["10.0.0.3"], True),
        ("other", ["10.0.0.1", "10.0.0.3"], False),
        ("", [], False),
    ],
)
def test_config_with_another_machines_name_or_address_is_a_violation(
    journal: Journal, hostname: str, addresses: list[str], wrong: bool
) -> None:
    journal.record("configuration", "cp1", hostname=hostname, addresses=addresses)
    assert [entry["invariant"] for entry in journal.violations()] == [WRONG_MACHINE] * wrong


def record_upgrades(journal: Journal, *images: str) -> list[str]:
    """Record each image as an installation and any other word as an event. Return the violated invariants."""
    for word in images:
        if "/" in word:
            journal.record("installed", "cp1", image=word, version="v1.14.1", beside="v1.13.9")
        else:
            journal.record(word, "cp1")
    return [str(entry["invariant"]) for entry in journal.violations()]


def test_one_installation_per_upgrade_violates_nothing(journal: Journal) -> None:
    assert record_upgrades(journal, "x/a", "boot", "x/b", "boot", "x/a", "boot") == []


def test_second_installation_before_boot_leaves_no_fallback(journal: Journal) -> None:
    assert record_upgrades(journal, "x/a", "x/b", "boot") == [NO_FALLBACK]


def test_reinstalling_same_image_is_a_violation_unless_rolled_back(journal: Journal) -> None:
    assert record_upgrades(journal, "x/a", "boot", "turned-back", "boot", "x/a", "boot", "wiped", "x/a", "boot") == []
    assert record_upgrades(journal, "x/a") == [INSTALLED_TWICE]


def test_recreated_machine_may_install_same_image(journal: Journal) -> None:
    assert record_upgrades(journal, "x/a") == []
    journal.record("boot", "cp1")
    journal.record("deleted", "cp1")
    assert record_upgrades(journal, "x/a") == []


def test_restored_cluster_forgets_its_old_members(journal: Journal) -> None:
    assert record_events(journal, *UP, "etcd-down cp1", "etcd-down cp2") == [QUORUM, TWO_DOWN]
    assert record_events(journal, "etcd-down cp3", "etcd-restored cp2", "etcd-up cp2") == [QUORUM, TWO_DOWN]


def record_healthy(journal: Journal, machine: str, cluster: str, revision: int) -> list[str]:
    journal.record("etcd-healthy", machine, cluster="demo", id=cluster, revision=revision)
    return [str(entry["invariant"]) for entry in journal.violations()]


def test_revision_going_backward_on_one_member_is_a_violation(journal: Journal) -> None:
    assert record_healthy(journal, "cp1", "a", 100) == []
    assert record_healthy(journal, "cp2", "a", 90) == [], "cp2 may have read before cp1 did"
    assert record_healthy(journal, "cp1", "a", 99) == [REVISION]


def test_new_cluster_id_is_a_violation_unless_restored_or_wiped(journal: Journal) -> None:
    record_events(journal, *UP)
    assert record_healthy(journal, "cp1", "a", 100) == []
    journal.record("etcd-restored", "cp1", cluster="demo")
    assert record_healthy(journal, "cp1", "b", 50) == []
    assert record_events(journal, "etcd-bootstrap cp1") == []
    assert record_healthy(journal, "cp1", "c", 1) == []
    assert record_healthy(journal, "cp2", "b", 51) == [OTHER_CLUSTER]
