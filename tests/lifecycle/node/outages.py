"""Run each operation that takes a node down against the cluster in memory."""

import contextlib
from functools import partial

import pytest

from talos_stacks.clients.kubernetes import DrainError, KubernetesError
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.kubeadm_removal.run import remove_kubeadm_machine
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.node.annotations import ANNOTATION, UNVERIFIED, Marker, Phase
from talos_stacks.lifecycle.node.config_change import stage_and_reboot
from talos_stacks.lifecycle.node.machine_change import prepare_power_off
from talos_stacks.lifecycle.node.outage import NodeOutage
from talos_stacks.lifecycle.node.rejoin import rejoin
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.wipe import Wipe, wipe
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.rollout.reboot import reboot_node
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation

NEW_VERSION = "v1.13.9"
IMAGE = f"registry.example.net/installer:{NEW_VERSION}"
TARGET = {"version": NEW_VERSION, "schematic": "", "image": IMAGE, "staged": False}
_OPERATIONS = {
    "config": (lambda task, *rest: stage_and_reboot(task, "# new", *rest), Outage, {}),
    "reboot": (reboot_node, Outage, {}),
    "shutdown": (partial(prepare_power_off, shut_down=True), Outage, {}),
    "power cut": (partial(prepare_power_off, shut_down=False), Outage, {}),
    "upgrade": (partial(upgrade_node, adopt=False), TalosInstallation, TARGET),
    "staged upgrade": (partial(upgrade_node, adopt=False), TalosInstallation, TARGET | {"staged": True}),
    "wipe": (wipe, Wipe, {"disks": ("/dev/sdb",)}),
    "removal": (remove_node, Membership, {"labels": (), "reboot": True}),
    "rejoin": (rejoin, Outage, {}),
}
every_operation = pytest.mark.parametrize("operation", tuple(_OPERATIONS))
"""The operations on a Talos machine."""
_OPERATIONS["kubeadm"] = (remove_kubeadm_machine, KubeadmRemoval, {})
_OPERATIONS["reset"] = (partial(remove_node, is_command=True), *_OPERATIONS["removal"][1:])


async def run(memory, operation, name, **fields):
    function, kind, defaults = _OPERATIONS[operation]
    task = memory.task(kind, name, **({"timeout": 1.0, "drain_timeout": 1.0} | defaults | fields))
    if operation == "shutdown":
        function = partial(function, is_running=power_probe(memory, name))
    return await function(task, memory.credentials, memory.report)


def power_probe(memory, name):
    async def is_running():
        return memory[name].is_on

    return is_running


async def refusal(memory, operation, name, **fields):
    """Return the message with which the operation fails."""
    with pytest.raises((OperationError, NotReady, DrainError, KubernetesError, TalosError)) as raised:
        await run(memory, operation, name, **fields)
    return str(raised.value)


@contextlib.asynccontextmanager
async def outage_of(memory, name, **fields):
    task = memory.task(Outage, name, **fields)
    async with memory.client_pool() as client_pool:
        yield NodeOutage(task, client_pool, memory.wait_options(timeout=task.timeout))


def steps(memory):
    """Return the changes, without those that only record progress."""
    return [change for change in memory.changes if not change.startswith("annotate")]


def leftovers(memory, name, *, ignoring=UNVERIFIED):
    """Return our annotations and the cordon. The Lease check's annotation rightly stays until the gate passes."""
    ours = [key for key in memory.kubernetes.annotations(name) if key.startswith("talos-stacks.dev/")]
    cordon = ["unschedulable"] if name in memory.kubernetes.cordoned else []
    return [key for key in ours if key != ignoring] + cordon


def mark_upgrade(memory, name, phase=Phase.INSTALLED, boot=None):
    memory.kubernetes.annotations(name)[ANNOTATION] = Marker(phase, boot or memory[name].boot_id, IMAGE).text


def raise_alarm(memory):
    memory.etcd.alarms.append((memory["cp1"].member.id, "NOSPACE"))


def stall_kubernetes(memory):
    """Keep the API servers silent for longer than a quick probe waits, but for less than a minute."""
    memory.hang("readyz")
    memory.clock.later(15, memory.clear_hooks)
