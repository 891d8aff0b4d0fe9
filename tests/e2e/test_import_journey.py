"""A running cluster is imported from each source, and then operated as its owner would."""

import shutil

import pytest

from tests.e2e.support.foreign_cluster import STACK, ForeignCluster
from tests.e2e.support.journey import Journey
from tests.migration.talos.journey import new_worker, upgrades_from
from tests.migration.talos.sources import SOURCES, write_source

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

SEEDS = dict(zip(SOURCES, (5, 5, 0, 9, 9, 9), strict=True))
"""Clusters that need only one upgrade, and whose control plane node has the VIP that is their endpoint."""


@pytest.mark.parametrize("source", SOURCES)
def test_imported_cluster_is_rehearsed_upgraded_raised_and_extended(source, rehearsal, tmp_path, capsys, monkeypatch):
    shutil.rmtree(rehearsal.project / "patches")
    (rehearsal.project / "talos-stacks.json").write_text("{}")
    written = write_source(source, SEEDS[source], tmp_path, monkeypatch)
    cluster = ForeignCluster.build(rehearsal, written.arguments, written.configs, capsys)
    if source == "cluster":
        (tmp_path / "talosconfig").write_text(cluster.talosconfig)
        cluster.import_with(["import", "cluster", next(iter(written.configs)), f"--talosconfig={tmp_path}/talosconfig"])
    else:
        cluster.import_with(written.arguments)

    journey = Journey(cluster)
    journey.run("check")
    journey.rehearse()
    cluster.assert_first_update_changes_nothing()
    for talos in upgrades_from(journey.topology["versions"]["talos"]):
        journey.upgrade(talos)
    journey.raise_contract()
    journey.add(new_worker(journey.topology))
    assert rehearsal.steps(*STACK) == {}
