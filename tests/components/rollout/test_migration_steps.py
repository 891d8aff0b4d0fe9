"""A step of a kubeadm migration begins after the repeated checks, and ends when its Talos node can take pods."""

import asyncio
import json
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.rollout.hook_pairs import HookPairs
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.migration_gates import MigrationGates
from talos_stacks.components.update.machines import finish_update

from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.workload.spec import SKIP
from talos_stacks.migration.kubeadm.preflight import LISTS
from talos_stacks.migration.kubeadm.preflight import machines as token
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.memory_cluster.errors import HttpError
from tests.topology.stacks import valid
from tests.versions import KUBERNETES

ROLE = {"node-role.kubernetes.io/worker": ""}
KINDS = {"daemonsets": "DaemonSet", "persistentvolumes": "PersistentVolume", "secrets": "Secret"}


class Steps:
    """The hooks of updates in which cp-0 has joined, and node-1 and node-2 are next. Both reuse name and address."""

    def __init__(self, memory, probe):
        self.memory, self.probe = memory, probe
        machines = {"master-1": "controlplane", "node-1": "worker", "node-2": "worker"}
        old = [
            {"name": name, "role": role, "address": memory.add(name, role, f"192.168.1.1{n}", has_talos=False).address}
            for n, (name, role) in enumerate(machines.items())
        ]
        first = {"name": "cp-0", "role": "controlplane", "address": "192.168.1.120"}
        last = {"name": "cp-1", "role": "controlplane", "address": "192.168.1.121", "replaces": "master-1"}
        nodes = [first, last, *(worker | {"replaces": worker["name"]} for worker in old[1:])]
        self.stack = valid("kubeadm") | {
            "kubeadm": {"nodes": old, "upTo": "node-2"},
            "nodes": [node | {"installDisk": {"serial": node["name"]}} for node in nodes],
            "rollout": {"timeout": 5},
        }
        self.config = ""
        memory.add(first["name"], first["role"], first["address"])
        self.token = {"usage-bootstrap-authentication": "true", "auth-extra-groups": ",".join(token.TOKEN_GROUPS)}
        self.lists = {
            "secrets": [{"metadata": {"name": "token"}, "type": token.BOOTSTRAP_TYPE, "stringData": self.token}]
        }
        for path in LISTS:
            memory.handlers[f"GET {path}"] = self._list
        self.set_version(KUBERNETES)

    def _list(self, _, request):
        plural = request.url.path.rpartition("/")[2]
        return {"kind": f"{KINDS.get(plural, 'Other')}List", "items": self.lists.get(plural, [])}

    def set_version(self, version):
        values = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration", "kubernetesVersion": version}
        metadata = {"name": "kubeadm-config", "namespace": "kube-system"}
        data = {"ClusterConfiguration": json.dumps(values)}
        self.memory.kubernetes.add("configmaps", {"metadata": metadata, "data": data})
        self.memory.kubernetes.pods.pop("kube-apiserver-master-1", None)

    def rollout(self, **state):
        """Return the hooks of a new update."""
        pulumi.runtime.settings.reset_options("project", "stack")
        topology, credentials = load(self.stack), pulumi.Output.from_input(self.memory.credentials)
        leaving = topology.migration.control_planes
        rollout = Rollout(topology, {}, credentials, leaving, DeployedState(**state), probe=self.probe)
        rollout.registry.config_of = AsyncMock(return_value=self.config)
        return rollout

    async def before_removal(self, name):
        (hook,) = self.rollout().kubeadm_removal_gate().before_create
        await hook(SimpleNamespace(name=name))

    async def after_join(self, name):
        (hook,) = self.rollout().configuration_gates(None).after_create
        await hook(SimpleNamespace(name=name))

    async def end_update(self, **state):
        change, shared = Mock(), AsyncMock()
        change.deployed = DeployedState()
        change.plan.topology = load(self.stack)
        shared.obstacles.rejections, shared.owed_hooks = Mock(), None
        rollout = self.rollout(**state)
        rollout.report_faults = AsyncMock()
        await finish_update(change, shared, rollout, AsyncMock()).future()

    def replace(self, name):
        del self.memory.kubernetes.nodes[name]
        self.memory.add(name, "worker", self.memory[name].address)

    def damage(self, name, fault):
        kubernetes = self.memory.kubernetes
        if fault == "not registered":
            del kubernetes.nodes[name]
        elif fault == "not ready":
            kubernetes.set_ready(name, False)
        else:
            kubernetes.patch_node(name, {"spec": {"taints": [{"key": UNINITIALIZED, "effect": "NoSchedule"}]}})

    def label(self, name, labels):
        self.memory.kubernetes.patch_node(name, {"metadata": {"labels": labels}})

    def labels(self, name):
        return self.memory.kubernetes.nodes[name]["metadata"].get("labels", {})


