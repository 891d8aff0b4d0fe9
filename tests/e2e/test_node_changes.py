"""Add, retire, replace and rename the nodes of a running cluster. The tests run in order on one cluster."""

import re
from collections.abc import Iterator

import pytest

from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["rollout"] = {"timeout": 60}
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


@pytest.fixture(autouse=True)
def no_violation(cluster: Rehearsal) -> Iterator[None]:
    yield
    assert cluster.journal("violation") == []


def new_node(name: str) -> Json:
    role, number = name.removeprefix("lab-").split("-")
    octet = {"controlplane": 10, "worker": 20}[role] + int(number)
    disk = {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}
    return {"name": name, "role": role, "address": f"127.0.10.{octet}", "installDisk": disk}


def names_with_role(cluster: Rehearsal, role: str) -> list[str]:
    return [node["name"] for node in cluster.topology["nodes"] if node["role"] == role]


def delete_entry(cluster: Rehearsal, name: str) -> None:
    cluster.topology["nodes"].remove(cluster.node(name))
    cluster.save()
    if "controlplane" in name:
        cluster.up()  # Only now does the firewall close etcd to its address.


def preview_diagnostics(cluster: Rehearsal) -> str:
    return cluster.pulumi("preview", "--non-interactive").partition("Diagnostics:")[2]


def removal_events(cluster: Rehearsal, since: int) -> list[tuple[str, str]]:
    """Return in order which node began a reset and which left etcd. A node leaves etcd before its disk is wiped."""
    entries = (entry for entry in cluster.journal()[since:] if entry["event"] in {"reset", "etcd-left"})
    return [(entry["event"], entry.get("member") or entry["machine"]) for entry in entries]


def wait_for_nodes(cluster: Rehearsal) -> None:
    """Wait until Kubernetes has exactly the stack file's nodes. A kubelet may join after the update has finished."""
    names, kubeconfig = {node["name"] for node in cluster.topology["nodes"]}, cluster.kubeconfig()
    eventually(lambda: cluster.call(node_leftovers, kubeconfig).keys() == names, what="exactly one Node per node")


def assert_converged(cluster: Rehearsal) -> None:
    wait_for_nodes(cluster)
    assert cluster.steps() == {}


def test_renaming_a_node_changes_only_that_node(cluster: Rehearsal) -> None:
    node = cluster.topology["nodes"][-1]
    old, node["name"] = node["name"], "lab-worker-renamed"
    cluster.topology["waivers"] = [{"check": "worker-rename", "reason": "it is drained"}]
    cluster.save()
    touched = {name.split()[1] for name in cluster.steps() if "Stack" not in name}
    node["name"] = old
    del cluster.topology["waivers"]
    cluster.save()
    assert touched == {"lab-worker-02", "lab-worker-renamed"}


def test_reordering_control_planes_changes_neither_bootstrap_nor_configs(cluster: Rehearsal) -> None:
    nodes = cluster.topology["nodes"]
    cluster.topology["nodes"] = [nodes[1], nodes[0], *nodes[2:]]
    cluster.save()
    steps = cluster.steps()
    cluster.topology["nodes"] = nodes
    cluster.save()
    assert "Bootstrap bootstrap" not in steps
    assert not [name for name in steps if name.startswith("ConfigurationApply")]


def test_deleted_node_entries_are_rejected_together_by_name(cluster: Rehearsal) -> None:
    nodes, before = cluster.topology["nodes"], [resource["urn"] for resource in cluster.state()]
    cluster.topology["nodes"] = [nodes[0], *nodes[4:]]
    cluster.save()
    configured = len(cluster.journal("configuration"))
    output = cluster.up(fails=True)
    cluster.topology["nodes"] = nodes
    cluster.save()
    assert (
        "lab-controlplane-02 (127.0.10.12) and lab-controlplane-03 (127.0.10.13) are missing, but are 2 of the 3"
        in output
    )
    assert "lab-worker-01 (127.0.10.21) is missing, but is a worker of this cluster" in output
    assert "nothing was changed" in output and "Traceback" not in output
    assert [resource["urn"] for resource in cluster.state()] == before
    assert len(cluster.journal("configuration")) == configured


@pytest.fixture(scope="module")
def more_nodes(cluster: Rehearsal) -> None:
    """Enable the firewall, and then add two control planes and a worker."""
    cluster.topology["firewall"] = {"talosApi": ["127.0.0.0/8"], "kubernetesApi": ["127.0.0.0/8"]}
    cluster.save()
    assert re.search("cannot check the pod network: .*the lab creates pods only with", cluster.up())
    cluster.topology["nodes"] += map(new_node, ("lab-controlplane-04", "lab-controlplane-05", "lab-worker-03"))
    cluster.save()
    cluster.up()


