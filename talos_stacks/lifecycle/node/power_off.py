"""Prepare a node for a change for which its platform powers the machine off."""

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.conditions import API_RESPONDS
from talos_stacks.lifecycle.health.polling import FAST_BACKOFF, Report, WaitOptions, label, not_ready, warn
from talos_stacks.lifecycle.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, is_api_down
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.reboot import PowerProbe
from talos_stacks.lifecycle.node.spec import Outage, PriorState
from talos_stacks.state.report import ProgramReport, send


async def prepare_power_off(
    task: Outage,
    credentials: Credentials,
    report: Report,
    *,
    shut_down: bool,
    is_running: PowerProbe | None = None,
    holds_quorum_lock: bool = False,
) -> PriorState:
    """Drain the node, and return its state before. With ``shut_down``, also shut its machine down.

    A shutdown needs ``is_running``, because only the platform can confirm it.
    Raises NotReady, TalosError, KubernetesError, DrainError and OperationError.
    """
    name = label(task.machine)
    failures = await not_ready([(task.machine, [API_RESPONDS])], credentials, wait_options=QUICK_PROBE)
    responds = not failures
    for error in failures.values():
        if error.is_endpoint_failure and not (is_running and await is_running() is False):
            raise error
    wait_options = WaitOptions(timeout=task.timeout, backoff=FAST_BACKOFF, report=report)
    async with wait_options.client_pool(credentials) as client_pool:
        outage = NodeOutage(task, client_pool, wait_options, holds_quorum_lock=holds_quorum_lock)
        if not responds and await _is_down(task, is_running, client_pool, wait_options):
            send(ProgramReport(deviating=[task.machine.name]))
            warn(report, f"{name}: does not respond, so its machine is changed without a drain")
            return PriorState()
        report(f"{name}: its machine is powered off for this change; draining it first")
        disruption = Disruption.SHUTDOWN if shut_down and responds and is_running else Disruption.POWER_CUT

        async def stop() -> None:
            if is_running and disruption is Disruption.SHUTDOWN:
                await outage.calls.shut_down(is_running)

        await outage.take_down(disruption, stop)
    return outage.prior


async def _is_down(
    task: Outage, is_running: PowerProbe | None, client_pool: ClientPool, wait_options: WaitOptions
) -> bool:
    """Return whether a machine without a Talos API runs no pods either. Raises NotReady and KubernetesError.

    A Node stays ready for a while after its machine has stopped, for example in an update that was interrupted. Only
    the change of a control plane can be what repairs Kubernetes, so only that goes ahead while Kubernetes is down.
    """
    if is_running and await is_running() is False:
        return True
    if task.is_control_plane and await is_api_down(client_pool, task.control_planes, wait_options):
        return True
    node = MachineNode(task, client_pool, wait_options)
    registered = await node.read()
    if registered is None or not registered.ready:
        return True
    return CORDON in registered.annotations and not await node.has_workload_pods()
