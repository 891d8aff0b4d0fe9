"""The commands on a stack whose program has the topology and the machines, and on one without a Cluster."""

import json

import pytest

from tests.e2e.support.own_machines import OwnMachines
from tests.e2e.support.rehearsal import Rehearsal, next_patch
from tests.versions import DEFAULT

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WITHOUT_CLUSTER = """
import pulumi
import pulumiverse_talos as talos
import talos_stacks as ts

topology = ts.ClusterArgs.from_config().topology
secrets = ts.MachineSecrets("own", ts.MachineSecretsArgs.from_topology(topology))
images = ts.BootImages("own", ts.BootImagesArgs.from_topology(topology))
((name, args),) = ts.MachineConfigArgs.for_nodes(topology, secrets.bundle).items()
node = {"node": str(args.node.address), "client_configuration": secrets.client_configuration}
text = ts.MachineConfig(name, args).text
after = pulumi.ResourceOptions(depends_on=[images])
apply = talos.machine.ConfigurationApply(name, machine_configuration_input=text, **node, opts=after)
talos.machine.Bootstrap("own", **node, opts=pulumi.ResourceOptions(depends_on=[apply]))
"""


def flat(text):
    return " ".join(text.split())


@pytest.fixture
def lab(tmp_path):
    lab = OwnMachines(tmp_path)
    lab.configure(controlPlanes=1, cloud=True)
    lab.start()
    yield lab
    lab.down()


def test_commands_operate_the_cluster_of_a_program(lab):
    assert "Nodes that join cp-1, worker-1" in flat(lab.cli("up", "--yes"))
    assert json.loads(lab.cli("status", "--output", "json"))["findings"] == []
    assert "10.40.0.5" in lab.cli("kubeconfig", "--out", "-")
    assert "cp-1" in lab.cli("etcd", "status")
    assert "context" in lab.cli("access", "--role", "os:reader", "--node", "worker-1", "--out", "-", "--user", "me")
    flat(lab.cli("reboot", "worker-1", "--yes"))
    assert "set secrets.rotations.talos to 1" in flat(lab.cli("rotate-ca", "talos", "--yes", fails=True))

    lab.change("worker-1", size="large")
    assert "Drained and rebooted: worker-1" in flat(lab.cli("preview", fails=True))
    lab.change("worker-1", size="small")

    replaced = flat(lab.cli("replace", "worker-1", "--yes"))
    assert "Machine worker-1 with the ID worker-1.1, is deleted" in replaced
    assert "Drained and erased: worker-1" in replaced
    assert lab.members() == {"cp-1": "cp-1.1", "worker-1": "worker-1.2"}

    lab.retire("worker-1")
    lab.configure(topology={"allowSchedulingOnControlPlanes": True})
    assert "with the ID worker-1.2, is deleted" in flat(lab.cli("up", "--yes"))
    lab.configure(workers=0)
    lab.cli("up", "--yes")
    assert [node["name"] for node in json.loads(lab.cli("status", "--output", "json"))["nodes"]] == ["cp-1"]
    assert lab.journal("violation") == []

    flat(lab.cli("destroy", "--yes"))
    assert lab.machines() == {} and lab.state() == []


def test_program_without_cluster_is_not_up_to_date_with_another_version(tmp_path):
    lab = Rehearsal(tmp_path)
    (lab.project / "__main__.py").write_text(WITHOUT_CLUSTER)
    node = {"name": "cp-1", "role": "controlplane", "address": "10.8.0.11", "installDisk": {"serial": "A1"}}
    network = {"nodes": "10.8.0.0/24", "gateway": "10.8.0.1", "interface": "eth0"}
    versions = dict(DEFAULT)
    lab.topology = {"name": "own", "versions": versions, "network": network, "platform": {"kind": "bare-metal"}}
    lab.topology["nodes"] = [node]
    lab.write()
    with lab.deployed():
        versions["talos"] = next_patch(DEFAULT["talos"])
        lab.save()
        problem = f"cp-1 runs Talos {DEFAULT['talos']} and not {versions['talos']}"
        assert problem in flat(lab.up())
        assert f"has nothing to apply, but {problem}" in flat(lab.cli("up", "--yes"))
        assert "`up` does not do this: cp-1: install" in flat(lab.cli("status", fails=True))
