"""The long tasks of a VM in the state file: ``migration``, and ``task`` for any other.

A task ends at the time ``ends``, or once clients have seen it run ``polls`` times. It needs no client to end.
It fails if it has ``error``. ``nextMove`` holds these three keys for the task of the next move.
"""

import math
import time
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import volumes
from talos_stacks.simulator.fake_providers.proxmoxve.errors import ApiError


def running(vm: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the running tasks by their type."""
    found = {}
    if "migration" in vm:
        found["qmigrate"] = vm["migration"]
    if "task" in vm:
        found[vm["task"]["type"]] = vm["task"]
    return found


def settle(vm: dict[str, Any]) -> None:
    """Finish the tasks that are over."""
    if "migration" in vm and _is_over(vm["migration"]):
        vm["node"] = vm.pop("migration")["target"]
        vm.pop("lock", None)
    if "task" in vm and _is_over(vm["task"]):
        task = vm.pop("task")
        vm["exitStatus"] = task.get("error", "OK")
        if "storage" in task and "error" not in task:
            volumes.move(vm, task["disk"], task["storage"], deletes_source=task.get("delete", True))


def check_idle(vm: Mapping[str, Any]) -> None:
    """Raise ApiError if a task holds the VM's lock file. Real Proxmox VE first waits for 10 seconds."""
    if "task" in vm:
        raise ApiError(f"can't lock file '/var/lock/qemu-server/lock-{vm['has']['vmId']}.conf' - got timeout")


def check_unlocked(vm: Mapping[str, Any]) -> None:
    """Raise ApiError if a task such as a backup has set ``lock`` in the configuration."""
    if lock := vm.get("lock"):
        raise ApiError(f"VM is locked ({lock})")


def _is_over(task: Mapping[str, Any]) -> bool:
    return bool(task.get("ends", math.inf) <= time.time() or task.get("polls", 1) <= 0)
