"""The manual's copy of ``Cluster``, and a cluster with the program's own secrets and images, with plain `pulumi`."""

import pytest

from tests.components.library_guide import snippet
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.versions import NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

EXPORTS = "for key, value in cluster.outputs.items():\n    pulumi.export(key, value)\n"
OWN_PARTS = """
import pulumi
import talos_stacks as ts

topology = ts.ClusterArgs.from_config().topology
secrets = ts.MachineSecrets("mine", ts.MachineSecretsArgs.from_topology(topology))
images = ts.BootImages("mine", ts.BootImagesArgs.from_topology(topology))
cluster = ts.Cluster("main", ts.ClusterArgs(topology, secrets=secrets, images=images))
"""


@pytest.fixture
def lab(tmp_path):
    lab = Rehearsal(tmp_path)
    lab.topology = small_cluster("bare-metal")
    lab.topology["nodes"].append(lab.topology["nodes"][1] | {"name": "second", "address": "10.30.0.122"})
    lab.save()
    return lab


def write(lab, program):
    (lab.project / "__main__.py").write_text(program + EXPORTS)


def test_copy_of_cluster_is_deployed_upgraded_and_shrunk_behind_the_gates(lab):
    copy = snippet("class MyCluster")
    write(lab, copy)
    with lab.deployed():
        write(lab, copy.replace('MyCluster("main"', '__import__("talos_stacks").Cluster("main"'))
        assert lab.steps() == {}

        write(lab, copy)
        lab.topology["versions"] = {**lab.topology["versions"], "talos": NEXT_TALOS_PATCH}
        lab.save()
        lab.up()
        assert {machine["talos"] for machine in lab.machines().values()} == {NEXT_TALOS_PATCH}
        assert sorted(lab.machines_with("node-cordoned")) == sorted(lab.machines())

        second = lab.topology["nodes"].pop()
        lab.write()
        assert "second (10.30.0.122) is missing" in lab.up(fails=True)

        start = len(lab.journal())
        lab.topology["nodes"].append(second | {"retire": True})
        lab.save()
        lab.up()
        assert lab.machines_with("node-cordoned", start) == lab.machines_with("reset", start) == ["second"]
        assert lab.journal("violation") == []


def test_cluster_keeps_the_secrets_that_the_program_has_made(lab):
    write(lab, OWN_PARTS)
    with lab.deployed():
        assert lab.steps() == {}
        assert "healthy: 3 of 3 nodes ready" in lab.cli("status")

        write(lab, OWN_PARTS.replace("secrets=secrets, ", ""))
        assert "would get new machine secrets" in lab.up(fails=True)
        write(lab, OWN_PARTS.replace('MachineSecrets("mine"', 'MachineSecrets("other"'))
        assert "are not the secrets of the deployed nodes" in lab.pulumi("preview", "--non-interactive", fails=True)

        write(lab, OWN_PARTS)
        lab.topology["secrets"] = {"generate": True, "rotations": {"talos": 1}}
        lab.save()
        lab.up()
        assert lab.steps() == {}
        lab.cli("destroy", "--yes")
        assert lab.state() == []
