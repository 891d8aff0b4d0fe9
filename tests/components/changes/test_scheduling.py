"""The defaults that depend on the list of nodes."""

from dataclasses import replace

import pytest

from talos_stacks.machineconfig.diff import compare
from talos_stacks.machineconfig.pod_impact import pod_impacts
from talos_stacks.state.update_records import BegunUpdate, Targets
from tests.components.changes.support import (
    change_of,
    combined,
    errors,
    errors_for,
    lab_plan,
    network,
    unchanged,
    waive,
    warnings_for,
    without,
)
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = pytest.mark.slow

KEY = "allowSchedulingOnControlPlanes"
WORKERS = ("lab-worker-01", "lab-worker-02")
NO_WORKERS = without(*WORKERS)
both_forms = pytest.mark.parametrize("start", [DEFAULT, CONTRACT_1_13], ids=["documents", "fields"])


def scheduling(value):
    return lambda cluster: cluster.update({KEY: value})


def retire(*names):
    return lambda cluster: [node.update(retire=True) for node in cluster["nodes"] if node["name"] in names]


@both_forms
def test_first_worker_is_rejected_until_the_key_is_set(start):
    deployed = lab_plan(NO_WORKERS, start=start)
    (error,) = errors_for(unchanged, deployed=deployed, start=start)
    assert error.startswith(f"{KEY}: is not set, so the first worker taints lab-control")
    assert warnings_for(scheduling(True), deployed=deployed, start=start) == []
    assert errors_for(scheduling(False), deployed=deployed, start=start) == []


@both_forms
def test_last_worker_retires_only_once_the_key_is_set(start):
    (error,) = errors_for(retire(*WORKERS), start=start)
    assert error.startswith(f"{KEY}: is not set, so without workers, ordinary pods would start to run on")
    assert warnings_for(combined(retire(*WORKERS), scheduling(True)), start=start) == []


def test_revert_of_the_key_or_of_an_unfinished_join_passes():
    assert errors_for(unchanged, deployed=lab_plan(scheduling(True))) == []
    change = change_of(retire(*WORKERS))
    joining = BegunUpdate(dict.fromkeys(WORKERS, Targets()), is_unfinished=True)
    assert errors(replace(change, state=replace(change.state, begun=joining))) == []


def test_key_warns_only_if_it_takes_nodes_away():
    (warning,) = warnings_for(scheduling(False), deployed=lab_plan(scheduling(True)))
    assert warning.startswith(f"{KEY}: is now false, which taints")
    assert warnings_for(scheduling(True)) == []


def test_successor_of_the_only_control_plane_changes_the_default_endpoint():
    def single(cluster):
        del cluster["network"]["vip"]
        cluster["nodes"] = cluster["nodes"][:1]

    def successor(cluster):
        cluster["nodes"].append(cluster["nodes"][0] | {"name": "next", "address": "127.0.10.99"})
        cluster["nodes"][0]["retire"] = True

    deployed, edit = lab_plan(single), combined(single, successor)
    (error,) = errors_for(edit, deployed=deployed)
    assert error.startswith("endpoint: https://127.0.10.99:6443 replaces") and error.endswith("[token-issuer]")
    (warning,) = warnings_for(combined(edit, waive("token-issuer")), deployed=deployed)
    assert warning.startswith("endpoint: https://127.0.10.99:6443 is not the endpoint in the kubeconfig")
    assert "[cni-change]" in str(errors_for(combined(edit, network(cni="none")), deployed=deployed))


@both_forms
@pytest.mark.parametrize(
    ("edit", "expected"),
    [
        (without(WORKERS[0]), set()),
        (lambda cluster: cluster["nodes"].reverse(), set()),
        (without("lab-controlplane-01", "lab-controlplane-02"), {"NetworkRuleConfig/etcd"}),
        (NO_WORKERS, set()),
    ],
    ids=["worker", "order", "control planes", "all workers"],
)
def test_no_other_value_of_a_node_depends_on_the_other_nodes(start, edit, expected):
    def base(cluster):
        cluster |= {KEY: True, "firewall": {"talosApi": ["10.8.0.0/24"], "kubernetesApi": ["10.8.0.0/24"]}}

    deployed = lab_plan(base, start=start)
    change = change_of(combined(base, edit), deployed=deployed, start=start)
    pairs = [(deployed.final_config(node), change.render(node)) for node in change.topology.nodes]
    changed = {item.document for old, new in pairs for item in compare(old.documents, new.documents)}
    assert changed - {"NetworkRuleConfig/etcd"} == set() and expected <= changed
    assert [impact for old, new in pairs for impact in pod_impacts(old.configuration, new.configuration)] == []


def test_contract_raise_changes_nothing_for_pods():
    for edit in (unchanged, NO_WORKERS):
        old, new = lab_plan(edit, start=DEFAULT | {"contract": "v1.13"}), lab_plan(edit)
        for node in new.topology.nodes:
            configs = [plan.final_config(node).configuration for plan in (old, new)]
            assert pod_impacts(*configs) == pod_impacts(*reversed(configs)) == []
