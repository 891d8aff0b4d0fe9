"""Prepare a node for a change for which its platform powers the machine off."""

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.models import Stage
from talos_stacks.health.conditions import API_RESPONDS
from talos_stacks.health.polling import FAST_BACKOFF, Report, WaitOptions, label, not_ready
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.reboot import NodeReboot, PowerProbe
from talos_stacks.lifecycle.node.spec import Outage

_QUICK_PROBE = WaitOptions(timeout=10)


async def prepare_power_off(
    task: Outage, credentials: Credentials, report: Report, *, shut_down: bool, is_running: PowerProbe | None = None
) -> bool:
    """Drain the node, and return whether it was ready before. With ``shut_down``, also shut its machine down.

    A node that is down or not ready is not drained, because the change may be its fix.
    Raises NotReady, TalosError, KubernetesError, DrainError and OperationError.
    """
    name = label(task.machine)
    if await not_ready([(task.machine, [API_RESPONDS])], credentials, wait_options=_QUICK_PROBE):
        report(f"{name}: does not respond, so its machine is changed without a drain")
        return False
    wait_options = WaitOptions(timeout=task.timeout, backoff=FAST_BACKOFF, report=report)
    async with wait_options.client_pool(credentials) as client_pool:
        node = MachineNode(task, client_pool, wait_options)
        node_reboot = NodeReboot(task, node, client_pool, wait_options)
        status = await (await client_pool.client(task.machine)).machine_status()
        is_booted = status.stage is Stage.RUNNING
        can_drain = is_booted and (status.ready or await _has_ready_node(node))
        steps = "draining it first" if can_drain else "it is not ready, so it is not drained"
        report(f"{name}: its machine is powered off for this change; {steps}")
        async with node_reboot.drained(drain_pods=can_drain):
            await node_reboot.forfeit_leadership()
            if shut_down:
                await node_reboot.shut_down(is_running)
    return is_booted and status.ready


async def _has_ready_node(node: MachineNode) -> bool:
    """Return whether the kubelet can evict pods. Talos also calls a machine unready while a static pod restarts."""
    try:
        registered = await node.read(_QUICK_PROBE)
    except (NotReady, KubernetesError):
        return False
    return bool(registered and registered.ready)