@pytest.fixture
def steps(empty_memory, probe, monkeypatch):
    monkeypatch.setattr(MigrationGates, "_start", AsyncMock())
    return Steps(empty_memory, probe)


faults = pytest.mark.parametrize("fault", ["not registered", "not ready", "not initialized"])


@faults
async def test_successor_that_cannot_take_pods_fails_its_join_and_every_later_removal(steps, fault):
    steps.replace("node-1")
    steps.damage("node-1", fault)
    with pytest.raises(NotReady, match=f"node-1 .*{fault}"):
        await steps.after_join("node-1")
    with pytest.raises(NotReady, match=f"node-1 .*{fault}"):
        await steps.before_removal("node-2")
    steps.memory.kubernetes.nodes.pop("node-1", None)
    steps.memory.kubernetes.register(steps.memory["node-1"])
    await steps.before_removal("node-2")


@faults
async def test_first_worker_stays_while_an_added_control_plane_cannot_take_pods(steps, fault):
    steps.damage("cp-0", fault)
    with pytest.raises(NotReady, match=f"cp-0 .*{fault}"):
        await steps.before_removal("node-1")


@faults
async def test_update_without_changes_fails_while_the_last_successor_cannot_take_pods(steps, fault):
    steps.replace("node-1")
    steps.replace("node-2")
    await steps.end_update()
    steps.damage("node-2", fault)
    with pytest.raises(pulumi.RunError, match=f"node-2 .*{fault}"):
        await steps.end_update()


async def test_successor_that_is_cut_off_from_the_pod_network_stops_the_next_removal_and_fails_the_update(steps):
    steps.replace("node-1")
    steps.memory.workloads.cut = [{"master-1", "node-1"}]
    with pytest.raises(NotReady, match="master-1 cannot reach a pod on node-1"):
        await steps.before_removal("node-2")
    steps.replace("node-2")
    steps.memory.workloads.cut = [{"cp-0", "node-1"}]
    with pytest.raises(pulumi.RunError, match="cp-0 cannot reach a pod on node-1"):
        await steps.end_update()
    steps.memory.workloads.cut = []
    await steps.end_update()


async def test_dead_machine_is_removed_although_the_pod_network_is_broken(steps):
    steps.memory.workloads.cut = [{"cp-0", "node-2"}, {"cp-0", "master-1"}]
    steps.damage("node-1", "not ready")
    await steps.before_removal("node-1")
    assert not steps.memory.requests("connect")


async def test_pod_network_is_checked_if_it_is_unknown_whether_the_machine_is_dead(steps, monkeypatch):
    steps.label("master-1", {"node-role.kubernetes.io/control-plane": ""})
    unknown = AsyncMock(return_value=Unknown("no answer", ""))
    monkeypatch.setattr("talos_stacks.components.rollout.migration_checks.has_ready_node", unknown)
    steps.memory.workloads.cut = [{"cp-0", "master-1"}]
    with pytest.raises(NotReady, match="master-1 cannot reach a pod on cp-0"):
        await steps.before_removal("node-1")


async def test_one_update_probes_the_pod_network_of_each_node_once(steps):
    steps.replace("node-1")
    (hook,) = steps.rollout().kubeadm_removal_gate().before_create
    for name in ("node-1", "node-2"):
        await hook(SimpleNamespace(name=name))
    assert steps.memory.changes.count("create pods/talos-stacks-probe-cp-0") == 1


