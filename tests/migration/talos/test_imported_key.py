"""That a stack is imported does not depend on the source of its secrets."""

import pytest

from talos_stacks.machineconfig import PlanError
from talos_stacks.simulator.lab.project import replace_secrets_import
from tests.migration.talos.clusters import ExampleCluster
from tests.migration.talos.imported import import_example


def without_import_from(cluster):
    cluster["secrets"] = {"generate": True}


def earlier_import_in_a_lab(cluster):
    del cluster["imported"]
    replace_secrets_import({"talos-stacks:cluster": cluster})
    assert cluster["secrets"] == {"generate": True}


@pytest.fixture(scope="module")
def imported(tmp_path_factory):
    example = ExampleCluster(all=("machine: {certSANs: [127.0.0.1, api.example.net]}",))
    return import_example(example, tmp_path_factory.mktemp("imported"))


@pytest.mark.parametrize("edit", [without_import_from, earlier_import_in_a_lab])
def test_stack_stays_valid_with_generated_secrets(imported, edit, monkeypatch):
    monkeypatch.delenv("LAB_IMPORT", raising=False)
    before, after = imported.plan(), imported.plan(edit)
    assert after.warnings == before.warnings
    assert imported.config(after).text == imported.config(before).text


def test_earlier_import_without_import_from_is_told_to_set_the_key(imported):
    def edit(cluster):
        without_import_from(cluster)
        del cluster["imported"]

    with pytest.raises(PlanError, match="wrote this patch, set `imported: true`"):
        imported.plan(edit)
