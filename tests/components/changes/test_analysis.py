"""Which rules run, and how their findings are combined."""

from dataclasses import replace

from talos_stacks.state.deployed import DeployedState
from tests.components.changes.support import (
    change_of,
    combined,
    edit_node,
    errors,
    errors_for,
    unchanged,
    versions,
    warnings,
    warnings_for,
    without,
)
from tests.versions import PREVIOUS_CONTRACT, PREVIOUS_KUBERNETES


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
