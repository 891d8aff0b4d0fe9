"""The fault ``budget-at-zero``: a pod on the machine, and a disruption budget that lets nobody evict it."""

from typing import TYPE_CHECKING

from talos_stacks.simulator.machine.kubernetes.components import Components

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.environment import MachineWorld
    from talos_stacks.simulator.machine.machine import Machine

_FAULT = "budget-at-zero"
_PODS = "/api/v1/namespaces/default/pods"
_BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
_THERE, _GONE = (201, 409), (200, 404)


async def hold_pods(world: "MachineWorld", plane: Components) -> None:
    """Make both for a machine that has the fault now, and delete them where it is over; tried again if that fails."""
    for machine in world.machines.values():
        has_it = machine.fault(_FAULT)
        if has_it and machine.name not in world.held and await _make(machine, plane):
            world.held.add(machine.name)
        elif not has_it and machine.name in world.held and await _delete(machine, plane):
            world.held.discard(machine.name)


async def _make(machine: "Machine", plane: Components) -> bool:
    session, name = machine.session, _name(machine)
    if session is None or not session.kubelet.joined:
        return False
    metadata = {"name": name, "labels": {"app": name}}
    container = {"name": "held", "image": "registry.example.internal/held:1"}
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": name}}}
    made = (
        await plane.call(_BUDGETS, "POST", {"metadata": {"name": name}, "spec": budget}),
        await plane.call(
            _PODS, "POST", {"metadata": metadata, "spec": {"nodeName": session.hostname, "containers": [container]}}
        ),
    )
    return all(answer and answer.status in _THERE for answer in made)


async def _delete(machine: "Machine", plane: Components) -> bool:
    gone = [await plane.call(f"{path}/{_name(machine)}", "DELETE") for path in (_BUDGETS, _PODS)]
    return all(answer and answer.status in _GONE for answer in gone)


def _name(machine: "Machine") -> str:
    return f"held-{machine.name}"