async def test_stack_without_the_workload_check_gets_no_probe_pods(steps):
    steps.stack["rollout"]["workloadCheck"] = {"enabled": False}
    await steps.before_removal("node-1")
    assert not steps.memory.requests("create pods/*")


async def test_node_of_the_old_machine_does_not_count_for_its_successor(steps):
    with pytest.raises(NotReady, match="not registered"):
        await steps.before_removal("node-2")


async def test_removal_does_not_pass_without_an_answer(steps):
    steps.memory.fail("get nodes/cp-0", HttpError(503))
    with pytest.raises(NotReady):
        await steps.before_removal("node-1")


async def test_skipped_health_checks_let_the_migration_pass_a_broken_node(steps, monkeypatch, capfd):
    steps.damage("cp-0", "not ready")
    monkeypatch.setenv(SKIP, "1")
    await steps.before_removal("node-1")
    assert "not waiting for the Nodes of cp-0" in capfd.readouterr().err


async def test_retirement_is_not_blocked_by_a_broken_successor(steps):
    extra = {"name": "extra", "role": "worker", "address": "192.168.1.140", "installDisk": {"serial": "X"}}
    steps.stack["nodes"].append(extra | {"retire": True})
    steps.damage("cp-0", "not ready")
    await steps.end_update(memberships={"extra"})
    assert steps.memory.changes == []


def change_during_pause(steps, check):
    if check == "bootstrap-token":
        steps.token["expiration"] = "2020-01-01T00:00:00Z"
    elif check == "kubernetes-version":
        steps.set_version("v1.99.0")
    elif check == "local-volume":
        steps.memory.workloads.add_local_volume("node-1")
        steps.label("node-1", {"kubernetes.io/hostname": "node-1"})
        steps.lists["persistentvolumes"] = list(steps.memory.kubernetes.objects["persistentvolumes"].values())
    else:
        pod = {"volumes": [{"name": "docker", "hostPath": {"path": "/var/lib/docker"}}]}
        steps.lists["daemonsets"] = [{"metadata": {"name": "agent"}, "spec": {"template": {"spec": pod}}}]


@pytest.mark.parametrize("check", ["bootstrap-token", "kubernetes-version", "local-volume", "host-path"])
async def test_change_during_a_pause_keeps_the_machine_until_it_is_waived(steps, check):
    await steps.before_removal("node-1")
    change_during_pause(steps, check)
    with pytest.raises(pulumi.RunError, match=rf"(?s)node-1 was not removed.*\[{check}\]"):
        await steps.before_removal("node-1")
    steps.stack["kubeadm"]["waivers"] = [{"check": check, "reason": "accepted"}]
    await steps.before_removal("node-1")


async def test_checks_precede_a_join_at_a_new_address_unless_it_is_a_repair(steps):
    steps.stack["nodes"][2].update(name="worker-1", address="192.168.1.131")
    change_during_pause(steps, "host-path")
    node = load(steps.stack).node("worker-1")
    with pytest.raises(pulumi.RunError, match="host-path"):
        await steps.rollout()._gates.wait_until_can_join(node)
    await steps.rollout(removed_kubeadm_nodes={"node-1"})._gates.wait_until_can_join(node)


async def test_removal_resumes_without_the_checks_once_the_node_is_gone(steps):
    change_during_pause(steps, "host-path")
    del steps.memory.kubernetes.nodes["node-1"]
    await steps.before_removal("node-1")
    assert steps.memory.changes == []


async def test_labels_outlast_the_old_node_and_arrive_before_the_new_one_is_ready(steps, monkeypatch):
    steps.label("node-1", ROLE)
    await steps.before_removal("node-1")
    del steps.memory.kubernetes.nodes["node-1"]
    await steps.before_removal("node-1")
    labels_when_ready = []

    async def join(*_):
        steps.memory.add("node-1", "worker", steps.memory["node-1"].address)
        steps.damage("node-1", "not ready")
        labeled = asyncio.Event()
        steps.memory.after("annotate node-1", labeled.set)
        await asyncio.wait_for(labeled.wait(), 3)
        labels_when_ready.append(steps.labels("node-1"))
        steps.memory.kubernetes.set_ready("node-1", True)

    monkeypatch.setattr(HookPairs, "finish", join)
    await steps.after_join("node-1")
    assert labels_when_ready == [ROLE]


