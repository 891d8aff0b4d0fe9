"""The rotation of the etcd CA, against the cluster in memory."""

import asyncio
from dataclasses import asdict, replace
from datetime import UTC, datetime
from functools import cache
from types import SimpleNamespace

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.engine.plugin.resources.cluster import RotationResource
from talos_stacks.lifecycle.node.config_change import has_config
from talos_stacks.lifecycle.rotation.ca import RotationPreflight, rotate
from talos_stacks.lifecycle.rotation.steps import CaHistory, CaKind, Trust, read_trust
from talos_stacks.lifecycle.workload.spec import HealthChecks, WorkloadCheck
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.machinery.pki import generate_etcd_ca, generate_kubernetes_ca, generate_talos_ca
from tests.memory_cluster import etcd_spec
from tests.memory_cluster.machine import CLUSTER_NAME
from tests.memory_cluster.resources import API_SERVER, pod_versions

pytestmark = pytest.mark.slow

NOW = datetime.now(UTC)
OLD = generate_secrets("v1.6")
NEW = replace(
    OLD,
    os=generate_talos_ca(NOW, "v1.15"),
    k8s=generate_kubernetes_ca(NOW, "v1.15"),
    etcd=generate_etcd_ca(NOW, "v1.15"),
)
HISTORY = CaHistory((OLD.os,), (OLD.k8s,), (OLD.etcd, NEW.etcd))
ROTATED = Trust(NEW.etcd.crt.strip(), ())


@cache
def config_of(role, bundle=OLD, contract="v1.15"):
    args = GenerateArgs(CLUSTER_NAME, "https://192.0.2.1:6443", role, bundle, contract, "v1.36.8", runs="v1.15.0")
    return generate_configuration(args)


class Cluster:
    """Talos 1.15, whose restarts take longer than a poll. ``harms`` has what was wrong at the moment of an apply."""

    def __init__(self, memory, control_planes=3, contract="v1.15"):
        self.memory = memory
        self.harms = []
        delays = {"etcd_stop_seconds": 0.5, "etcd_start_seconds": 0.5, "api_server_restart_seconds": 0.5}
        self.members = [
            memory.add(
                f"cp{number}",
                "controlplane",
                version="v1.15.0",
                config=config_of("controlplane", OLD, contract),
                **delays,
            )
            for number in range(1, control_planes + 1)
        ]
        memory.add("w1", "worker", version="v1.15.0", config=config_of("worker", OLD, contract))
        memory.max_calls = 20_000
        memory.before("ApplyConfiguration", lambda: self.harms.extend(self._unsettled()), times=99)
        memory.after("ApplyConfiguration", lambda: self.harms.extend(self._distrusted()), times=99)

    @property
    def trusts(self):
        return [read_trust(member.config, CaKind.ETCD) for member in self.members if member.is_up]

    @property
    def applied(self):
        return [change.split()[1] for change in self.memory.changes if change.startswith("ApplyConfiguration")]

    def _unsettled(self):
        for member in (member for member in self.members if member.is_up):
            if member.etcd_config or member.etcd_state != "Running":
                yield f"etcd on {member.name} had not restarted"
            if self.memory.kubernetes.pods[f"{API_SERVER}-{member.name}"]["metadata"]["annotations"] != pod_versions(
                member
            ):
                yield f"the API server on {member.name} had not restarted"

    def _distrusted(self):
        issuers = {trust.ca for trust in self.trusts}
        return ["a member distrusted another" for trust in self.trusts if not issuers <= {trust.ca, *trust.accepted}]

    async def rotate(self, history=HISTORY, **options):
        memory = self.memory
        await rotate(history, (), memory.control_planes, memory.workers, 8, memory.report, **options)
        self.harms.extend(self._unsettled())

    async def stop_at(self, call):
        """Run the rotation, and kill it once a call has taken effect."""
        task = asyncio.create_task(self.rotate())
        self.memory.after(call, task.cancel)
        with pytest.raises(asyncio.CancelledError):
            await task

    async def check(self, leaving=(), accept_quorum_loss=False):
        memory = self.memory
        nodes = list(memory.control_planes), list(memory.workers)
        preflight = RotationPreflight((OLD.os,), *nodes, leaving, Roster(), WorkloadCheck(), accept_quorum_loss)
        await preflight.run(["etcd"], memory.wait_options())


@pytest.mark.parametrize(("count", "accepts"), [(1, False), (2, True), (3, False)])
async def test_each_member_restarts_twice_and_only_while_all_others_are_back(empty_memory, count, accepts):
    cluster = Cluster(empty_memory, count)
    await cluster.check(accept_quorum_loss=accepts)
    await cluster.rotate(accept_quorum_loss=accepts)
    assert cluster.trusts == [ROTATED] * count and cluster.harms == [] and empty_memory.warnings == []
    assert cluster.applied == [member.name for member in cluster.members] * 3
    assert {member.etcd_restarts for member in cluster.members} == {2}
    await cluster.rotate()
    assert len(cluster.applied) == 3 * count


