"""A bare-metal stack in memory, with real configs and all gates."""

import asyncio
import json
from dataclasses import replace
from functools import cache

import pytest
from talos_stacks.components.rollout.address_moves import AddressMoves

from talos_stacks.clients.talos import ApplyMode
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.schematic import installed_schematic
from talos_stacks.machinery import generate_configuration
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from tests.checkout import ROOT
from tests.components.rollout.memory_stack import machine_secrets
from tests.documents import document
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.machine import CLUSTER_NAME
from tests.memory_cluster.server import GATEWAY, NETWORK, Server
from tests.versions import DEFAULT, TALOS

SMALL = {"cp1": 11, "w1": 21, "w2": 22}
CONTROL_PLANES = {"cp1": 11, "cp2": 12, "cp3": 13}
SYSCTL = document("SysctlConfig", params={"net.core.somaxconn": "65535"})
NEEDS_REBOOT = document("EnvironmentConfig", variables={"SITE": "north"})
_STEPS = ("ApplyConfiguration", "cordon", "uncordon", "Install", "Reboot", "Shutdown", "Reset", "ServiceRestart")


def address(octet):
    return f"{NETWORK}.{octet}"


def route(destination, gateway=GATEWAY):
    return document("LinkConfig", name="eth0", routes=[{"destination": destination, "gateway": gateway}])


def dead_route(destination):
    """Return a patch that routes a part of the network, such as ``8/29``, through a gateway that does not exist."""
    return route(address(destination), address(99))


@cache
def _plan(stack_file):
    return make_plan(json.loads(stack_file), patches=ROOT / "patches")


@cache
def _config(stack_file, name, patches):
    plan = _plan(stack_file)
    args = generate_args(plan.topology, plan.topology.node(name), plan.patches[name], machine_secrets())
    return generate_configuration(replace(args, patches=[*args.patches, *patches]))


class StackFile:
    """What a test edits.

    Attributes:
        cluster: The stack file without its nodes.
        octets: The last part of each node's address.
        hardware: The keys of each node that depend on the platform.
        node_keys: Further keys of some nodes, by name.
        worker_patches: The patches of each worker.
        timeout: Replaces the timeouts of the rollout, because a stack file allows none that is so short.
    """

    def __init__(self, network=NETWORK):
        self._network = network
        self.cluster = {
            "name": CLUSTER_NAME,
            "versions": dict(DEFAULT),
            "secrets": {"generate": True},
            "network": {
                "nodes": f"{network}.0/24",
                "gateway": f"{network}.1",
                "interface": "eth0",
                "vip": f"{network}.5",
            },
            "platform": {"kind": "bare-metal"},
            "rollout": {},
        }
        self.octets = {}
        self.hardware = {"installDisk": {"serial": "SYSTEM"}}
        self.node_keys = {}
        self.worker_patches = []
        self.timeout = 60

    def render(self, *patches, version=TALOS):
        """Return the topology and the configs, with more patches for all nodes."""
        nodes = [
            {"name": name, "role": "controlplane" if name.startswith("cp") else "worker"}
            | {"address": f"{self._network}.{octet}"}
            | self.hardware
            | self.node_keys.get(name, {})
            for name, octet in self.octets.items()
        ]
        text = json.dumps(self.cluster | {"nodes": nodes, "versions": self.cluster["versions"] | {"talos": version}})
        topology = _plan(text).topology
        configs = {
            node.name: _config(text, node.name, (*patches, *(() if node.is_controlplane else self.worker_patches)))
            for node in topology.nodes
        }
        rollout = topology.rollout.model_copy(update={"timeout": self.timeout, "health_check_timeout": self.timeout})
        return topology.model_copy(update={"rollout": rollout}), configs


class Site(StackFile):
    """The state stays that of the deployment. ``log`` has the messages to Pulumi by level."""

    def __init__(self, memory, log):
        super().__init__()
        self.memory, self.log = memory, log
        self.deadline = None

    def deploy(self, octets):
        self.octets = dict(octets)
        topology, configs = self.render()
        installed = InstalledTalos(TALOS, installed_schematic(topology.image_of(topology.nodes[0])))
        for node in topology.nodes:
            fields = {"version": TALOS, "schematic": installed.schematic, "config": configs[node.name]}
            self.memory.add(node.name, node.role, node.address, Server, **fields).activate(configs[node.name])
        self.memory.vip = "cp1" if "vip" in self.cluster["network"] else None
        self.state = DeployedState(
            nodes={name: AppliedConfig(name, address(octet), configs[name]) for name, octet in octets.items()},
            releases=dict.fromkeys(octets, installed),
            memberships=frozenset(octets),
            is_bootstrapped=True,
        )
        return self.memory

    async def apply(self, name, config):
        """Apply a config as the Talos provider does."""
        async with self.memory.client_pool() as client_pool:
            await (await client_pool.client(self.memory[name].ref)).apply(config, mode=ApplyMode.AUTO)

    async def move(self, machines=None, **octets):
        self.octets |= octets
        topology, configs = self.render()
        moves = AddressMoves(topology, self.state, configs, self.memory.credentials, machines)
        await moves.run(pending_moves(topology, self.state))

    def steps(self, name):
        """Return what was done to a node, with the mode of each apply."""
        calls = (call for call in self.memory.calls if call.is_change and call.target == name and call.name in _STEPS)
        return [ApplyMode(call.request.mode).name if call.name == _STEPS[0] else call.name for call in calls]

    async def interrupt(self, work, name, step):
        """Cancel the work as soon as a node has taken this step."""
        task = asyncio.create_task(work)

        def cancel_once():
            if step in self.steps(name) and not task.cancelling():
                task.cancel()

        self.memory.after(f"* {name}", cancel_once, times=ALWAYS)
        with pytest.raises(asyncio.CancelledError):
            await task
        self.memory.clear_hooks()
