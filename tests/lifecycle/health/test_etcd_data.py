"""Which machines a restore looks at, and what proves that one has etcd data or has none."""

from ipaddress import ip_address

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.health import etcd, identity
from talos_stacks.lifecycle.health.etcd import EtcdDataState
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import ONE_TRY
from talos_stacks.lifecycle.health.untested import is_untested, reject_untested
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.memory_cluster.errors import HttpError, RpcError

WAITING = ("Waiting", False, "")


async def observe(memory, control_planes):
    async with memory.client_pool() as client_pool:
        return await etcd.observe_cluster(client_pool, control_planes, ())


@pytest.mark.parametrize(
    ("hostname", "addresses", "kind", "found"),
    [
        ("other", ["10.0.0.9", "192.0.2.9"], specs.CONTROL_PLANE, [("other", "192.0.2.9")]),
        ("other", [], specs.CONTROL_PLANE, []),
        ("other", ["192.0.2.9"], specs.WORKER, []),
        ("cp2", ["192.0.2.9"], specs.CONTROL_PLANE, []),
        ("other", ["192.0.2.2"], specs.CONTROL_PLANE, []),
    ],
)
async def test_discovery_adds_the_control_planes_that_the_stack_lacks(memory, hostname, addresses, kind, found):
    packed = [{"ip": ip_address(address).packed} for address in addresses]
    member = specs.MemberSpec(hostname=hostname, addresses=packed, machine_type=kind)
    memory["cp1"].resources["Members"] = {hostname: member}
    assert len(await observe(memory, memory.control_planes)) == 3
    memory["cp2"].stop_etcd()
    memory["cp3"].power_off()
    others = (await observe(memory, memory.control_planes))[3:]
    assert [(other.machine.name, other.machine.address) for other in others] == found


async def test_member_without_a_name_is_observed_under_its_id(memory):
    memory["cp3"].member.name = ""
    *_, other = await observe(memory, memory.control_planes[:2])
    assert (other.machine.name, other.state) == ("00000000000000a3", EtcdDataState.HAS_LEADER)


@pytest.mark.parametrize(
    ("phase", "member_id", "has_data", "state"),
    [
        ("LEFT", "", False, EtcdDataState.FAILED),
        ("LEFT", "", True, EtcdDataState.HAS_DATA),
        ("MEMBER", "", False, EtcdDataState.HAS_DATA),
        ("LEARNER", "", False, EtcdDataState.HAS_DATA),
        ("JOINING", "a1", False, EtcdDataState.HAS_DATA),
        ("JOINING", "", False, EtcdDataState.EMPTY),
        ("PREPARING", "", False, EtcdDataState.UNKNOWN),
        ("LEAVING", "", False, EtcdDataState.UNKNOWN),
    ],
)
async def test_membership_tells_the_state_of_a_node_without_the_service(memory, phase, member_id, has_data, state):
    machine = memory["cp1"]
    machine.version, machine.services["etcd"], machine.member = "v1.15.0", None, machine.member if has_data else None
    machine.resources["EtcdMembershipStatuses"] = {
        "etcd": specs.EtcdMembershipStatusSpec(phase=phase, member_id=member_id)
    }
    async with memory.client_pool() as client_pool:
        assert (await etcd.observe_node(client_pool, machine.ref)).state is state
    existence = await etcd.existence([machine.ref], memory.credentials, wait_options=ONE_TRY)
    assert existence.exists is (None if state is EtcdDataState.UNKNOWN else state is EtcdDataState.HAS_DATA)


async def test_talos_without_a_release_is_judged_by_its_service(memory):
    memory.handlers["Version"] = lambda *_: {"version": {"tag": "dev"}}
    memory["cp1"].member = None
    async with memory.client_pool() as client_pool:
        assert (await etcd.observe_node(client_pool, memory["cp1"].ref)).state is EtcdDataState.EMPTY


@pytest.mark.parametrize("is_clock_readable", [True, False])
async def test_waiting_etcd_of_a_new_cluster_is_unknown_without_cri_or_the_state_of_the_clock(
    memory, is_clock_readable
):
    machine = memory["cp1"]
    machine.member, machine.services = None, {"etcd": WAITING}
    machine.resources["TimeStatuses"] = {"node": specs.TimeStatusSpec(synced=False)}
    if not is_clock_readable:
        machine.services["cri"] = ("Running", True, "")
        memory.fail("TimeStatuses", RpcError(Code.INTERNAL))
    existence = await etcd.existence([machine.ref], memory.credentials, wait_options=ONE_TRY, is_new_cluster=True)
    assert existence.exists is None


