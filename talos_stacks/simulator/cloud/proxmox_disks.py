"""The requests that change one disk of a VM. The rules are those of PVE/API2/Qemu.pm in qemu-server."""

import asyncio
import re
from collections.abc import Mapping
from http import HTTPStatus
from itertools import count
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.proxmoxve import site, vm_changes
from talos_stacks.simulator.fake_providers.proxmoxve.machines import describe_disks
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.machine.http import Response

_PATH = "pathInDatastore"
_TEXT_OPTIONS = ("cache", "discard", "serial")
_FLAGS = ("iothread", "ssd")
_DEFAULTS = {"aio": "io_uring", "backup": True, "cache": "none", "fileFormat": "raw", "replicate": True}


class DiskTasks:
    """Runs each change as a task, which reports its error in its status. ``lab`` is the lab's control socket."""

    def __init__(self, store: Store, lab: Path | None = None) -> None:
        self._store = store
        self._lab = lab
        self._results: dict[str, str] = {}

    async def answer(self, route: str, parameters: Mapping[str, str]) -> Response | None:
        """Handle a request, or return None if it is about something else."""
        task = re.fullmatch("GET /nodes/[^/]+/tasks/([^/]+)/status", route)
        if task and (result := self._results.get(unquote(task[1]))):
            return Response.of({"data": {"status": "stopped", "exitstatus": result}})
        match = re.fullmatch(r"(POST|PUT) /nodes/([^/]+)/qemu/(\d+)/(config|move_disk|resize)", route)
        if match is None or (match[1] == "PUT") != (match[4] == "resize"):
            return None
        _, host, number, endpoint = match.groups()
        if self._store.read()["vms"].get(number, {}).get("node") != host:
            message = f"Configuration file 'nodes/{host}/qemu-server/{number}.conf' does not exist"
            return Response.of({"data": None, "message": message}, HTTPStatus.INTERNAL_SERVER_ERROR)
        task_id = f"UPID:{host}:{len(self._results):08X}:{endpoint}:{number}:"
        self._results[task_id] = await self._run(number, endpoint, parameters)
        return Response.of({"data": task_id})

    async def _run(self, number: str, endpoint: str, parameters: Mapping[str, str]) -> str:
        try:
            with self._store.transaction() as state:
                vm = state["vms"][number]
                _change(vm, endpoint, parameters)
        except ProviderError as error:
            return str(error)
        if self._lab:
            disks = describe_disks(vm["has"]["disks"], vm["has"]["scsiHardware"])
            await asyncio.to_thread(control.set_disks, vm["uuid"], disks, at=self._lab)
        return "OK"


def describe(disk: Mapping[str, Any]) -> str:
    """Return a disk as the VM's configuration has it. One without a datastore is a device of the host."""
    volume = ":".join(filter(None, (disk.get("datastoreId"), str(disk.get(_PATH)))))
    options = [f"{name}={disk[name]}" for name in _TEXT_OPTIONS if disk.get(name)]
    options += [f"{name}=1" for name in _FLAGS if disk.get(name)]
    return ",".join([volume, *options, f"size={disk.get('size')}G"])


def _change(vm: dict[str, Any], endpoint: str, parameters: Mapping[str, str]) -> None:
    """Change a VM in the state file. Raises ProviderError."""
    vm_changes.check_unlocked(vm)
    disks = {disk["interface"]: disk for disk in vm["has"]["disks"]}
    if endpoint == "config":
        for key, value in parameters.items():
            if key == "delete":
                _detach(vm, disks[value])
            else:
                _configure(vm, key, value, disks.get(key))
        return
    disk = disks.get(parameters["disk"])
    if disk is None:
        raise ProviderError(f"disk '{parameters['disk']}' does not exist")
    if endpoint == "move_disk":
        site.check_disk(vm["node"], parameters["storage"], disk["interface"])
        disk["datastoreId"] = parameters["storage"]
        return
    size = int(parameters["size"].removesuffix("G"))
    if size < disk["size"]:
        raise ProviderError("shrinking disks is not supported")
    disk["size"] = size


def _detach(vm: dict[str, Any], disk: dict[str, Any]) -> None:
    remaining = [other for other in vm["has"]["disks"] if other is not disk]
    vm_changes.check_protection(vm, remaining)
    vm["has"]["disks"] = remaining
    vm.setdefault("unused", []).append(disk[_PATH])


def _configure(vm: dict[str, Any], interface: str, text: str, disk: dict[str, Any] | None) -> None:
    """A volume such as ``local-lvm:32`` is allocated, and takes the place of the interface's disk."""
    volume, *settings = text.split(",")
    options = dict(setting.split("=", 1) for setting in settings)
    datastore, _, name = volume.partition(":")
    if disk is None or name.isdigit():
        site.check_disk(vm["node"], datastore, interface)
        if disk:
            _detach(vm, disk)
        taken = {*vm.get("unused", ()), *(other.get(_PATH) for other in vm["has"]["disks"])}
        path = next(path for number in count() if (path := f"vm-{vm['has']['vmId']}-disk-{number}") not in taken)
        disk = {**_DEFAULTS, "interface": interface, "datastoreId": datastore, _PATH: path, "size": int(name)}
        vm["has"]["disks"].append(disk)
    disk |= {name: options[name] for name in _TEXT_OPTIONS if name in options}
    disk |= {name: options.get(name) == "1" for name in _FLAGS}
