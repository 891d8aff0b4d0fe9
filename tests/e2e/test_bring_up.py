"""Create the example stack ``lab``, change its nodes and destroy it. The tests run in order on one cluster."""

import json
from collections.abc import Iterator

import pytest
import yaml

from tests.e2e.support.rehearsal import Rehearsal, example_topology

pytestmark = [pytest.mark.stack, pytest.mark.smoke]

NODES = ["lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03", "lab-worker-01", "lab-worker-02"]
WORKER_3 = {"name": "lab-worker-03", "role": "worker", "address": "127.0.10.23"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """The stack with the versions that it is shipped with."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology = example_topology("lab")
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


def resource_steps(cluster: Rehearsal) -> dict[str, str]:
    """Return the previewed operations, without those on the stack's root resource."""
    return {name: op for name, op in cluster.steps().items() if "Stack" not in name}


def urns(cluster: Rehearsal) -> list[str]:
    return [resource["urn"] for resource in cluster.state()]


def test_first_update_configures_every_node_and_bootstraps_once(cluster: Rehearsal) -> None:
    assert sorted(cluster.machines_with("configuration")) == NODES
    assert cluster.machines_with("etcd-bootstrap") == ["lab-controlplane-01"]
    assert set(cluster.machines_with("etcd-voting")) >= set(NODES[1:3])
    assert cluster.journal("violation") == []


def test_second_update_with_refresh_changes_nothing(cluster: Rehearsal) -> None:
    before = len(cluster.journal("configuration"))
    assert cluster.steps() == {}
    assert "29 unchanged" in cluster.up("--refresh")
    assert len(cluster.journal("configuration")) == before


def test_outputs_are_kubeconfig_talosconfig_nodes_and_endpoint(cluster: Rehearsal) -> None:
    outputs = cluster.outputs(secrets=True)
    kubeconfig, talosconfig = yaml.safe_load(outputs["kubeconfig"]), yaml.safe_load(outputs["talosconfig"])
    assert kubeconfig["clusters"][0]["cluster"]["server"] == "https://127.0.10.5:6443"
    context = talosconfig["contexts"][talosconfig["context"]]
    assert context["endpoints"] == ["127.0.10.11", "127.0.10.12", "127.0.10.13"]
    assert len(context["nodes"]) == 5
    assert [node["name"] for node in outputs["nodes"]] == NODES
    assert outputs["endpoint"] == "https://127.0.10.5:6443"


def test_stack_output_hides_secrets_by_default(cluster: Rehearsal) -> None:
    outputs = cluster.outputs()
    assert outputs["kubeconfig"] == outputs["talosconfig"] == "[secret]"
    assert "PRIVATE KEY" not in json.dumps(outputs)


def test_talos_api_is_never_reached_through_the_vip(cluster: Rehearsal) -> None:
    targets = [
        resource["inputs"].get(key)
        for resource in cluster.state()
        if resource["type"].startswith("talos:")
        for key in ("node", "endpoint")
    ]
    assert targets and "127.0.10.5" not in targets


@pytest.mark.exhaustive
def test_adding_and_retiring_a_worker_change_only_that_worker(cluster: Rehearsal) -> None:
    cluster.topology["nodes"].append(cluster.topology["nodes"][-1] | WORKER_3)
    cluster.save()
    created = {f"{kind} lab-worker-03" for kind in ("Membership", "Release", "ConfigurationApply")}
    assert resource_steps(cluster) == dict.fromkeys(created, "create")
    since = len(cluster.journal())
    cluster.up()
    assert cluster.machines_with("configuration", since) == ["lab-worker-03"]

    cluster.topology["nodes"][-1]["retire"] = True
    cluster.save()
    steps = resource_steps(cluster)
    assert set(steps.values()) == {"delete"}
    assert {name.split()[1] for name in steps} == {"lab-worker-03"}
    before = len(cluster.journal("configuration"))
    cluster.up()
    assert len(cluster.journal("configuration")) == before
    cluster.topology["nodes"].pop()
    cluster.save()


@pytest.mark.exhaustive
def test_removal_follows_the_settings_of_its_own_update(cluster):
    cluster.topology["nodes"].append(cluster.topology["nodes"][-1] | WORKER_3)
    cluster.save()
    cluster.up()
    cluster.topology["rollout"] = {"drain": {"timeout": 0}}
    cluster.save()
    result = cluster.cli_result("replace", WORKER_3["name"], "--yes")
    assert result.returncode == 0 and "goes down without a drain" in result.stdout + result.stderr
    cluster.topology["rollout"] = {"reset": {"systemLabelsToWipe": ["STATE"], "reboot": False}}
    cluster.topology["nodes"][-1]["retire"] = True
    cluster.save()
    assert "without a drain" not in cluster.up("--refresh")
    reset = cluster.journal("reset")[-1]
    assert (reset["machine"], reset["labels"], reset["reboot"]) == (WORKER_3["name"], ["STATE"], False)
    cluster.topology["nodes"].pop()
    cluster.save()
    assert resource_steps(cluster) == {}


def test_pulumi_destroy_is_blocked_and_destroy_command_resets_nodes(cluster: Rehearsal) -> None:
    before = urns(cluster)
    options = ("--parallel", "100", "--continue-on-error")
    output = cluster.pulumi("destroy", "--yes", "--skip-preview", "--non-interactive", *options, fails=True)
    assert "nothing was destroyed, because these resources are protected" in output
    assert urns(cluster) == before
    assert cluster.journal("violation") == []
    since = len(cluster.journal())
    cluster.cli("destroy", "--yes")
    assert cluster.state() == []
    assert sorted(cluster.machines_with("reset", since)) == NODES
