"""Start and stop a VM in the state file, by a request or by HA. The caller switches the VM's machine.

``ha`` in a VM's entry is True or ``started``, or ``stopped``, ``error`` or ``ignored``.
"""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import tasks, vm_state, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.errors import ApiError
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.store import State

_HA_ATTEMPTS = 5
"""HA tried four starts and a migration in the recording ha-long-move, and then entered the state ``error``."""


def start(state: State, number: str) -> None:
    """Apply a stopped VM's pending changes, and start it. Raises ProviderError, also after it has applied them."""
    vm = state["vms"][number]
    tasks.check_idle(vm)
    tasks.check_unlocked(vm)
    volumes.apply_pending(vm)
    for disk in vm["has"]["disks"]:
        volumes.check_exists(vm, disk)
    vm_state.check_start({**vm["has"], "nodeName": vm["node"], "name": vm["name"]}, state)
    vm["running"] = True
    vm.pop("haBefore", None)


def stop(vm: dict[str, Any], *, is_forced: bool = True) -> None:
    """Stop a VM that runs. Unlike a power-off by the guest, this applies its pending changes (``_do_vm_stop``)."""
    tasks.check_idle(vm)
    if not vm["running"]:
        return
    tasks.check_unlocked(vm)
    if vm.get("hung") and not is_forced:
        raise ApiError("VM quit/powerdown failed - got timeout")
    vm["running"] = False
    vm.pop("haBefore", None)
    volumes.apply_pending(vm)


def ha_state(vm: Mapping[str, Any]) -> str:
    """Return the state of the VM's HA resource, or an empty string."""
    return "started" if vm.get("ha") is True else str(vm.get("ha") or "")


def is_ha_managed(vm: Mapping[str, Any]) -> bool:
    """Return whether HA takes the requests to start and stop the VM."""
    return ha_state(vm) not in ("", "ignored")


def request_ha_start(vm: dict[str, Any]) -> None:
    """Tell HA to start the VM. Raises ApiError in the state ``error``."""
    if ha_state(vm) == "error":
        raise ApiError(f"command 'ha-manager set vm:{vm['has']['vmId']} --state started' failed: exit code 255")
    vm |= {"ha": True, "haBefore": ha_state(vm)}


def request_ha_stop(vm: dict[str, Any]) -> None:
    """Tell HA to stop the VM, and to leave it off. HA does nothing in the state ``error``."""
    if ha_state(vm) != "error":
        vm |= {"ha": "stopped", "haBefore": ha_state(vm)}


def is_ha_due(vm: Mapping[str, Any], *, is_running: bool) -> bool:
    """Return whether HA has to start or stop the VM."""
    return ha_state(vm) == ("stopped" if is_running else "started")


def reported_ha_state(vm: Mapping[str, Any], *, is_running: bool) -> str:
    """Return the state that the API shows. It changes only once HA has acted on a request."""
    if is_ha_due(vm, is_running=is_running):
        return str(vm.get("haBefore", ha_state(vm)))
    return ha_state(vm)


def run_ha(state: State, number: str) -> None:
    """Let HA try once to bring a VM into the requested state."""
    vm = state["vms"][number]
    if not is_ha_due(vm, is_running=vm["running"]):
        return
    try:
        if vm["running"]:
            stop(vm)
        else:
            start(state, number)
    except ProviderError:
        vm["haFailures"] = vm.get("haFailures", 0) + 1
        if vm["haFailures"] < _HA_ATTEMPTS:
            return
        vm["ha"] = "error"
    vm.pop("haFailures", None)
