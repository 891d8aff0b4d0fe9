"""Every path that writes a config or takes a node down, run on simulated machines as Pulumi or the command would."""

from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
from talos_stacks.components.nodes.base import ProvisionedNode
from talos_stacks.components.resources.node import talos_installation
from talos_stacks.components.rollout.address_moves import AddressMoves
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.machine_change import PowerBehavior

from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.reboot import RollingReboot
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.schematic import installed_schematic
from talos_stacks.machinery import generate_configuration
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from talos_stacks.state.machine_changes import reboot_causes
from talos_stacks.topology.platforms import PLATFORMS
from tests.checkout import ROOT
from tests.documents import document
from tests.simulator.machine.lab import Mode, has_booted, until
from tests.simulator.machine.support import SYSCTL
from tests.versions import DEFAULT, NEXT_TALOS_PATCH, TALOS

OCTETS = {"cp1": 11, "cp2": 12, "cp3": 13, "w1": 21, "w2": 22}
VERSIONS = (TALOS, NEXT_TALOS_PATCH)
DATA_DISK = "/dev/sdb"
DISKS = [{"serial": "SYS"}, {"name": DATA_DISK, "serial": "DATA", "size": 4 << 30}]
NEEDS_REBOOT = document("EnvironmentConfig", variables={"SITE": "north"})
CHANGES = ("configuration", "node-cordoned", "reboot", "power-off", "upgrade", "installed")
"""The journal events of a node that a path has touched."""


class Cluster:
    """Three control planes with a VIP, and two workers. The state is what the machines had at the last `reset`."""

    def __init__(self, lab):
        self.lab = lab
        self.octets = dict(OCTETS)
        self.patches = []
        """What the next update adds to the config of each worker."""
        self.rollout = {}
        self.timeout = 90
        self.deadline = None
        self.path = ""
        """The name of the path under test."""
        self.state = DeployedState()
        self._since = 0

    async def deploy(self):
        _, configs = self.render()
        for name, octet in self.octets.items():
            await self.lab.apply(await self.lab.in_maintenance(name, octet, disks=DISKS), configs[name])
        await self.lab.bootstrap(self.lab.named("cp1"))
        await until(lambda: len(self.lab.events("kubelet-joined")) >= len(OCTETS), "all Nodes")

    async def reset(self, *patches):
        """Undo what the last test has done. The workers then have these patches, also in the state."""
        self.patches = list(patches)
        self.rollout = {}
        self.timeout = 90
        self.deadline = None
        machines = [self.lab.named(name) for name in OCTETS]
        for machine in machines:
            self.lab.faults.clear(machine.name)
            if machine.session is None:
                await machine.power_on()
            await until(partial(has_booted, machine), f"the boot of {machine.name}")
            self.octets[machine.name] = _last_octet(machine.session.address)
        topology, configs = self.render()
        probe = HealthProbe(topology, (), AsyncMock(return_value=self.lab.credentials()), WaitOptions(timeout=90))
        for machine in machines:
            if machine.session.text != configs[machine.name]:
                await self.apply(machine.name, configs[machine.name])
            if not patches:  # The hardware check accepts a volume of any size if its partition exists.
                machine.partitions.wipe_disks([DATA_DISK])
        await probe.wait_for_cluster()
        for node in topology.nodes:
            if self.lab.named(node.name).version != VERSIONS[0]:
                schematic = installed_schematic(topology.image_of(node))
                release = talos_installation(topology, node, schematic, topology.controlplanes)
                await upgrade_node(release, self.lab.credentials(), print, adopt=False)
        assert not await (await probe.gates()).leases.find_cut_off(
            topology.nodes
        )  # and remove the records of other tests
        await until(self.vip_holder, "a holder of the VIP")
        self.state = DeployedState(
            nodes={
                node.name: AppliedConfig(node.name, str(node.address), configs[node.name]) for node in topology.nodes
            },
            releases={node.name: self._installed(topology, node) for node in topology.nodes},
            memberships=frozenset(OCTETS),
            is_bootstrapped=True,
        )
        self.start_watching()

    def render(self, *patches, version=VERSIONS[0]):
        """Return the topology and the configs, with more patches for all nodes."""
        network = self.lab.network
        nodes = []
        for name, octet in self.octets.items():
            address = f"{network}.{octet}"
            role = "controlplane" if name.startswith("cp") else "worker"
            nodes.append({"name": name, "role": role, "address": address, "installDisk": {"serial": "SYS"}})
        cluster = {
            "name": "demo",
            "versions": {**DEFAULT, "talos": version},
            "secrets": {"generate": True},
            "network": {
                "nodes": f"{network}.0/24",
                "gateway": f"{network}.1",
                "interface": "eth0",
                "vip": self.lab.vip,
            },
            "platform": {"kind": "bare-metal"},
            "rollout": self.rollout,
            "nodes": nodes,
        }
        plan = make_plan(cluster, patches=ROOT / "patches")
        configs = {}
        for node in plan.topology.nodes:
            args = generate_args(plan.topology, node, plan.patches[node.name], self.lab.secrets)
            of_role = () if node.is_controlplane else self.patches
            configs[node.name] = generate_configuration(replace(args, patches=[*args.patches, *patches, *of_role]))
        timeouts = {"timeout": self.timeout, "health_check_timeout": self.timeout}  # shorter than a stack file allows
        return plan.topology.model_copy(update={"rollout": plan.topology.rollout.model_copy(update=timeouts)}), configs

    async def apply(self, name, config):
        """Apply a config as the Talos provider does, and wait for any reboot that it causes."""
        machine = self.lab.named(name)
        session = machine.session
        response = await self.lab.apply(machine, config)
        if response.mode == Mode.REBOOT:
            await until(lambda: machine.session is not session and has_booted(machine), f"the reboot of {name}")

    def other_version(self, name):
        return next(version for version in VERSIONS if version != self.lab.named(name).version)

    def vip_holder(self):
        return next((name for name in OCTETS if self.lab.named(name).describe()["vips"]), "")

    def start_watching(self):
        self._since = len(self.lab.journal.entries)

    def events(self, *kinds):
        """Return the machine and the kind of each event since `start_watching`."""
        entries = self.lab.journal.entries[self._since :]
        return [(entry["machine"], entry["event"]) for entry in entries if entry["event"] in kinds]

    def changes_of(self, name):
        return [event for machine, event in self.events(*CHANGES) if machine == name]

    def _installed(self, topology, node):
        return InstalledTalos(self.lab.named(node.name).version, installed_schematic(topology.image_of(node)))


