"""The ``budget-at-zero`` fault: a pod on the machine, with a PodDisruptionBudget that blocks its eviction."""

from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.kubernetes.components import ControlPlaneProcesses
from talos_stacks.simulator.machine.views import MachineView

_FAULT = "budget-at-zero"
_PODS = "/api/v1/namespaces/default/pods"
_BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
_EXISTS, _GONE = (201, 409), (200, 404)


async def reconcile_blocking_pdbs(simulation: Simulation, control_plane: ControlPlaneProcesses) -> None:
    """Create the pod and budget for machines with the fault, and delete them for others. The next call retries."""
    for machine in simulation.machines.values():
        has_fault = machine.fault(_FAULT)
        if has_fault and machine.name not in simulation.blocked_by_pdb and await _create(machine, control_plane):
            simulation.blocked_by_pdb.add(machine.name)
        elif not has_fault and machine.name in simulation.blocked_by_pdb and await _delete(machine, control_plane):
            simulation.blocked_by_pdb.discard(machine.name)


async def _create(machine: MachineView, control_plane: ControlPlaneProcesses) -> bool:
    session, name = machine.session, _name(machine)
    if session is None or not session.kubelet.joined:
        return False
    metadata = {"name": name, "labels": {"app": name}}
    container = {"name": "held", "image": "registry.example.internal/held:1"}
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": name}}}
    responses = (
        await control_plane.call(_BUDGETS, "POST", {"metadata": {"name": name}, "spec": budget}),
        await control_plane.call(
            _PODS, "POST", {"metadata": metadata, "spec": {"nodeName": session.hostname, "containers": [container]}}
        ),
    )
    return all(response and response.status in _EXISTS for response in responses)


async def _delete(machine: MachineView, control_plane: ControlPlaneProcesses) -> bool:
    responses = [await control_plane.call(f"{path}/{_name(machine)}", "DELETE") for path in (_BUDGETS, _PODS)]
    return all(response and response.status in _GONE for response in responses)


def _name(machine: MachineView) -> str:
    return f"held-{machine.name}"