async def test_each_node_gets_its_labels_once_also_after_an_interrupted_join(steps):
    steps.label("node-1", ROLE)
    await steps.before_removal("node-1")
    steps.replace("node-1")
    await steps.before_removal("node-2")
    assert steps.labels("node-1") == ROLE
    steps.label("node-1", dict.fromkeys(ROLE))
    await steps.before_removal("node-2")
    assert steps.labels("node-1") == {}
    steps.replace("node-1")
    await steps.after_join("node-1")
    assert steps.labels("node-1") == ROLE


@pytest.mark.parametrize("has_cloud", [True, False])
async def test_labels_that_describe_the_old_machine_or_are_configured_are_not_copied(steps, has_cloud):
    kept = {
        "kubernetes.io/role": "gpu",
        "node.kubernetes.io/exclude-from-external-load-balancers": "",
        "nvidia.com/device-plugin.config": "shared",
    }
    zone = {"topology.kubernetes.io/region": "r", "topology.kubernetes.io/zone": "a"}
    others = ("kubernetes.io/hostname", "feature.node.kubernetes.io/x", "nvidia.com/gpu.count", "openebs.io/nodename")
    steps.label("node-1", kept | zone | dict.fromkeys((*others, "tier", "own"), "old"))
    kubernetes = steps.memory.kubernetes
    kubernetes.annotations("node-1")["nfd.node.kubernetes.io/feature-labels"] = "x,nvidia.com/gpu.count"
    kubernetes.nodes["node-1"]["spec"]["providerID"] = "openstack:///1" if has_cloud else ""
    drivers = [{"topologyKeys": ["openebs.io/nodename"]}, {"topologyKeys": None}, {"topologyKeys": list(zone)}]
    kubernetes.add("csinodes", {"metadata": {"name": "node-1"}, "spec": {"drivers": drivers}})
    flags = dict.fromkeys(("service-account-issuer", "api-audiences"), "https://kubernetes.default.svc.cluster.local")
    config = {"machine": {"nodeLabels": {"tier": "new"}}, "cluster": {"apiServer": {"extraArgs": flags}}}
    steps.config = json.dumps({"version": "v1alpha1", **config})
    await steps.before_removal("node-1")
    steps.replace("node-1")
    steps.label("node-1", {"own": "new"})
    await steps.after_join("node-1")
    assert steps.labels("node-1") == kept | {"own": "new"} | ({} if has_cloud else zone)


async def test_successor_that_has_registered_keeps_the_saved_labels_and_needs_no_checks(steps):
    steps.label("node-1", ROLE)
    await steps.before_removal("node-1")
    steps.replace("node-1")
    change_during_pause(steps, "host-path")
    await steps.before_removal("node-1")
    await steps.after_join("node-1")
    assert steps.labels("node-1") == ROLE


async def test_step_asks_only_the_api_servers_that_remain_and_its_predecessor_last(steps):
    others = [{"name": f"master-{n}", "role": "controlplane", "address": f"192.168.1.2{n}"} for n in (2, 3)]
    steps.stack["kubeadm"]["nodes"] += others
    for n, old in enumerate(others, 2):
        new = {"name": f"cp-{n}", "address": f"192.168.1.12{n}", "replaces": old["name"]}
        steps.stack["nodes"].append(steps.stack["nodes"][1] | new)
    node = load(steps.stack).node("cp-2")
    servers = steps.rollout()._gates.migration.successors.api_servers(node)
    assert [server.name for server in servers] == ["cp-0", "cp-1", "master-3", "master-2"]


async def test_control_plane_that_has_joined_answers_for_its_own_node(steps):
    steps.memory.fail("readyz master-1", HttpError(500))
    steps.damage("cp-0", "not ready")
    with pytest.raises(NotReady, match="its Node is not ready"):
        await steps.after_join("cp-0")


async def test_configuration_that_cannot_be_read_any_more_keeps_the_machine(steps):
    steps.memory.kubernetes.objects["configmaps"].clear()
    with pytest.raises(pulumi.RunError, match=r"(?s)node-1 was not removed.*ClusterConfiguration"):
        await steps.before_removal("node-1")
