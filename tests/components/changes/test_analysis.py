"""Which rules run, and how their findings are combined."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.analysis import next_record
from talos_stacks.components.changes.change import Observations
from talos_stacks.components.changes.operations import effective_deadline, irreversible_steps

from talos_stacks.lifecycle.rollout.order import STOP_AFTER
from talos_stacks.machineconfig import PlanError
from talos_stacks.state.deployed import DeployedState
from tests.components.changes.small_stacks import HOLD, RETIRE, Small, assert_reports
from tests.components.changes.support import (
    change_of,
    combined,
    edit_node,
    errors,
    errors_for,
    notes,
    unchanged,
    versions,
    warnings,
    warnings_for,
    without,
)
from tests.versions import CONTRACT_1_14, PREVIOUS_CONTRACT, PREVIOUS_KUBERNETES, TALOS


def test_unchanged_stack_file_has_no_errors_or_warnings():
    assert warnings_for(unchanged) == []


def test_cluster_without_bootstrap_can_change_anything_but_its_configured_nodes():
    change = change_of(
        combined(versions(kubernetes=PREVIOUS_KUBERNETES), edit_node(4, address="127.0.10.29")), bootstrapped=False
    )
    assert (errors(change), warnings(change)) == ([], [])
    (error,) = errors_for(without("lab-worker-01"), bootstrapped=False)
    assert "lab-worker-01" in error and "is missing" in error


def test_unfinished_import_keeps_the_addresses_of_its_configured_nodes():
    change = change_of(edit_node(4, address="127.0.10.29"), bootstrapped=False)
    (error,) = errors(replace(change, state=replace(change.state, has_imported_secrets=True)))
    assert "127.0.10.29 is not the current address of" in error and "its import is unfinished" in error


def test_import_says_that_it_does_not_retire_a_node():
    change = replace(change_of(edit_node(4, retire=True)), state=DeployedState(has_imported_secrets=True))
    (warning,) = warnings(change)
    assert "lab-worker-02 is not imported, so its machine is left as it is" in warning


def test_all_errors_are_reported_at_once():
    edit = combined(
        edit_node(1, address="127.0.10.19"),
        edit_node(4, address="127.0.10.29"),
        versions(contract=PREVIOUS_CONTRACT, kubernetes=PREVIOUS_KUBERNETES),
        without("lab-controlplane-03"),
    )
    assert [error.partition(":")[0] for error in errors_for(edit)] == [
        "nodes",
        "nodes[1].address",
        "nodes[3].address",
        "versions.contract",
        "versions.kubernetes",
    ]


def test_rules_that_need_no_config_still_report_if_none_can_be_built(between, tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.components.runtime.registry._BY_MONITOR", {})
    monkeypatch.setattr("pulumi.log.warn", lambda _: None)
    monkeypatch.setenv(STOP_AFTER, "1h")
    old = Small("cp1 cp2 cp3 w1", {"versions": CONTRACT_1_14})
    keys = {"versions": CONTRACT_1_14 | {"talos": TALOS}, "secrets": {"importFrom": "secrets.yaml"}}

    def with_invalid_patch(**nodes):
        stack = Small("cp1 cp2 cp3 cp4 w1", keys, {"all/70-x.yaml": "machine: {unheard: a}"}, cp2=HOLD, **nodes)
        with pytest.raises(PlanError) as caught:
            stack.plan(tmp_path)
        return replace(between(old, old), plan=caught.value.plan)

    change = with_invalid_patch(cp4={"customLinks": True})
    assert [change.render_text(node) for node in change.topology.nodes] == [""] * 5
    assert errors(change) == warnings(change) == []
    assert_reports(notes(change), f"to {TALOS} on cp1, cp3 and w1:", "cp2 is held")
    assert irreversible_steps(change, ()) == ["Talos upgrade"] and effective_deadline(change)
    moved = with_invalid_patch(w1={"address": "10.30.0.29"})
    assert_reports(errors(moved), "a move cannot share an update with the node's Talos upgrade")
    assert warnings(moved) == []


@pytest.mark.parametrize(
    ("new", "text"),
    [
        (Small("cp1 w1 w2", w2={"role": "controlplane"}), "is not the role that w2 was installed with"),
        (Small("cp1 cp2 w1", cp2={"address": "10.30.0.22"}), "still belongs to w2, which is being removed"),
        (Small("cp1 w1 w2", w2=RETIRE), "w2 (10.30.0.22) is removed at the end of the update"),
    ],
    ids=["role", "reused address", "removal"],
)
def test_rules_about_erasures_apply_before_the_bootstrap_once_a_machine_has_a_membership(between, new, text):
    change = between(Small("cp1 w1 w2"), new, is_bootstrapped=False)
    assert_reports([*errors(change), *notes(change)], text)
    change = between(Small("cp1 w1 w2"), new, is_bootstrapped=False, memberships=frozenset())
    assert errors(change) == notes(change) == []


def test_record_is_complete_only_from_the_creation_on_and_has_the_kept_behavior(between):
    assert next_record(between(Small(), Small(), is_bootstrapped=False)).is_complete
    kept = {"time-server-nts": ["cp1"]}
    record = next_record(replace(between(Small(), Small()), observed=Observations(kept=kept)))
    assert record.kept == kept and not record.is_complete
