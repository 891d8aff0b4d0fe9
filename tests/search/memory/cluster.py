"""The clusters of the sweep, the effects that several operations share, and the obstacles that guards detect."""

from talos_stacks.clients.talos.models import Stage
from tests.memory_cluster.storage import add_replica
from tests.search.memory.harms import is_broken
from tests.search.memory.world import Effect


def size_for(name):
    """Return the numbers of control planes and workers in the smallest cluster that can do without this node."""
    return (3, 1) if name.startswith("cp") else (1, 2)


def populate(world, control_planes=1, workers=2):
    memory = world.memory.populate(control_planes, workers)
    add_application(memory)
    return memory


def add_application(memory):
    """Replace the pods without a controller by a Deployment with a pod on each worker."""
    for worker in memory.workers:
        del memory.kubernetes.pods[f"app-{worker.name}"]
    memory.workloads.add("shop", replicas=len(memory.workers), one_per_node=False)


def in_service(memory, *names):
    """The effects of every operation that leaves these nodes in the cluster."""
    shop = memory.kubernetes.objects["deployments"]["shop"]
    return [
        Effect(f"{' and '.join(names)} run", lambda: all(_runs(memory[name]) for name in names)),
        Effect("no Node is cordoned", lambda: not memory.kubernetes.cordoned, admission="cordon"),
        Effect("the application runs", lambda: len(memory.workloads.ready_on(shop)) == shop["spec"]["replicas"]),
    ]


def has_left(memory, name):
    return [
        Effect(f"{name} is no etcd member", lambda: name not in memory.etcd.names),
        Effect(f"{name} has no Node", lambda: name not in memory.kubernetes.nodes),
    ]


def is_erased(memory, name, admission=""):
    return Effect(f"{name} is erased", lambda: memory[name].stage is Stage.MAINTENANCE, admission)


def has_rebooted(memory, name):
    return Effect(f"{name} has rebooted", lambda: memory[name].boots > 1)


def _runs(machine):
    has_member = not machine.is_control_plane or machine.etcd_state == "Running"
    return machine.is_on and machine.stage is Stage.RUNNING and has_member and not is_broken(machine)


def peer_is_down(world):
    world.memory["cp2"].power_off()


def budget_forbids_eviction(world):
    world.memory.kubernetes.protected.update(world.memory.kubernetes.pods)


def has_last_replica(world):
    """Longhorn turns its health check on, whose default timeout is longer than the virtual clock may run."""
    world.monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.DEFAULT_TIMEOUT", 120.0)
    add_replica(world.memory, "w1")


def is_another_machine(world):
    world.memory["w1"].hostname = "stranger"