@pytest.mark.usefixtures("more_nodes")
def test_control_planes_and_worker_join_through_the_firewall(cluster: Rehearsal) -> None:
    assert {"lab-controlplane-04", "lab-controlplane-05"} <= {*cluster.machines_with("etcd-voting")}
    wait_for_nodes(cluster)


@pytest.mark.usefixtures("more_nodes")
def test_retirement_keeps_safe_order_across_a_kill(cluster: Rehearsal) -> None:
    since = len(cluster.journal())
    cluster.node("lab-controlplane-01")["retire"] = cluster.node("lab-worker-03")["retire"] = True
    cluster.save()
    output = preview_diagnostics(cluster)
    assert "lab-controlplane-01 (127.0.10.11) is removed at the end of the update: it is drained" in output
    assert (
        "it leaves etcd (control planes left in the stack: 4, quorum: 3), the machine is reset, its Node is deleted"
        in output
    )
    kill_and_recover(cluster, "etcd-left")
    cluster.up()
    events = removal_events(cluster, since)
    assert sorted(events) == [
        ("etcd-left", "lab-controlplane-01"),
        ("reset", "lab-controlplane-01"),
        ("reset", "lab-worker-03"),
    ]
    assert events.index(("reset", "lab-controlplane-01")) < events.index(("etcd-left", "lab-controlplane-01"))
    assert "lab-controlplane-01 is retired: you can delete its entry" in preview_diagnostics(cluster)
    delete_entry(cluster, "lab-controlplane-01")
    delete_entry(cluster, "lab-worker-03")
    assert_converged(cluster)


@pytest.mark.usefixtures("more_nodes")
def test_dead_control_plane_is_removed_before_changes_that_it_blocks(cluster: Rehearsal) -> None:
    """No control plane may reboot, and none can join, while an etcd member is down."""
    since, dead = len(cluster.journal()), "lab-controlplane-05"
    cluster.power(dead, "off")
    cluster.node(dead)["retire"] = True
    cluster.topology["nodes"].append(new_node("lab-controlplane-06"))
    cluster.patch("node/lab-controlplane-02/70-env.yaml", "machine: {env: {WHO: two}}\n")
    cluster.save()
    output = cluster.up()
    assert f"{dead} (127.0.10.15): is retiring and does not respond, so its etcd member is removed first" in output
    assert f"{dead} (127.0.10.15): is retiring and does not respond, so its Node is deleted first" in output
    assert removal_events(cluster, since) == [("etcd-left", dead)]
    assert "lab-controlplane-06" in cluster.machines_with("etcd-voting", since)
    assert "lab-controlplane-02" in cluster.machines_with("reboot", since)
    delete_entry(cluster, dead)
    assert_converged(cluster)


def test_replace_command_resets_and_rejoins_control_plane(cluster: Rehearsal) -> None:
    name, since = "lab-controlplane-02", len(cluster.journal())
    cluster.cli("replace", name, "--yes")
    assert removal_events(cluster, since) == [("reset", name), ("etcd-left", name)]
    assert cluster.machines_with("configuration", since) == [name]
    assert_converged(cluster)


@pytest.mark.usefixtures("more_nodes")
@pytest.mark.parametrize(
    ("role", "kill_after", "is_dead"),
    [
        ("controlplane", "etcd-left", True),
        ("controlplane", "etcd-left", False),
        ("controlplane", "reset", False),
        ("worker", "reset", False),
    ],
)
def test_killed_retirement_resumes_without_repeating_a_step(
    cluster: Rehearsal, role: str, kill_after: str, is_dead: bool
) -> None:
    name = names_with_role(cluster, role)[-1]
    if is_dead:
        cluster.power(name, "off")
    since = len(cluster.journal())
    cluster.node(name)["retire"] = True
    cluster.save()
    kill_and_recover(cluster, kill_after)
    cluster.up()
    resets = [] if is_dead else [("reset", name)]
    assert removal_events(cluster, since) == resets + ([("etcd-left", name)] if role == "controlplane" else [])
    delete_entry(cluster, name)
    assert_converged(cluster)


def test_renamed_worker_is_not_reset(cluster: Rehearsal) -> None:
    since = len(cluster.journal())
    cluster.node("lab-worker-01")["name"] = "lab-worker-renamed"
    cluster.save()
    assert "lab-worker-renamed renames lab-worker-01 (127.0.10.21), which keeps running" in cluster.up(fails=True)
    cluster.topology["waivers"] = [{"check": "worker-rename", "reason": "it is drained"}]
    cluster.save()
    cluster.up()
    del cluster.topology["waivers"]
    cluster.save()
    assert removal_events(cluster, since) == []
    assert_converged(cluster)
