"""Run the hooks of an update against the cluster in memory, around a fake platform."""

from dataclasses import replace
from functools import cache, partial
from types import SimpleNamespace

import pulumi
from talos_stacks.components.nodes.base import ProvisionedNode
from talos_stacks.components.resources.node import talos_installation
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.machine_change import PowerBehavior

from talos_stacks.clients.talos import ApplyMode
from talos_stacks.clients.talos.gen.resources_pb2 import DiscoveredVolumeSpec, VolumeStatusSpec
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.machineconfig.schematic import installed_schematic
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.lifecycle.node.outages import steps
from tests.memory_cluster.machine import CLUSTER_NAME, VERSION
from tests.versions import CONTRACT_1_13

NEEDS_REBOOT = "machine: {env: {SITE: north}}"
HEALTH_CHECKS = {"healthChecks": [{"preset": "rook-ceph"}]}
_GIB = 1 << 30


@cache
def machine_secrets():
    return generate_secrets("v1.6")  # It needs no RSA key.


@cache
def config_of(role, *patches):
    args = GenerateArgs(
        CLUSTER_NAME, "https://192.0.2.1:6443", role, machine_secrets(), "v1.13", patches=patches, runs=VERSION
    )
    return generate_configuration(args)


class MemoryStack:
    """A deployed stack of VMs. ``log`` has the messages to Pulumi by level."""

    def __init__(self, memory):
        self.memory = memory
        self.log = {"info": [], "warn": []}
        self.growing = {}
        self.node_settings = {}

    @property
    def steps(self):
        return [step for step in steps(self.memory) if not step.startswith(("evict", "EtcdForfeitLeadership"))]

    def has_warned(self, fact):
        return any(fact in message for message in self.log["warn"])

    def deploy(self, control_planes=1, workers=1, version=VERSION):
        machines = self.memory.populate(control_planes, workers).machines
        topology = self._topology(version, {})
        schematic = installed_schematic(topology.image_of(topology.nodes[0]))
        for machine in machines.values():
            machine.config = config_of(machine.role)
            machine.version, machine.schematic = version, schematic
            machine.resources["LinkStatuses"] = {}
        self.state = DeployedState(
            nodes={name: AppliedConfig(name, machine.address, machine.config) for name, machine in machines.items()},
            releases=dict.fromkeys(machines, InstalledTalos(version, schematic)),
            memberships=frozenset(machines),
            is_bootstrapped=True,
        )
        return self.memory

    def forget(self, name):
        """Remove a node from the state, so that it is new."""
        del self.state.nodes[name], self.state.releases[name]
        self.state = replace(self.state, memberships=self.state.memberships - {name})

    def resize_disk(self, name, *, grows=True):
        """Give a machine a larger system disk, which EPHEMERAL fills at the next boot."""
        machine = self.memory[name]
        volume = VolumeStatusSpec(phase="READY", location="/dev/sda1", parent_location="/dev/sda", size=10 * _GIB)
        machine.resources["VolumeStatuses"] = {"EPHEMERAL": volume}
        machine.resources["DiscoveredVolumes"] = {"sda": DiscoveredVolumeSpec(dev_path="/dev/sda", size=20 * _GIB)}
        self.growing[name] = {"EPHEMERAL": 20 * _GIB}
        if grows:
            self.memory.after(f"Reboot {name}", lambda: setattr(volume, "size", 20 * _GIB))

    def start_update(self, *patches, version=VERSION, rollout=None, image=None, timeout=2, **power):
        """By default, the platform's update needs the machine off, and starts it afterward."""
        self.topology = self._topology(version, rollout or {}, image, timeout)
        defaults = {"powers_off": lambda _: True, "starts_stopped_machines": True, "is_running": self._is_running}
        self.rollout = Rollout(
            self.topology,
            {node.name: installed_schematic(self.topology.image_of(node)) for node in self.topology.nodes},
            pulumi.Output.from_input(self.memory.credentials),
            state=self.state,
            power=PowerBehavior(**(defaults | power)),
            growing=self.growing,
        )
        for name, machine in self.memory.machines.items():
            self.rollout.registry.configs[name] = pulumi.Output.from_input(config_of(machine.role, *patches))
            self.rollout.registry.machines[name] = ProvisionedNode(name, machine.address, resources=())

    async def before_change(self, name):
        await self.rollout.machine_gates.before_update[0](SimpleNamespace(name=name))

    async def after_change(self, name):
        await self.rollout.machine_gates.after_update[0](SimpleNamespace(name=name))

    async def fail_change(self, name, operation="update"):
        """Return whether Pulumi is to retry."""
        return await self.rollout.machine_gates.on_error[0](SimpleNamespace(name=name, failed_operation=operation))

    async def change_machine(self, name):
        await self.before_change(name)
        self.memory.changes.append(f"update {name}")
        if not self.memory[name].is_on:
            self.memory[name].boot()
        await self.after_change(name)

    async def grow_volumes(self, name):
        await self.rollout.grow_volumes(self.topology.node(name))

    async def pass_upgrade_gates(self, name):
        """Run the hooks of a Release whose provider does nothing."""
        for hook in (*self.rollout.release_gates.before_update, *self.rollout.release_gates.after_update):
            await hook(SimpleNamespace(name=name))

    async def upgrade(self, name):
        """Run the hooks of a Release around the provider's upgrade."""
        node = self.topology.node(name)
        schematic = installed_schematic(self.topology.image_of(node))
        release = talos_installation(self.topology, node, schematic, self.topology.controlplanes)
        provider = partial(upgrade_node, release, self.memory.credentials, self.memory.report, adopt=False)
        await self._step(self.rollout.release_gates, SimpleNamespace(name=name), provider)

    async def apply_config(self, name):
        """Run the hooks of a ConfigurationApply around the provider's apply."""
        config = await self.rollout.registry.configs[name].future()

        async def provider():
            async with self.memory.client_pool() as client_pool:
                await (await client_pool.client(self.memory[name].ref)).apply(config, mode=ApplyMode.NO_REBOOT)
            self.state.nodes[name] = replace(self.state.nodes[name], text=config)

        args = SimpleNamespace(name=name, new_inputs={"machineConfigurationInput": config})
        await self._step(self.rollout.configuration_gates(None), args, provider)

    async def _step(self, hooks, args, provider):
        await hooks.before_update[-1](args)
        try:
            await provider()
        except Exception:
            await hooks.on_error[-1](args)
            raise
        await hooks.after_update[-1](args)

    async def _is_running(self, name):
        return self.memory[name].is_on

    def _topology(self, version, rollout, image=None, timeout=2):
        small = small_cluster("proxmox")
        nodes = []
        for number, machine in enumerate(self.memory.machines.values(), 100):
            node = {"name": machine.name, "role": machine.role, "address": machine.address, "vmId": number}
            nodes.append(small["nodes"][0] | node | self.node_settings.get(machine.name, {}))
        network = {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254", "vip": "192.0.2.100", "interface": "eth0"}
        versions = CONTRACT_1_13 | {"talos": version}
        settings = {"name": CLUSTER_NAME, "versions": versions, "network": network, "nodes": nodes, "rollout": rollout}
        topology = load(small | settings | {"images": {"default": image or {}}})
        timeouts = {"timeout": timeout, "health_check_timeout": 2}  # shorter than a stack file allows
        return topology.model_copy(update={"rollout": topology.rollout.model_copy(update=timeouts)})
