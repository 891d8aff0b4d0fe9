"""Changing the contract of a running cluster."""

import pytest

from talos_stacks.releases.versions import Contract
from talos_stacks.topology.contract_raise import raise_record
from tests.components.changes.support import Edit, errors_for, lab_plan, notes_for, versions


def raised(old: int, new: int, *, cluster: str = "lab", **others: str) -> Edit:
    record = raise_record(cluster, Contract(1, old), Contract(1, new))
    return versions(**{"contract": f"v1.{new}", "contractProof": record, **others})


@pytest.mark.parametrize("since", [11, 12])
def test_proven_raise_is_accepted(since: int) -> None:
    notes = notes_for(raised(since, 13), contract="v1.12")
    assert notes == ["contract v1.12 to v1.13, as proven by `talos-stacks raise-contract`"]


@pytest.mark.parametrize(
    "edit",
    [versions(contract="v1.13"), raised(11, 13, cluster="staging"), raised(11, 12, contract="v1.13"), raised(12, 13)],
    ids=["no record", "record of another stack", "record of an earlier raise", "record after a change by hand"],
)
def test_change_by_hand_is_rejected_and_names_the_command(edit: Edit) -> None:
    (error,) = errors_for(edit, contract="v1.11")
    assert "; restore v1.11, and run `talos-stacks raise-contract`" in error


def test_raise_is_rejected_until_the_nodes_run_a_talos_that_supports_it() -> None:
    errors = errors_for(raised(12, 13), contract="v1.12", talos="v1.12.4")
    assert any(
        error.startswith("versions.contract: v1.13 needs Talos v1.13, which does not run on") for error in errors
    )


@pytest.mark.parametrize(("applied", "is_rejected"), [("v1.11", False), ("v1.12", True)])
def test_raise_can_be_undone_only_while_a_node_has_the_old_format(applied: str, is_rejected: bool) -> None:
    errors = errors_for(versions(contract="v1.11"), deployed=lab_plan(versions(contract=applied)), contract="v1.12")
    assert ["a contract cannot be lowered" in error for error in errors] == [True] * is_rejected