@pytest.mark.parametrize("delay", ["etcd_stop_seconds", "etcd_start_seconds", "api_server_restart_seconds"])
async def test_next_node_waits_for_a_late_restart_and_the_vip_leaves_first(empty_memory, delay):
    cluster = Cluster(empty_memory)
    setattr(empty_memory["cp1"], delay, 4)
    empty_memory.vip = "cp1"
    holders = []
    empty_memory.before("ApplyConfiguration cp1", lambda: holders.append(empty_memory.vip))
    await cluster.stop_at("ApplyConfiguration cp2")
    assert cluster.harms == [] and holders == ["cp2"]


@pytest.mark.parametrize(
    ("kind", "read"), [("PKIStatuses", etcd_spec.pki_statuses), ("SecretStatuses", etcd_spec.secret_statuses)]
)
async def test_old_ca_is_not_dropped_while_a_node_has_certificates_from_it(empty_memory, kind, read):
    cluster = Cluster(empty_memory, 1)
    (member,) = cluster.members
    empty_memory.before("ApplyConfiguration", lambda: member.resources.update({kind: read(member)}), skip=1)
    with pytest.raises(OperationError, match="Talos has not written"):
        await cluster.rotate()
    assert cluster.trusts == [Trust(ROTATED.ca, (OLD.etcd.crt.strip(),))]


async def test_rotation_that_is_killed_after_every_apply_resumes(empty_memory):
    cluster = Cluster(empty_memory)
    for _ in range(9):
        await cluster.stop_at("ApplyConfiguration")
    await cluster.rotate()
    assert cluster.trusts == [ROTATED] * 3 and cluster.harms == []
    assert {member.etcd_restarts for member in cluster.members} == {2}


async def test_member_that_does_not_come_back_stops_every_attempt_until_it_is_repaired(empty_memory):
    cluster = Cluster(empty_memory)
    empty_memory.defects.etcd.add("acceptedCAs:\n- |\n  " + "\n  ".join(NEW.etcd.crt.splitlines()[:2]))
    for _ in range(2):
        with pytest.raises(OperationError, match=r"cp1 .*etcd"):
            await cluster.rotate()
        assert cluster.applied == ["cp1"]
    empty_memory.defects.etcd.clear()
    await cluster.rotate()
    assert cluster.trusts == [ROTATED] * 3 and cluster.harms == []


async def test_quorum_check_stops_the_restart_of_one_of_two_members(empty_memory):
    cluster = Cluster(empty_memory, 2)
    for attempt in (cluster.check, cluster.rotate):
        with pytest.raises(OperationError, match="quorum would be lost"):
            await attempt()
    assert cluster.applied == []


async def test_dead_control_plane_prevents_the_start_but_not_the_end_once_it_is_being_replaced(empty_memory):
    cluster = Cluster(empty_memory)
    empty_memory["cp3"].power_off()
    with pytest.raises(OperationError, match="cp3"):
        await cluster.check(leaving={"cp3"})
    with pytest.raises(OperationError, match="cp3"):
        await cluster.rotate()
    assert cluster.applied == []
    await cluster.rotate(leaving={"cp3"})
    assert cluster.trusts == [ROTATED] * 2 and cluster.harms == []
    assert "without cp3, etcd has no quorum while this member restarts" in empty_memory.warnings[0]


async def test_node_without_the_document_is_found_before_the_new_ca_is_stored(empty_memory):
    cluster = Cluster(empty_memory, contract="v1.14")
    with pytest.raises(OperationError, match=r"cp1 .*has no EtcdCAConfig"):
        await cluster.check()


async def test_later_rotation_of_another_secret_leaves_etcd_alone(empty_memory):
    """A cluster of an older contract has such a history if its stack file had the counter from the start."""
    cluster = Cluster(empty_memory, 1, contract="v1.14")
    inputs = {f"{kind}Pairs": list(map(asdict, pairs)) for kind, pairs in vars(HISTORY).items()}
    inputs |= {"controlPlanes": [{"node": "cp1", "address": empty_memory["cp1"].address, "leaves": False}]}
    inputs |= {"workers": [], "timeout": 5, "acceptQuorumLoss": False}
    call = SimpleNamespace(report=empty_memory.report, roster=Roster(), health_checks=HealthChecks())
    await RotationResource().update({"etcd": 1}, inputs, call)
    with pytest.raises(OperationError, match="has no EtcdCAConfig"):
        await RotationResource().update({"etcd": 0}, inputs, call)
    assert cluster.applied == []


async def test_nodes_run_the_config_that_the_update_applies_next_so_that_no_vip_moves(empty_memory):
    cluster = Cluster(empty_memory, 1)
    await cluster.rotate(CaHistory((OLD.os, NEW.os), (OLD.k8s, NEW.k8s), (OLD.etcd, NEW.etcd)))
    for machine in empty_memory.machines.values():
        assert machine.config != config_of(machine.role, NEW)
        assert await has_config(machine.ref, config_of(machine.role, NEW), empty_memory.credentials)
        assert not await has_config(machine.ref, config_of(machine.role, OLD), empty_memory.credentials)
