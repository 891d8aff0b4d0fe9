"""Updates whose hooks run in the Pulumi program, around a step of a provider."""

import asyncio
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from types import SimpleNamespace

import pulumi
from talos_stacks.components.relay.bootstrap import bootstrap_once
from talos_stacks.components.relay.server import retry
from talos_stacks.components.relay.trust import NodeTrust, apply_config
from talos_stacks.components.rollout.address_moves import AddressMoves
from talos_stacks.components.rollout.located_nodes import remove_dead_member

from talos_stacks.clients.talos import ApplyMode
from talos_stacks.clients.talos.gen.resources_pb2 import AddressStatusSpec, LinkStatusSpec
from talos_stacks.clients.talos.machine_config import KUBELET, with_image
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.node.annotations import CORDON, UNVERIFIED
from talos_stacks.lifecycle.node.config_trial import MARK
from talos_stacks.lifecycle.updates.update_record import UpdateRecord
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.state.update_records import BegunUpdate
from tests.components.rollout.memory_program import run_program
from tests.components.rollout.memory_stack import NEEDS_REBOOT, MemoryStack, config_of
from tests.lifecycle.node.outages import NEW_VERSION, mark_upgrade
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.machine import Machine
from tests.search.memory.cluster import add_application, has_left, has_rebooted, in_service, size_for
from tests.search.memory.world import Effect, Trial

SYSCTL = "machine: {sysctls: {vm.swappiness: '11'}}"
NETWORK = "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}"
_KERNEL_ARGUMENT = "machine: {install: {grubUseUKICmdline: false, extraKernelArgs: [quiet]}}"
_NEW_ADDRESS = "192.0.2.50"


class Updates(MemoryStack):
    """Takes the steps of an update in Pulumi's order. As in Pulumi, a step is done once its provider has returned."""

    def __init__(self, world, control_planes=1, workers=2):
        super().__init__(world.memory)
        self._world = world
        self._done = set()
        self._current = None
        add_application(self.deploy(control_planes, workers))
        for machine in self.memory.machines.values():
            _label_node(machine)

    def trial(self, steps, effects, *patches, **settings):
        """``steps`` has pairs of a node and the name of a method."""

        async def update():
            self.start_update(*patches, **settings)
            changed = {name for name, step in steps if step == "apply_config"}
            for name in self.state.nodes.keys() - changed:
                self.rollout.registry.configs[name] = pulumi.Output.from_input(self.state.nodes[name].text)
            previous = self.state
            configs = {name: await self.rollout.registry.config_of(name) for name in self.memory.machines}
            self.state = replace(previous, begun=UpdateRecord(previous, self.topology, configs).begin())
            await run_program(self.rollout, self.topology, previous, self.memory.credentials, take_steps)
            self.state = replace(self.state, begun=BegunUpdate())

        async def take_steps():
            for self._current in steps:
                if self._current not in self._done:
                    name, step = self._current
                    await getattr(self, step)(name)

        names = dict.fromkeys(name for name, _ in steps)
        return Trial(self._world.hooks(update), [*effects, *in_service(self.memory, *names)])

    def has_config(self, name, *patches):
        """A config on trial, or one that is only staged, does not count."""
        machine = self.memory[name]
        desired = config_of(machine.role, *patches)
        return Effect(f"{name} has its config", lambda: (machine.config, machine.staged_config) == (desired, ""))

    def is_upgraded(self, name):
        return Effect(f"{name} runs {NEW_VERSION}", lambda: self.memory[name].version == NEW_VERSION)

    async def apply_config(self, name):
        """Send the config as the relay does for the Talos provider."""
        node, config = self.topology.node(name), await self.rollout.registry.configs[name].future()
        trust = NodeTrust(self.topology, self.state)

        async def provider():
            attempt = partial(apply_config, node, config, ApplyMode.AUTO, self.memory.credentials, trust)
            await retry(node, attempt, "the node to accept its config", self.topology.rollout.timeout)
            if name in self.state.nodes:
                self.state.nodes[name] = replace(self.state.nodes[name], text=config)

        hooks = self.rollout.configuration_gates(None)
        if name not in self.state.nodes:
            hooks = SimpleNamespace(
                before_update=hooks.before_create, after_update=hooks.after_create, on_error=hooks.on_error
            )
        await self._step(hooks, SimpleNamespace(name=name, new_inputs={"machineConfigurationInput": config}), provider)

    async def change_machine(self, name):
        """The platform stops a machine that still runs, and starts it again."""
        machine = self.memory[name]

        async def provider():
            if machine.is_on:
                machine.go_down(reboot=False)
                await asyncio.sleep(1)
            machine.is_reachable = True
            machine.boot(at_once=False)

        await self._step(self.rollout.machine_gates, SimpleNamespace(name=name), provider)

    async def _step(self, hooks, args, provider):
        async def record():
            await provider()
            name, step = self._current
            self._done.add(self._current)
            if step == "upgrade":
                self.state.releases[name] = self.state.releases[name]._replace(version=NEW_VERSION)

        await super()._step(hooks, args, record)