@pytest.mark.parametrize("evidence", ["live", "stale", "Talos", "elsewhere"])
async def test_silent_member_is_alive_only_if_a_kubelet_without_talos_reports_from_its_address(memory, evidence):
    known = memory.control_planes
    memory.add("old", "controlplane", has_talos=evidence == "Talos").is_reachable = False
    if evidence == "stale":
        memory.kubernetes.set_ready("old", "Unknown")
    elif evidence == "elsewhere":
        memory.kubernetes.nodes["old"]["status"]["addresses"] = []
    memory.fail("list nodes", HttpError(503), times=1)
    async with memory.client_pool() as client_pool:
        *_, view = await etcd.views(client_pool, known)
    assert view.responds is (evidence == "live")


async def test_unknown_member_in_maintenance_mode_is_lost_whatever_its_node_says(memory):
    known = memory.control_planes
    machine = memory.add("old", "controlplane", has_talos=False)
    machine.has_talos = True
    machine.enter_maintenance()
    memory.kubernetes.set_ready("old", True)
    async with memory.client_pool() as client_pool:
        *_, view = await etcd.views(client_pool, known)
    assert (view.up, view.responds, view.has_talos) == (False, False, True)


async def test_tested_successor_may_replace_a_node_and_a_version_without_a_release_is_untested(memory):
    await reject_untested(memory.workers, memory.credentials, {"w1": DEFAULT_TALOS})
    assert is_untested("dev")


def start_without_quorum(memory):
    memory["cp3"].services["etcd"] = ("Running", False, "")
    memory.fail("EtcdStatus cp3", RpcError(Code.DEADLINE_EXCEEDED))


FAULTS = {
    "stopped": lambda memory: memory["cp3"].stop_etcd(),
    "started without quorum": start_without_quorum,
    "cut off": lambda memory: setattr(memory["cp3"], "is_partitioned", True),
    "rebooting": lambda memory: setattr(memory["cp3"], "stage", Stage.REBOOTING),
    "erased": lambda memory: memory["cp3"].enter_maintenance(),
    "dead": lambda memory: memory["cp3"].power_off(),
    "booting": lambda memory: memory["cp3"].services.update(etcd=None),
}


@pytest.mark.parametrize(
    ("fault", "problem", "hint", "state", "description"),
    [
        ("stopped", "etcd is Failed", "service etcd", "HAS_DATA", "has etcd data, and etcd is Failed"),
        ("started without quorum", "serves no clients", "logs etcd", "HAS_DATA", "serves no clients"),
        ("cut off", "etcd has no leader", "logs etcd", "HAS_DATA", "has no leader"),
        ("rebooting", "is rebooting", "power-cycle", "HAS_LEADER", "has a leader"),
        ("erased", "maintenance mode", "", "UNKNOWN", "=cp3 to configure it"),
        ("dead", "no connection", "powered on", "UNKNOWN", "no connection"),
        ("booting", "no etcd service yet", "service etcd", "UNKNOWN", "no etcd service yet"),
    ],
)
async def test_member_that_is_not_up_is_explained(memory, fault, problem, hint, state, description):
    FAULTS[fault](memory)
    async with memory.client_pool() as client_pool:
        *_, view = await etcd.views(client_pool, memory.control_planes)
        observation = await etcd.observe_node(client_pool, memory["cp3"].ref)
    assert problem in view.problem and hint in view.hint
    assert observation.state.name == state and description in str(observation)
    assert observation.has_data is state.startswith("HAS_")
    assert (observation.status is not None) is (fault in ("cut off", "rebooting"))


async def test_each_control_plane_is_asked_for_its_own_member_list(memory):
    await observe(memory, memory.control_planes)
    assert await identity.find_wrong_machines(memory.control_planes, [], memory.credentials) == []
    assert [request.query_local for request in memory.requests("EtcdMemberList")] == [True] * 6


async def test_missing_cas_of_kubeadm_are_reported_at_once(empty_memory):
    credentials, old = empty_memory.credentials, empty_memory.add("old", "controlplane", has_talos=False)
    (error,) = (await etcd.existence([old.ref], credentials, wait_options=empty_memory.wait_options())).unknown
    assert "CAs of the kubeadm cluster" in error.seen and error.waited == 0


@pytest.mark.parametrize("has_unknown_member", [False, True])
async def test_erasure_is_not_suggested_for_a_node_that_may_be_the_unknown_member(memory, has_unknown_member):
    memory["cp3"].stop_etcd()
    memory["cp3"].member.address = "192.0.2.99"
    if not has_unknown_member:
        memory.etcd.remove(memory["cp3"].member.id)
    async with memory.client_pool() as client_pool:
        (line,) = EtcdCluster.of(await etcd.views(client_pool, memory.control_planes)).describe_missing_votes()
    assert ("etcd rejoin cp3" in line) is not has_unknown_member
