"""An OpenStack stack whose topology and secrets have Outputs of other resources, run by the real engine."""

import json

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

PROGRAM = """
import pulumi
import talos_stacks

config = pulumi.Config("talos-stacks")
topology = config.require_object("cluster")


def from_resource(name, value):
    return pulumi.Stash(name, input=name).id.apply(lambda _: value)


topology["endpoint"] = from_resource(pulumi.Config("own").get("endpoint") or "endpoint", "https://10.20.0.5:6443")
topology["apiServer"] = {"certSANs": [from_resource("name", "api.example.net")]}
platform, worker, own = topology["platform"], topology["nodes"][-1], pulumi.Config("own")
platform["externalNetwork"] = from_resource("network", platform["externalNetwork"])
worker["address"] = from_resource(own.get("source") or "address", own.get("address") or worker["address"])
secrets = {
    "token": from_resource("token", "produced-" + "password"),
    "openstackSecret": from_resource("credential", config.require_secret("openstackSecret")),
}
cluster = talos_stacks.Cluster("openstack", talos_stacks.ClusterArgs(topology, config_secrets=secrets))
pulumi.export("endpoint", cluster.endpoint)
"""


def test_outputs_wait_in_a_preview_and_are_checked_in_the_update(tmp_path):
    lab = Rehearsal(tmp_path, "openstack")
    nodes = lab.topology["nodes"]
    nodes[:] = nodes[0], nodes[-1]
    worker = nodes[-1]["name"]
    lab.save()
    (lab.project / "__main__.py").write_text(PROGRAM)
    lab.patch("all/70-token.yaml.j2", "machine: { env: { TOKEN: {{ secret('token') }} } }\n")
    lab.start()
    try:
        preview = lab.pulumi("preview", "--diff", "--non-interactive")
        assert "not known yet: " in preview and "another cluster at the endpoint" in preview
        assert not [text for text in (".invalid", "ffffffff", "10.20.0.128") if text in preview]
        plan = lab.pulumi("preview", "--save-plan", str(tmp_path / "plan.json"), "--non-interactive", fails=True)
        assert "only the update knows" in plan

        assert "produced-password" not in lab.up() + json.dumps(lab.state())
        assert lab.outputs() == {"endpoint": "https://10.20.0.5:6443"}
        config = lab.configurations()[nodes[0]["name"]]
        assert "api.example.net" in config and "produced-password" in config
        assert lab.steps() == {}

        lab.config["own:endpoint"] = "balancer"
        lab.save()
        preview = lab.pulumi("preview", "--non-interactive")
        assert "not known yet: endpoint. " in preview and "removed" not in preview and "replace" not in preview, preview
        del lab.config["own:endpoint"]

        # A new resource produces the worker's address, and gives it the VIP.
        lab.config |= {"own:source": "successor", "own:address": "10.20.0.5"}
        lab.save()
        changed = {step: operation for step, operation in lab.steps().items() if not step.startswith("Stash")}
        assert changed == {f"Port {worker}": "update", f"ConfigurationApply {worker}": "update"}
        before = len(lab.journal())
        assert f"network.vip: 10.20.0.5 is also the address of {worker}" in lab.up(fails=True)
        assert lab.machines_with("configuration", since=before) == []
        assert lab.journal("violation") == []
    finally:
        lab.down()