def _label_node(machine):
    labels = parse_shared(machine.config).find("machine", "nodeLabels")
    machine.cluster.workloads.label(machine.name, **labels or {})


def apply(world, names, patch):
    stack = Updates(world, *size_for(names[0]))
    world.memory.vip = "cp1"
    effects = [stack.has_config(name, patch) for name in names]
    if patch == NEEDS_REBOOT:
        effects += [has_rebooted(world.memory, name) for name in names]
    return stack.trial([(name, "apply_config") for name in names], effects, patch)


def kubelet_was_upgraded_by_hand(world):
    machine = world.memory["w1"]
    machine.config = with_image(machine.config, KUBELET, "ghcr.io/siderolabs/kubelet:v1.99.0")


def config_breaks_pods(world):
    memory = world.memory
    memory.after("ApplyConfiguration w1", lambda: memory.workloads.broken.update(w1="no network"), times=ALWAYS)


def last_update_has_cut_a_node_off(world):
    """The Lease of w2 is no longer renewed, but its Node is still ready."""
    kubernetes = world.memory.kubernetes
    kubernetes.annotations("w2")[UNVERIFIED] = "true"
    renew_lease = kubernetes.renew_lease
    kubernetes.renew_lease = lambda name: name == "w2" or renew_lease(name)


def upgrade(world, name, running=None):
    stack = Updates(world, *size_for(name))
    world.memory[name].version = running or world.memory[name].version
    return stack.trial([(name, "upgrade")], [stack.is_upgraded(name)], version=NEW_VERSION)


def upgrade_with_config(world):
    stack = Updates(world)
    steps = [("w1", "upgrade"), ("w1", "apply_config")]
    effects = [stack.is_upgraded("w1"), stack.has_config("w1", NEEDS_REBOOT, _KERNEL_ARGUMENT)]
    return stack.trial(steps, effects, NEEDS_REBOOT, _KERNEL_ARGUMENT, version=NEW_VERSION)


def correct_early_config(world):
    """An interrupted upgrade has booted a config that keeps the node unready, and the user has reverted that config."""
    stack, memory = Updates(world), world.memory
    machine = memory["w1"]
    machine.config, machine.unmet = MARK + config_of("worker", NEEDS_REBOOT), ("services",)
    memory.kubernetes.cordon("w1", CORDON)
    mark_upgrade(memory, "w1", boot="earlier")

    def boot_stored_config():
        machine.unmet = ("services",) if "north" in (machine.staged_config or machine.config) else ()

    memory.after("Reboot w1", boot_stored_config, times=ALWAYS)
    steps = [("w1", "upgrade"), ("w1", "apply_config")]
    return stack.trial(steps, [stack.is_upgraded("w1"), stack.has_config("w1")], version=NEW_VERSION)


