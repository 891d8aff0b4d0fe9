"""The removal of a kubeadm machine, with the hook that saves its labels."""

from talos_stacks.components.rollout.context import NodeRegistry, RolloutContext
from talos_stacks.components.rollout.migration_checks import SuccessorGate

from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.search.memory.cluster import add_application, has_left, in_service
from tests.search.memory.world import Effect, Trial


def remove(world, name, successor):
    memory, migration = world.memory, Migration(world.memory)
    add_application(memory)
    power_off = migration.power_off

    def watched_power_off(name):
        if memory[name].is_on:
            world.harms.note_outage(memory[name])
            power_off(name)
            memory.clock.later(2, memory[name].power_off)

    migration.power_off = watched_power_off
    memory.workloads.label(name, pool="web")
    topology = load(migration.settings())

    async def credentials():
        return memory.credentials

    async def step():
        context = RolloutContext(topology, (), credentials, memory.wait_options(), DeployedState(), NodeRegistry())
        node = topology.node(successor)
        await SuccessorGate(context, topology.migration).save_labels(node, topology.migration.replaced_by(node))
        await migration.remove(name, successor=successor)

    def has_label():
        return "pool" in memory.kubernetes.nodes[successor]["metadata"].get("labels", {})

    effects = [Effect(f"{name} is off", lambda: not memory[name].is_on), Effect("the label is copied", has_label)]
    return Trial(world.hooks(step), [*effects, *has_left(memory, name)])


def peer_is_down(world):
    world.memory["old2"].power_off()


def successor_is_not_ready(world):
    world.memory.kubernetes.set_ready("w1", False)


def successor_has_no_cni(world):
    world.memory.workloads.broken["w1"] = "plugin type=flannel failed (add)"


def repeat_removal(world):
    """The update was interrupted after w1 had taken the address of the kubeadm machine."""
    memory, migration = world.memory, Migration(world.memory)
    add_application(memory)
    return Trial(world.provider(lambda _: migration.remove("w1")), in_service(memory, "w1"))
