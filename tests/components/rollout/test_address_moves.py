"""Moves of simulated machines with a real etcd, without Pulumi."""

import re

import pytest
from talos_stacks.components.rollout.address_moves import AddressMoves

from talos_stacks.clients.talos import Client
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machinery import generate_configuration
from talos_stacks.simulator.machine.services.etcd_member import EtcdProcess, peer_url
from talos_stacks.simulator.machine.wiring import can_connect
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.checkout import ROOT
from tests.cli.machines import member
from tests.simulator.machine.etcd_load import keep_writing, outrun_absent_member
from tests.simulator.machine.lab import Mode, cancel_when, etcd, running, until
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow


class Site:
    """A cluster whose stack file the test edits. Its state stays that of the first deployment."""

    def __init__(self, lab):
        self.lab = lab
        self.held = set()
        self.cluster = {
            "name": "demo",
            "versions": dict(DEFAULT),
            "secrets": {"generate": True},
            "network": {"nodes": f"{lab.network}.0/24", "gateway": self.address(1), "interface": "eth0"},
            "platform": {"kind": "bare-metal"},
            "rollout": {"timeout": 90, "tryTimeout": 60},
        }

    def address(self, octet):
        return f"{self.lab.network}.{octet}"

    def render(self, octets):
        nodes = [
            {
                "name": name,
                "role": "controlplane" if name.startswith("cp") else "worker",
                "address": self.address(octet),
                "installDisk": {"path": "/dev/sda", "ambiguous": True},
            }
            | ({"hold": True} if name in self.held else {})
            for name, octet in octets.items()
        ]
        plan = make_plan(self.cluster | {"nodes": nodes}, patches=ROOT / "patches")
        return plan.topology, {
            node.name: generate_configuration(
                generate_args(plan.topology, node, plan.patches[node.name], self.lab.secrets)
            )
            for node in plan.topology.nodes
        }

    async def deploy(self, **octets):
        lab, (topology, configs) = self.lab, self.render(octets)
        for name, octet in octets.items():
            await lab.apply(await lab.in_maintenance(name, octet), configs[name])
        await lab.bootstrap(lab.named("cp1"))
        await until(lambda: len(lab.events("etcd-voting")) == len(topology.controlplanes) - 1, "all voters")
        await until(lambda: len(lab.events("kubelet-joined")) >= len(octets), "all Nodes")
        applied = {
            name: AppliedConfig(f"urn:pulumi:a::b::c::{name}", self.address(octet), configs[name])
            for name, octet in octets.items()
        }
        self.octets, self.state = octets, DeployedState(nodes=applied, is_bootstrapped=True)
        self.since = len(lab.journal.entries)

    async def move(self, **octets):
        topology, configs = self.render(self.octets | octets)
        await AddressMoves(topology, self.state, configs, self.lab.credentials()).run(
            pending_moves(topology, self.state)
        )

    def steps(self, name):
        """Return the applies by their mode, and the outages."""
        entries = (entry for entry in self.lab.journal.entries[self.since :] if entry["machine"] == name)
        kinds = ("configuration", "node-cordoned", "reboot", "node-uncordoned", "wiped")
        return [it["mode"] if it["event"] == "configuration" else it["event"] for it in entries if it["event"] in kinds]

    def tried_with_vip(self):
        """Return the nodes that held the VIP when their trial began."""
        holder = ""
        found = []
        for entry in self.lab.journal.entries:
            if entry["event"] == "vip-taken":
                holder = entry["machine"]
            elif entry["event"] == "configuration" and entry["mode"] == "TRY" and entry["machine"] == holder:
                found.append(holder)
        return found

    async def peer_urls(self):
        async with Client(self.lab.named("cp1").session.address, self.lab.credentials()) as client:
            return {member.id: member.peer_urls[0] for member in await client.etcd_members()}

    def keep_etcd_busy_during_the_reboot(self, monkeypatch):
        """Start a rebooted member only after it has missed more writes than the leader keeps."""
        start = EtcdProcess.start
        first_boot = self.lab.named("cp3").session
        self.lab.named("cp1").session.spawn(keep_writing(member(self.lab, "cp1")))

        async def start_late(process, *arguments):
            if self.lab.named("cp3").session is not first_boot:  # Talos 1.15 also restarts etcd for a new address.
                await outrun_absent_member(member(self.lab, "cp1"))
            await start(process, *arguments)

        monkeypatch.setattr(EtcdProcess, "start", start_late)

    async def strand_at(self, octet, monkeypatch):
        """Reboot cp3 at another address behind etcd's back, as a new DHCP lease does."""
        self.keep_etcd_busy_during_the_reboot(monkeypatch)
        machine = self.lab.named("cp3")
        await self.lab.apply(machine, self.render(self.octets | {"cp3": octet})[1]["cp3"], Mode.STAGED)
        await machine.power_off()
        await machine.power_on()
        await until(lambda: machine.session and machine.session.etcd and machine.session.etcd.alive, "its start")