def change_machine(world, name, answers=True):
    """A machine whose Talos API does not answer still runs its pods, and the change repairs it."""
    stack = Updates(world, *size_for(name))
    world.memory[name].is_reachable = answers
    return stack.trial([(name, "change_machine")], [has_rebooted(world.memory, name)])


def grow_volume(world):
    stack = Updates(world)
    stack.resize_disk("w1")
    return stack.trial([("w1", "grow_volumes")], [has_rebooted(world.memory, "w1")], powers_off=lambda _: False)


def join(world, name):
    stack, memory = Updates(world, *size_for(name)), world.memory
    stack.forget(name)
    if memory[name].member:
        memory.etcd.remove(memory[name].member.id)
    memory[name].enter_maintenance()
    del memory.kubernetes.nodes[name]
    register = memory.kubernetes.register

    def register_with_labels(machine):
        register(machine)
        _label_node(machine)

    memory.kubernetes.register = register_with_labels
    trial = stack.trial([(name, "apply_config")], [stack.has_config(name)])
    return replace(trial, effects=[replace(effect, admission="without its health gates") for effect in trial.effects])


def move(world, name):
    """The machine has the address of its active config."""
    stack, memory = Updates(world, *size_for(name)), world.memory
    machine, old = memory[name], memory[name].address
    link = f"machine: {{network: {{interfaces: [{{interface: eth0, addresses: ['{_NEW_ADDRESS}/24']}}]}}}}"
    configs = {other: config_of(memory[other].role, *[link] * (other == name)) for other in memory.machines}
    machine.resources |= {"AddressStatuses": {}, "LinkStatuses": {"eth0": LinkStatusSpec()}}
    stack.node_settings[name] = {"address": _NEW_ADDRESS}
    memory.kubernetes.add_pod("agent", name, "DaemonSet")["status"]["podIP"] = old
    activate = Machine.activate

    def activate_with_address(self, config):
        activate(self, config)
        if self is machine:
            self.address = _NEW_ADDRESS if _NEW_ADDRESS in config else old
            prefix = {"ip": ip_address(self.address).packed, "prefix_length": 24}
            self.resources["AddressStatuses"] = {"eth0": AddressStatusSpec(link_name="eth0", address=prefix)}
            memory.kubernetes.nodes[name]["status"]["addresses"][0]["address"] = self.address
            if self.member:
                self.member.address = self.address

    async def step():
        stack.start_update()
        moves = pending_moves(stack.topology, stack.state)
        await AddressMoves(stack.topology, stack.state, configs, memory.credentials).run(moves)

    world.monkeypatch.setattr(Machine, "activate", activate_with_address)
    effects = [
        Effect(f"{name} has stored its address", lambda: _NEW_ADDRESS in machine.config and not machine.staged_config),
        Effect("no pod has the old address", lambda: "agent" not in memory.kubernetes.pods),
    ]
    return Trial(world.hooks(step), [*effects, has_rebooted(memory, name), *in_service(memory, name)])


def bootstrap(world):
    stack, memory = Updates(world, 3, 1), world.memory
    memory.etcd.members.clear()
    for node in memory.control_planes:
        memory[node.name].member = None

    async def step():
        stack.start_update()
        await bootstrap_once(stack.topology, memory.credentials, None)

    return Trial(world.hooks(step), [Effect("etcd has three members", lambda: len(memory.etcd.members) == 3)])


def remove_dead_node_first(world):
    stack, memory = Updates(world, 3, 1), world.memory
    memory["cp1"].power_off()

    async def step():
        stack.start_update()
        if not await remove_dead_member(stack.topology, stack.topology.node("cp1"), memory.credentials):
            raise OperationError("it is left to the end of the update")

    effects = [replace(effect, admission="remains an etcd member") for effect in has_left(memory, "cp1")]
    return Trial(world.hooks(step), effects, assumption="counts as dead, although its Lease is unknown")