def _last_octet(address):
    return int(address.rpartition(".")[2])


class Update:
    """Calls the hooks of one update around a fake provider."""

    def __init__(self, cluster, name, *patches, version=None, power=None, growing=None):
        self._cluster = cluster
        self._name = name
        machine = cluster.lab.named(name)
        self._topology, self._configs = cluster.render(*patches, version=version or machine.version)
        nodes = self._topology.nodes
        self._schematics = {node.name: installed_schematic(self._topology.image_of(node)) for node in nodes}
        credentials = pulumi.Output.from_input(cluster.lab.credentials())
        self.rollout = Rollout(
            self._topology,
            self._schematics,
            credentials,
            state=cluster.state,
            power=power,
            growing=growing,
            deadline=cluster.deadline,
        )
        self.rollout.registry.configs |= {name: pulumi.Output.from_input(it) for name, it in self._configs.items()}

    async def step(self, hooks, provider):
        args = SimpleNamespace(name=self._name, new_inputs={"machineConfigurationInput": self._configs[self._name]})
        await hooks.before_update[-1](args)
        try:
            await provider()
        except Exception:
            await hooks.on_error[-1](args)
            raise
        await hooks.after_update[-1](args)

    async def apply_config(self):
        provider = partial(self._cluster.apply, self._name, self._configs[self._name])
        await self.step(self.rollout.configuration_gates(None), provider)

    async def upgrade(self):
        node = self._topology.node(self._name)
        release = talos_installation(self._topology, node, self._schematics[node.name], self._topology.controlplanes)
        provider = partial(upgrade_node, release, self._cluster.lab.credentials(), print, adopt=False)
        await self.step(self.rollout.release_gates, provider)


async def change_config(cluster, name):
    await Update(cluster, name, SYSCTL).apply_config()


async def change_config_with_reboot(cluster, name):
    await Update(cluster, name, NEEDS_REBOOT).apply_config()


async def upgrade(cluster, name):
    await Update(cluster, name, version=cluster.other_version(name)).upgrade()


async def share_drain(cluster, name):
    update = Update(cluster, name, NEEDS_REBOOT, version=cluster.other_version(name))
    await update.upgrade()
    await update.apply_config()


async def is_running(cluster, name):
    return cluster.lab.named(name).describe()["stage"] != "off"


async def change_machine(cluster, name):
    update = Update(cluster, name, power=PowerBehavior(lambda _: True, True, partial(is_running, cluster)))
    await update.step(update.rollout.machine_gates, cluster.lab.named(name).power_on)


async def migrate_offline(cluster, name):
    """Only the VM's inputs tell the gates that this migration needs it off."""
    old, new = {"nodeName": "pve1"}, {"nodeName": "pve2", "migrate": True, "reboot": True}

    async def migrate():
        assert not await is_running(cluster, name), "the provider would migrate a running VM live"
        await cluster.lab.named(name).power_on()

    causes = reboot_causes(old, new, PLATFORMS["proxmox"].reboots)
    update = Update(cluster, name, power=PowerBehavior(lambda _: bool(causes), True, partial(is_running, cluster)))
    await update.step(update.rollout.machine_gates, migrate)


async def grow_without_update(cluster, name):
    """The platform has resized the system disk, and no resource of the machine has a step left."""
    machine = cluster.lab.named(name)
    system, *others = machine.hardware.disks
    size = system.size + (1 << 30)
    machine.set_disks([replace(system, size=size), *others])
    topology, _ = cluster.render()
    rollout = Update(cluster, name, growing={name: {"EPHEMERAL": size}}).rollout
    rollout.registry.machines[name] = ProvisionedNode(name, machine.session.address, resources=())
    await rollout.grow_volumes(topology.node(name))


async def move(cluster, name):
    cluster.octets[name] = _last_octet(cluster.state.addresses[name]) ^ 64
    topology, configs = cluster.render(version=cluster.lab.named(name).version)
    await AddressMoves(topology, cluster.state, configs, cluster.lab.credentials()).run(
        pending_moves(topology, cluster.state)
    )


async def reboot(cluster, name):
    topology, _ = cluster.render()
    wait_options = WaitOptions(timeout=cluster.timeout)
    await RollingReboot(topology, cluster.state.nodes, cluster.lab.credentials(), wait_options).run([name], AsyncMock())


PATHS = {
    "config": change_config,
    "config that reboots": change_config_with_reboot,
    "upgrade": upgrade,
    "shared drain": share_drain,
    "VM change": change_machine,
    "offline migration": migrate_offline,
    "growth": grow_without_update,
    "move": move,
    "reboot": reboot,
}
WRITE_A_CONFIG = ("config", "config that reboots", "shared drain", "move")
TAKE_A_NODE_DOWN = tuple(path for path in PATHS if path != "config")