def block_etcd_port(monkeypatch):
    """Let this host reach no etcd, as behind the firewall."""
    monkeypatch.setattr("talos_stacks.clients.talos.etcd_direct.PORT", 2378)


MOVE = ["node-cordoned", "TRY", "STAGED", "reboot", "node-uncordoned"]


@pytest.fixture
async def site(tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.node.config_trial.SETTLE", 0.3)
    async for lab in running(tmp_path, etcd()):
        yield Site(lab)


async def test_control_planes_keep_their_members_and_pass_the_firewalls(site, monkeypatch):
    site.cluster["network"]["vip"] = site.address(5)
    site.cluster["firewall"] = {"talosApi": ["127.0.0.0/8"], "kubernetesApi": ["127.0.0.0/8"]}
    await site.deploy(cp1=11, cp2=12, cp3=13)
    before = await site.peer_urls()
    block_etcd_port(monkeypatch)
    start, was_expected = EtcdProcess.start, {}

    async def note_peer_urls(process, name, address, arguments):
        listed = await member(site.lab, "cp3").members(local=True)
        was_expected[name] = any(peer_url(address) in entry.peer_urls for entry in listed)
        await start(process, name, address, arguments)

    monkeypatch.setattr(EtcdProcess, "start", note_peer_urls)
    await cancel_when(site.move(cp1=31, cp2=32), lambda: "node-uncordoned" in site.steps("cp1"), "the first move")
    sessions = [site.lab.named(name).session for name in site.octets]
    assert all(can_connect(source, target, 2380) for source in sessions for target in sessions)
    await site.move(cp1=31, cp2=32)
    after = {member: url.replace(".11:", ".31:").replace(".12:", ".32:") for member, url in before.items()}
    assert await site.peer_urls() == after
    assert was_expected == {"cp1": True, "cp2": True}
    assert site.steps("cp1") == site.steps("cp2") == ["NO_REBOOT", *MOVE] and site.steps("cp3") == ["NO_REBOOT"]
    assert site.lab.journal.violations() == []
    assert not site.tried_with_vip()


async def test_workers_follow_the_endpoint_of_the_only_control_plane(site):
    await site.deploy(cp1=11, w1=21, w2=22)
    await site.lab.named("w2").power_off()
    site.held.add("w2")
    await site.move(cp1=31, w1=41)
    assert site.steps("cp1") == MOVE and site.steps("w1") == ["NO_REBOOT", *MOVE]
    assert site.lab.named("w1").session.address == site.address(41)


@pytest.mark.parametrize(
    "step",
    ["STAGED", *(pytest.param(step, marks=pytest.mark.exhaustive) for step in ("node-cordoned", "TRY", "reboot"))],
)
async def test_interrupted_move_resumes_with_one_reboot(site, step):
    site.cluster["rollout"]["tryTimeout"] = 10 if step == "TRY" else 60
    await site.deploy(cp1=11)
    await cancel_when(site.move(cp1=31), lambda: step in site.steps("cp1"), step)
    await site.move(cp1=31)
    assert site.steps("cp1").count("reboot") == 1 and site.steps("cp1")[-1] == "node-uncordoned"
    assert [*(await site.peer_urls()).values()] == [f"https://{site.address(31)}:2380"]


async def test_address_that_does_not_answer_is_reverted(site, monkeypatch):
    monkeypatch.setattr("talos_stacks.simulator.machine.boot_session._SHORTEST_OUTAGE", 2)
    await site.deploy(cp1=11)
    site.cluster["network"]["gateway"] = site.address(99)
    with pytest.raises(OperationError, match=r"was not kept: no new connection .* Talos has reverted"):
        await site.move(cp1=31)
    assert site.steps("cp1") == ["node-cordoned", "TRY", "node-uncordoned"]
    assert site.lab.named("cp1").disk.configuration == site.state.nodes["cp1"].text


async def test_another_machine_at_the_new_address_stops_the_update_before_any_change(site):
    await site.deploy(cp1=11, w1=21)
    other = await site.lab.in_maintenance("other", 41)
    with pytest.raises(OperationError, match="belongs to another machine: it is in maintenance mode"):
        await site.move(cp1=31, w1=41)
    await site.lab.apply(other, site.render({"cp1": 11, "other": 41})[1]["other"])
    await until(lambda: site.lab.events("kubelet-joined", "other") and site.lab.is_reachable(other), "the other node")
    await site.lab.named("w1").power_off()
    with pytest.raises(OperationError, match="belongs to another machine: it is other of this cluster"):
        await site.move(w1=41)
    assert site.steps("cp1") == site.steps("w1") == []


@pytest.mark.exhaustive
async def test_move_without_a_trial_reboots_into_the_address(site):
    site.cluster["rollout"]["tryTimeout"] = 0
    await site.deploy(cp1=11)
    await site.move(cp1=31)
    assert site.steps("cp1") == [step for step in MOVE if step != "TRY"]


@pytest.mark.exhaustive
async def test_node_with_dhcp_is_followed_once_it_has_the_address(site):
    del site.cluster["network"]["interface"], site.cluster["network"]["gateway"]
    await site.deploy(cp1=11)
    with pytest.raises(OperationError, match="in your DHCP server"):
        await site.move(cp1=31)
    assert site.steps("cp1") == []
    machine = site.lab.named("cp1")
    await machine.power_off()
    machine.set_address(site.address(31))
    await machine.power_on()
    await site.move(cp1=31)
    assert [*(await site.peer_urls()).values()] == [f"https://{site.address(31)}:2380"]


@pytest.mark.parametrize("try_timeout", [60, pytest.param(0, marks=pytest.mark.exhaustive)])
async def test_member_that_misses_thousands_of_writes_in_its_move_catches_up(site, monkeypatch, try_timeout):
    site.cluster["network"]["nodes"] = f"{site.lab.network}.0/25"
    site.cluster["rollout"]["tryTimeout"] = try_timeout
    site.cluster["network"]["vip"] = site.address(5)
    await site.deploy(cp1=11, cp2=12, cp3=13)
    before = await site.peer_urls()
    block_etcd_port(monkeypatch)
    site.keep_etcd_busy_during_the_reboot(monkeypatch)
    site.cluster["network"]["nodes"] = f"{site.lab.network}.0/24"
    await site.move(cp3=133)
    assert await site.peer_urls() == {key: url.replace(".13:", ".133:") for key, url in before.items()}
    assert site.steps("cp3") == MOVE and site.lab.journal.violations() == []


@pytest.mark.exhaustive
async def test_next_update_repairs_a_member_that_is_stuck_at_its_old_url(site, monkeypatch):
    site.cluster["network"]["vip"] = site.address(5)
    await site.deploy(cp1=11, cp2=12, cp3=13)
    before = await site.peer_urls()
    await site.strand_at(33, monkeypatch)
    await site.move(cp3=33)
    assert await site.peer_urls() == {key: url.replace(".13:", ".33:") for key, url in before.items()}


@pytest.mark.exhaustive
async def test_advice_repairs_a_stuck_member_without_a_route_to_etcd(site, monkeypatch):
    site.cluster["network"]["vip"] = site.address(5)
    await site.deploy(cp1=11, cp2=12, cp3=13)
    with monkeypatch.context() as busy:
        await site.strand_at(33, busy)
    block_etcd_port(monkeypatch)
    site.cluster["rollout"]["timeout"] = 10
    with pytest.raises(OperationError, match="etcd knows the member only at") as failure:
        await site.move(cp3=33)
    peer, stuck = re.search(r"talosctl -n (\S+) etcd remove-member (\w+)", str(failure.value)).groups()
    async with Client(peer, site.lab.credentials()) as client:
        await client.remove_member(int(stuck, 16))
    async with Client(site.address(33), site.lab.credentials()) as client:
        await client.reset(graceful=False, reboot=True, labels=("EPHEMERAL",))
    site.cluster["rollout"]["timeout"] = 90
    await site.move(cp3=33)
    assert f"https://{site.address(33)}:2380" in (await site.peer_urls()).values()
