"""An import writes the Talos platform that the nodes report, and keeps their configs."""

import pytest

from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos import Machine, import_cluster
from tests.migration.talos.clusters import ExampleCluster, configurations
from tests.migration.talos.imported import write_import

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("platform", ["hcloud", "aws", "vmware", "metal"])
def test_plain_image_of_an_imported_cluster_has_the_installer_of_its_platform(tmp_path, platform):
    texts = configurations(ExampleCluster())
    machines = [
        Machine(name, parse_configuration(text), label=name, talos_platform=platform) for name, text in texts.items()
    ]
    imported = write_import(import_cluster(machines, "prod", tmp_path / "patches"), texts, tmp_path)
    topology = imported.plan(lambda cluster: cluster.update(images={})).topology
    assert f"/{platform}-installer/" in NodeFacts(topology, topology.nodes[0]).installer
