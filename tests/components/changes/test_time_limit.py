"""Which updates have a deadline."""

from dataclasses import replace
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.changes.operations import effective_deadline

from talos_stacks.core.internal_variables import DEADLINE
from talos_stacks.engine.invocation import Invocation
from talos_stacks.lifecycle.rollout.order import STOP_AFTER, Deadline
from talos_stacks.machineconfig import Plan
from talos_stacks.topology import load
from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import change_of, edit_node, network, unchanged
from tests.components.mocked import requests
from tests.examples import lab_cluster
from tests.topology.stacks import valid


@pytest.fixture(autouse=True)
def without_program(monkeypatch):
    """The registry of an earlier test's program would have that test's variables."""
    monkeypatch.setattr("talos_stacks.components.runtime.registry._BY_MONITOR", {})


@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        (unchanged, "creation"),
        (lambda cluster: cluster.update(secrets={"rotations": {"talos": 1}}), "rotation"),
        (edit_node(4, address="127.0.10.99"), "addresses"),
        (edit_node(4, name="other"), "renaming"),
        (network(vip="127.0.10.6"), "endpoint"),
    ],
)
def test_change_that_cannot_pause_ignores_the_limit_with_a_warning(edit, reason, monkeypatch):
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    monkeypatch.setenv(STOP_AFTER, "0s")
    assert effective_deadline(change_of(edit, bootstrapped=edit is not unchanged)) is None
    assert reason in warnings[0]


@pytest.mark.parametrize(("of_command", "expected"), [("", 5500), ("7.5", 7.5)])
def test_variable_counts_from_the_start_of_pulumi_unless_a_command_has_a_deadline(of_command, expected, monkeypatch):
    command = Invocation(["up"], None, environment={STOP_AFTER: "1h30m"}, started=100)
    monkeypatch.setattr("talos_stacks.components.changes.operations.invocations", lambda _: [command])
    monkeypatch.setenv(DEADLINE, of_command)
    assert effective_deadline(change_of()) == Deadline(expected)


def test_program_rejects_a_bad_duration(monkeypatch):
    monkeypatch.setenv(STOP_AFTER, "90")
    with pytest.raises(pulumi.RunError, match=f"{STOP_AFTER}: '90' is not a duration"):
        requests(lab_cluster(), preview=True)


def test_migration_and_unfinished_first_update_ignore_the_limit(between, monkeypatch):
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    monkeypatch.setenv(STOP_AFTER, "0s")
    migration = replace(between(Small(), Small()), plan=Plan(load(valid("kubeadm")), {}, {}))
    assert effective_deadline(migration) is None
    assert effective_deadline(between(Small(), Small(), kubeconfig=None)) is None
    assert_reports(warnings, "a migration from kubeadm cannot pause", "the creation, import or recovery")


def test_variable_counts_from_now_if_the_start_of_pulumi_is_unknown(between, monkeypatch):
    command = Invocation(["up"], None, environment={STOP_AFTER: "1m"})
    monkeypatch.setattr("talos_stacks.components.changes.operations.invocations", lambda _: [command])
    monkeypatch.setattr("talos_stacks.components.changes.operations.time", SimpleNamespace(time=lambda: 100))
    assert effective_deadline(between(Small(), Small())) == Deadline(160)
