"""The hooks of an update, for a cluster in memory that runs the default Talos version."""

from functools import cache
from types import SimpleNamespace

import pulumi
from talos_stacks.components.rollout.hooks import Rollout

from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from tests.components.rollout.support import lab_topology
from tests.documents import document
from tests.memory_cluster.machine import CLUSTER_NAME
from tests.simulator.machine.patches import SCHEMATIC
from tests.versions import CONTRACT, TALOS

NEEDS_REBOOT = document("EnvironmentConfig", variables={"WHO": "me"})
_secrets = cache(generate_secrets)


@cache
def config_of(role, *patches):
    secrets = _secrets("v1.6")  # It needs no RSA key.
    args = GenerateArgs(CLUSTER_NAME, "https://192.0.2.100:6443", role, secrets, CONTRACT, patches=patches, runs=TALOS)
    return generate_configuration(args)


def deploy(memory, monkeypatch):
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    for machine in memory.populate(workers=1).machines.values():
        machine.version = TALOS
        machine.config = config_of(machine.role)
        machine.resources["LinkStatuses"] = {}
        memory.kubernetes.register(machine)
    return memory


def new_rollout(memory, power=None, **settings):
    nodes = [
        {"name": machine.name, "role": machine.role, "address": machine.address, "installDisk": {"serial": "SYSTEM"}}
        for machine in memory.machines.values()
    ]
    network = {"nodes": "192.0.2.0/24", "vip": "192.0.2.100", "interface": "eth0"}
    topology = lab_topology(network=network, nodes=nodes, rollout=settings)
    credentials = pulumi.Output.from_input(memory.credentials)
    return Rollout(topology, dict.fromkeys(memory.machines, SCHEMATIC), credentials, power=power)


async def begin_apply(memory, name, *patches, **settings):
    """Run the hook that precedes a config apply. Return a function that runs the one after it, or ``on_error``."""
    hooks = new_rollout(memory, **settings).configuration_gates(pulumi.ResourceHook("impact", lambda _: None))
    args = SimpleNamespace(name=name, new_inputs={"machineConfigurationInput": config_of(memory[name].role, *patches)})
    await hooks.before_update[-1](args)
    return lambda hook="after_update": getattr(hooks, hook)[-1](args)
