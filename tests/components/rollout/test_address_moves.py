"""Moves of nodes to other addresses, without Pulumi."""

import re
from itertools import permutations

import pytest
from talos_stacks.components.rollout.address_moves import MachineControl

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.components.rollout.site import CONTROL_PLANES, SMALL, address, dead_route
from tests.e2e.support.small import small_cluster
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import LostConnectionError
from tests.memory_cluster.server import Server
from tests.simulator.machine.devices import volume

pytestmark = pytest.mark.slow

MOVE = ["cordon", "TRY", "STAGED", "Reboot", "uncordon"]
ONLY_NODE = {"cp1": 11}


@pytest.fixture
def without_vip(site):
    del site.cluster["network"]["vip"]


def peer_addresses(memory):
    return {machine.member.id: machine.peer_addresses for machine in memory.machines.values() if machine.member}


def block_etcd_port(memory):
    memory.fail("MemberUpdate", LostConnectionError())


async def test_control_planes_keep_their_members_and_pass_the_firewalls(site):
    site.cluster["firewall"] = {"talosApi": ["198.51.100.0/24"], "kubernetesApi": ["198.51.100.0/24"]}
    memory = site.deploy(CONTROL_PLANES)
    members, problems = list(peer_addresses(memory)), []

    def check():
        pairs = permutations(memory.machines.values(), 2)
        problems.extend(f"{one.name} rejects {other.name}" for one, other in pairs if not one.admits(other, 2380))
        if memory.vip and "in try mode" in memory[memory.vip].config:
            problems.append(f"{memory.vip} is on trial with the VIP")

    for pattern in ("ApplyConfiguration", "uncordon"):
        memory.after(pattern, check, times=ALWAYS)
    block_etcd_port(memory)
    await site.move(cp1=31, cp2=32)
    assert peer_addresses(memory) == {
        member: [address(octet)] for member, octet in zip(members, (31, 32, 13), strict=True)
    }
    for name in ("cp1", "cp2"):
        assert [step for step in site.steps(name) if step != "ServiceRestart"] == ["NO_REBOOT", *MOVE]
    assert site.steps("cp3") == ["NO_REBOOT"] and problems == []


@pytest.mark.usefixtures("without_vip")
async def test_workers_follow_the_endpoint_of_the_only_control_plane(site):
    memory = site.deploy(SMALL)
    memory["w2"].power_off()
    site.node_keys["w2"] = {"hold": True}
    await site.move(cp1=31, w1=41)
    assert site.steps("cp1") == MOVE and site.steps("w1") == ["NO_REBOOT", *MOVE]
    assert memory["w1"].address == address(41) and memory["w1"].reaches_api_server


@pytest.mark.usefixtures("without_vip")
@pytest.mark.parametrize("step", MOVE[:-1])
async def test_interrupted_move_resumes_with_one_reboot(site, step):
    site.cluster["rollout"]["tryTimeout"] = 10
    memory = site.deploy(ONLY_NODE)
    await site.interrupt(site.move(cp1=31), "cp1", step)
    await site.move(cp1=31)
    assert memory["cp1"].boots == 2 and memory.kubernetes.cordoned == []
    assert memory["cp1"].peer_addresses == [address(31)]


@pytest.mark.usefixtures("without_vip")
async def test_address_that_does_not_answer_is_reverted(site):
    site.cluster["rollout"]["tryTimeout"] = 10
    machine = site.deploy(ONLY_NODE)["cp1"]
    site.cluster["network"]["gateway"] = address(99)
    with pytest.raises(OperationError, match=r"was not kept: no new connection .* Talos has reverted"):
        await site.move(cp1=31)
    assert site.steps("cp1") == ["cordon", "TRY", "uncordon"]
    assert (machine.config, machine.staged_config) == (site.state.nodes["cp1"].text, "")


async def test_address_from_which_the_kubelet_is_cut_off_is_reverted(site):
    site.cluster["rollout"]["tryTimeout"] = 10
    memory = site.deploy(SMALL)
    memory["cp1"].activate(site.render(dead_route("40/29"))[1]["cp1"])
    with pytest.raises(OperationError, match=r"was not kept: .* has not renewed its Lease.* Talos has reverted"):
        await site.move(w1=41)
    assert site.steps("w1") == ["cordon", "TRY", "uncordon"] and memory["w1"].address == address(21)


@pytest.mark.parametrize(
    ("hostname", "evidence"),
    [("", "it is in maintenance mode"), ("w9", "it is w9 of this cluster"), ("w1", "w1 still runs at 192.0.2.21")],
)
async def test_another_machine_at_the_new_address_stops_the_update_before_any_change(site, hostname, evidence):
    memory = site.deploy(SMALL)
    config = memory["w1"].config.replace("hostname: w1", f"hostname: {hostname or 'none'}")
    other = memory.add("other", "worker", address(41), Server, config=config, version=memory["w1"].version)
    if not hostname:
        other.enter_maintenance()
    with pytest.raises(OperationError, match=f"belongs to another machine: {evidence}"):
        await site.move(cp1=31, w1=41)
    assert memory.changes == []


@pytest.mark.usefixtures("without_vip")
async def test_move_without_a_trial_reboots_into_the_address(site):
    site.cluster["rollout"]["tryTimeout"] = 0
    site.deploy(ONLY_NODE)
    await site.move(cp1=31)
    assert site.steps("cp1") == [step for step in MOVE if step != "TRY"]


