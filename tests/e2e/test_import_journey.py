"""A running cluster is imported, and then operated as its owner would.

tests/migration/talos/test_journey.py takes the same steps after an import from each source, in process.
"""

import shutil

import pytest

from tests.e2e.support.foreign_cluster import STACK, ForeignCluster
from tests.e2e.support.journey import Journey
from tests.migration.talos.journey import new_worker, upgrades_from
from tests.migration.talos.sources import write_source

pytestmark = pytest.mark.stack

SEED = 5
"""A cluster that needs only one upgrade, and whose control plane node has the VIP that is its endpoint."""


def test_imported_cluster_is_rehearsed_upgraded_raised_and_extended(rehearsal, tmp_path, capsys, monkeypatch):
    shutil.rmtree(rehearsal.project / "patches")
    (rehearsal.project / "talos-stacks.json").write_text("{}")
    written = write_source("cluster", SEED, tmp_path, monkeypatch)
    cluster = ForeignCluster.build(rehearsal, written.arguments, written.configs, capsys)
    (tmp_path / "talosconfig").write_text(cluster.talosconfig)
    cluster.import_with(["import", "cluster", next(iter(written.configs)), f"--talosconfig={tmp_path}/talosconfig"])

    journey = Journey(cluster)
    journey.run("check")
    journey.rehearse()
    cluster.assert_first_update_changes_nothing()
    for talos in upgrades_from(journey.topology["versions"]["talos"]):
        journey.upgrade(talos)
    journey.raise_contract()
    journey.add(new_worker(journey.topology))
    assert rehearsal.steps(*STACK) == {}
