"""Changing the contract of a running cluster."""

import pytest
from talos_stacks.components.changes.talos_version import check_contract_support

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.state.deployed import InstalledTalos
from talos_stacks.topology.contract_raise import raise_record
from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import Edit, combined, errors_for, lab_plan, notes_for, versions
from tests.versions import CONTRACT, PREVIOUS_CONTRACT, PREVIOUS_TALOS

pytestmark = pytest.mark.slow

NEW = DEFAULT_TALOS.minor
OLD, OLDER = NEW - 1, NEW - 2
OLDER_CONTRACT = f"v1.{OLDER}"


def raised(old: int, new: int, *, cluster: str = "lab", **others: str) -> Edit:
    record = raise_record(cluster, Contract(1, old), Contract(1, new))
    return versions(**{"contract": f"v1.{new}", "contractProof": record, **others})


@pytest.mark.parametrize("since", [OLDER, OLD])
def test_proven_raise_is_accepted(since: int) -> None:
    def keep_providers(cluster):
        cluster["apiServer"] = {"encryption": "writes"}

    deployed = lab_plan(combined(keep_providers, versions(contract=PREVIOUS_CONTRACT)))
    notes = notes_for(combined(keep_providers, raised(since, NEW)), deployed=deployed)
    assert notes == [f"contract {PREVIOUS_CONTRACT} to {CONTRACT}, as proven by `talos-stacks raise-contract`"]


@pytest.mark.parametrize(
    "edit",
    [
        versions(contract=CONTRACT),
        raised(OLDER, NEW, cluster="staging"),
        raised(OLDER, OLD, contract=CONTRACT),
        raised(OLD, NEW),
    ],
    ids=["no record", "record of another stack", "record of an earlier raise", "record after a change by hand"],
)
def test_change_by_hand_is_rejected_and_names_the_command(edit: Edit) -> None:
    error, *_ = errors_for(edit, deployed=lab_plan(versions(contract=OLDER_CONTRACT)))
    assert f"; restore {OLDER_CONTRACT}, and run `talos-stacks raise-contract`" in error


def test_raise_is_rejected_until_the_nodes_run_a_talos_that_supports_it() -> None:
    found = errors_for(raised(OLD, NEW), deployed=lab_plan(versions(contract=PREVIOUS_CONTRACT, talos=PREVIOUS_TALOS)))
    assert any(
        error.startswith(f"versions.contract: {CONTRACT} needs Talos {CONTRACT}, which does not run on")
        for error in found
    )


@pytest.mark.parametrize(("old", "new"), [("v1.11", "v1.12"), ("v1.13", "v1.14"), ("v1.14", "v1.15")])
def test_raise_can_be_undone_only_while_a_node_has_the_old_format(old: str, new: str) -> None:
    undo = versions(talos="v1.15.0", contract=old)
    assert errors_for(undo, deployed=lab_plan(undo), contract=new) == []
    (error,) = errors_for(undo, deployed=lab_plan(versions(talos="v1.15.0", contract=new)))
    assert "a contract cannot be lowered" in error


@pytest.mark.parametrize(("releases", "error"), [({}, "does not run on cp1"), ({"cp1": InstalledTalos("", "")}, "")])
def test_without_a_release_the_installer_says_which_talos_runs(between, releases, error) -> None:
    old = Small("cp1", {"versions.contract": PREVIOUS_CONTRACT, "versions.talos": PREVIOUS_TALOS})
    new = Small("cp1", {"versions.contractProof": raise_record("small", Contract(1, OLD), Contract(1, NEW))})
    assert_reports(check_contract_support(between(old, new, releases=releases)), error)