@pytest.mark.parametrize("is_announced", [True, False], ids=["update first", "lease first"])
async def test_node_with_dhcp_is_followed_once_it_has_the_address(site, is_announced):
    site.cluster["network"] = {"nodes": address("0/24")}
    memory = site.deploy(ONLY_NODE)
    machine, known = memory["cp1"], []
    if is_announced:
        with pytest.raises(OperationError, match="in your DHCP server"):
            await site.move(cp1=31)
        assert machine.settings.find("cluster", "etcd", "advertisedSubnets") == [address("11/32"), address("31/32")]
    machine.address = address(31)
    machine.boot()
    memory.before("Reboot cp1", lambda: known.extend(machine.settings.find("cluster", "etcd", "advertisedSubnets")))
    await site.move(cp1=31)
    assert address("31/32") in known, "the quorum check and the drain need its etcd"
    assert site.steps("cp1").count("NO_REBOOT") == 1
    assert machine.peer_addresses == [address(31)] and machine.config == site.render()[1]["cp1"]


@pytest.mark.parametrize("try_timeout", [60, 0])
async def test_etcd_has_the_new_peer_url_before_the_member_reboots(site, try_timeout):
    """The new address is outside the subnet that the running config advertises."""
    site.cluster["network"]["nodes"] = address("0/25")
    site.cluster["rollout"]["tryTimeout"] = try_timeout
    memory = site.deploy(CONTROL_PLANES)
    known = []
    memory.before("Reboot cp3", lambda: known.extend(memory["cp3"].peer_addresses))
    block_etcd_port(memory)
    site.cluster["network"]["nodes"] = address("0/24")
    await site.move(cp3=133)
    assert address(133) in known and memory["cp3"].peer_addresses == [address(133)]
    assert site.steps("cp3") == MOVE and site.log["warn"] == []


def strand(site, name, octet):
    """Boot a control plane at another address behind etcd's back, as a new DHCP lease does."""
    site.octets[name] = octet
    site.memory[name].staged_config = site.render()[1][name]
    site.memory[name].boot()


async def test_next_update_repairs_a_member_that_is_stuck_at_its_old_url(site):
    memory = site.deploy(CONTROL_PLANES)
    member = memory["cp3"].member
    strand(site, "cp3", 33)
    await site.move()
    assert (memory["cp3"].member, memory["cp3"].peer_addresses) == (member, [address(33)])


async def test_member_with_the_name_of_another_node_keeps_its_peer_url(site):
    memory = site.deploy(CONTROL_PLANES)
    strand(site, "cp3", 33)
    memory["cp3"].member.name = "cp2"
    site.timeout = 4
    with pytest.raises(OperationError, match="cp2"):
        await site.move()
    assert memory.requests("MemberUpdate") == []


async def test_advice_repairs_a_stuck_member_without_a_route_to_etcd(site):
    memory = site.deploy(CONTROL_PLANES)
    strand(site, "cp3", 33)
    block_etcd_port(memory)
    site.timeout = 4
    with pytest.raises(OperationError, match=r"(?s)knows the member only at .*keep the new address of cp3") as failure:
        await site.move()
    advice = r"talosctl -n (\S+) etcd remove-member (\w+)`, then `talosctl -n (\S+) reset .*-to-wipe (\w+)`"
    peer, stuck, node, label = re.search(advice, str(failure.value)).groups()
    async with memory.client_pool() as client_pool:
        await (await client_pool.client(NodeRef("peer", peer))).remove_member(int(stuck, 16))
        await (await client_pool.client(NodeRef("cp3", node))).reset(graceful=False, reboot=True, labels=(label,))
    site.timeout = 60
    await site.move()
    assert memory["cp3"].peer_addresses == [address(33)] and memory["cp3"].etcd_leader


def deploy_vms(site):
    site.cluster["platform"], site.hardware = small_cluster("proxmox")["platform"], {"cores": 2, "memory": 4096}
    site.node_keys = {name: {"vmId": 100 + octet} for name, octet in SMALL.items()}
    return site.deploy(SMALL)


def platform(memory, *gaining_disks, starts=True):
    """Return a platform whose update needs the VM off, and gives it a larger data disk."""

    async def is_running(name):
        return memory[name].is_on

    async def update(node, shut_down):
        await shut_down()
        assert not memory[node.name].is_on
        memory[node.name].disks[1].size = 200 << 30
        if starts:
            memory[node.name].boot(at_once=False)

    return MachineControl(is_running, update, gaining_disks)


async def test_vm_gets_its_address_and_a_volume_in_one_outage(site):
    memory = deploy_vms(site)
    site.worker_patches = [volume("local", 'disk.serial == "DATA"', "100GiB")]
    await site.move(platform(memory, "w1"), w1=41)
    assert site.steps("w1") == ["cordon", "TRY", "STAGED", "Shutdown", "uncordon"]
    assert (memory["w1"].boots, memory["w1"].address) == (2, address(41))


async def test_move_of_a_vm_that_was_left_off_resumes_with_one_boot(site):
    memory = deploy_vms(site)
    with pytest.raises(OperationError, match="w1: cannot move, because its machine is off"):
        await site.move(platform(memory, starts=False), w1=41)
    await site.move(platform(memory))
    assert (memory["w1"].boots, memory["w1"].address, memory.kubernetes.cordoned) == (2, address(41), [])


async def test_vm_that_is_off_does_not_start_at_an_address_that_answers(site):
    memory = deploy_vms(site)
    memory["w1"].power_off()
    memory.add("other", "worker", address(41)).enter_maintenance()
    with pytest.raises(OperationError, match="it answers while w1 is powered off"):
        await site.move(platform(memory), w1=41)
    assert not memory["w1"].is_on
