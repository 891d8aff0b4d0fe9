"""The part of the Proxmox VE API that the program calls directly. It works on the fake provider's state."""

import re
import ssl
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.simulator.cloud import proxmox_disks, proxmox_migration
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import hosts, site, vm_migration, vm_state
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.machine.http import HttpServer, Request, Response
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile, read

Machines = Callable[[], Awaitable[list[dict[str, Any]]]]
"""Returns the status of the simulated machines."""
Power = Callable[[str, str], Awaitable[object]]


class Api:
    """Answers for one state file. ``cluster`` returns the stack file's cluster, whose bridges and mappings exist."""

    def __init__(
        self,
        store: Store,
        cluster: Callable[[], Mapping[str, Any]],
        machines: Machines | None = None,
        power: Power | None = None,
    ) -> None:
        """Without ``machines``, no guest has shut its VM down. ``power`` switches a VM's machine."""
        self._power = power
        self._store, self._cluster, self._machines = store, cluster, machines
        self.disks = proxmox_disks.DiskTasks(store)

    async def answer(self, request: Request) -> Response:
        """Handle a request. Any API token is accepted."""
        if not request.headers.get("authorization", "").startswith("PVEAPIToken="):
            return Response(HTTPStatus.UNAUTHORIZED)
        state = self._store.read()
        route = f"{request.method} {urlsplit(request.path).path.removeprefix('/api2/json')}"
        if (host := re.match(r"\w+ /nodes/([^/]+)/", route)) and not hosts.is_online(state, host[1]):
            return Response(hosts.NO_ROUTE_STATUS)
        if response := await self._stop_permanently(route, request.query) or await self.disks.answer(
            route, request.query
        ):
            return response
        if route == "GET /nodes":
            return _data([_host(state, name) for name in hosts.names(state, self._cluster())])
        if route == "GET /cluster/status":
            return _data([{"type": "cluster", "quorate": int(hosts.has_quorum(state))}])
        if route == "GET /cluster/resources" and request.query == {"type": "vm"}:
            return _data([_guest(state, number) for number in state["vms"]])
        if match := re.fullmatch(r"GET /nodes/([^/]+)/storage/([^/]+)/content", route):
            prefix = f"{site.storage_scope(match[1], match[2])}/{match[2]}:"
            return _data([{"volid": key.partition("/")[2]} for key in state["files"] if key.startswith(prefix)])
        return await self._describe(route, request, state["vms"])

    async def _stop_permanently(self, route: str, query: Mapping[str, str]) -> Response | None:
        """Handle the requests that stop a stale VM, and turn ``onboot`` off."""
        if re.fullmatch(r"GET /nodes/[^/]+/tasks/[^/]*qmstop[^/]*/status", route):
            return _data({"status": "stopped", "exitstatus": "OK"})
        if match := re.fullmatch(r"POST /nodes/([^/]+)/qemu/(\d+)/status/stop", route):
            with self._store.transaction() as state:
                vm = state["vms"][match[2]]
                vm["running"] = False
            if vm["machine"] and self._power:
                await self._power(vm["uuid"], "off")
            return _data(f"UPID:{match[1]}:qmstop:{match[2]}")
        if (match := re.fullmatch(r"PUT /nodes/[^/]+/qemu/(\d+)/config", route)) and query == {"onboot": "0"}:
            with self._store.transaction() as state:
                state["vms"][match[1]]["has"]["onBoot"] = False
            return _data(None)
        return None

    async def _describe(self, route: str, request: Request, vms: Mapping[str, Any]) -> Response:
        if route == "GET /cluster/mapping/pci":
            mappings = site.pci_mappings(self._cluster()).items()
            return _data([{"id": name, "map": [f"node={host}" for host in hosts]} for name, hosts in mappings])
        if match := re.fullmatch("GET /nodes/([^/]+)/network", route):
            return _data([{"iface": name, "type": "bridge"} for name in site.bridges(self._cluster(), match[1])])
        if match := re.fullmatch(
            r"GET /nodes/([^/]+)/qemu/(\d+)/(config|migrate|pending|snapshot|status/current)", route
        ):
            if vms.get(match[2], {}).get("node") == match[1]:
                return await self._describe_vm(match[3], vms[match[2]], request)
            message = f"Configuration file 'nodes/{match[1]}/qemu-server/{match[2]}.conf' does not exist\n"
            return Response.of({"data": None, "message": message}, HTTPStatus.INTERNAL_SERVER_ERROR)
        return self._describe_site(route, request)

    async def _describe_vm(self, endpoint: str, vm: Mapping[str, Any], request: Request) -> Response:
        if endpoint == "migrate":
            return await self._preconditions(vm, request)
        if endpoint == "pending":
            return _data([{"key": key, "value": value} for key, value in _config(vm).items()])
        if endpoint == "snapshot":
            return _data([{"name": "current"}])
        if endpoint == "status/current":
            status = "running" if await self._is_running(vm) else "stopped"
            return _data({"status": status, "ha": {"managed": int(bool(vm.get("ha")))}})
        return _data(_config(vm))

    async def _is_running(self, vm: Mapping[str, Any]) -> bool:
        machines = await self._machines() if self._machines else []
        is_off = any(machine["uuid"] == vm["uuid"] and machine["stage"] == "off" for machine in machines)
        return vm["running"] and not is_off

    def _describe_site(self, route: str, request: Request) -> Response:
        if route == "GET /access/permissions":
            return _data(proxmox_migration.permissions(request.query["path"]))
        if route == "GET /cluster/replication" or re.fullmatch("GET /nodes/[^/]+/tasks", route):
            return _data([])
        if match := re.fullmatch("GET /nodes/([^/]+)/storage", route):
            return _data(proxmox_migration.datastores(match[1]))
        if match := re.fullmatch("GET /nodes/([^/]+)/status", route):
            return _data({"cpuinfo": {"model": site.cpu_of(match[1])}})
        return Response.of({"data": None, "message": f"{route} is not simulated"}, HTTPStatus.NOT_IMPLEMENTED)

    async def _preconditions(self, vm: Mapping[str, Any], request: Request) -> Response:
        if site.lacks_privilege("VM.Migrate"):
            return Response.of({"data": None, "message": "Permission check failed (VM.Migrate)"}, HTTPStatus.FORBIDDEN)
        if lock := vm.get("lock"):
            return Response.of({"data": None, "message": f"VM is locked ({lock})"}, HTTPStatus.INTERNAL_SERVER_ERROR)
        running = await self._is_running(vm)
        return _data(proxmox_migration.preconditions(vm, request.query["target"], running=running))


def _data(value: object) -> Response:
    return Response.of({"data": value})


def _host(state: State, name: str) -> dict[str, str]:
    return {"node": name, "status": "online" if hosts.is_online(state, name) else "offline"}


def _guest(state: State, number: str) -> dict[str, Any]:
    """The name and the status come from the host's statistics (``extract_vm_stats`` in pve-manager)."""
    vm = state["vms"][number]
    guest = {"type": "qemu", "vmid": int(number), "node": vm["node"], "pool": vm.get("pool"), "status": "unknown"}
    if hosts.is_online(state, vm["node"]):
        guest |= {"name": vm.get("name"), "status": "running" if vm.get("running") else "stopped"}
    if vm.get("ha"):
        guest["hastate"] = "started"
    return guest


def _config(vm: Mapping[str, Any]) -> dict[str, Any]:
    """Return a VM's name, lock, protection, CPU type, drives and bridges."""
    has = vm["has"]
    config: dict[str, Any] = {"protection": int(bool(has.get("protection")))}
    config |= vm_migration.volumes(vm)
    config["cpu"] = (has.get("cpu") or {}).get("type", "kvm64")
    for number, device in enumerate(has.get("networkDevices") or ()):
        config[f"net{number}"] = f"virtio={device.get('macAddress')},bridge={device.get('bridge')}"
    if drive := has.get("initialization"):
        config[drive.get("interface", "ide2")] += ",media=cdrom"
    config |= {"name": vm["name"], "onboot": int(bool(has.get("onBoot")))}
    for disk in has["disks"]:
        config[disk["interface"]] = proxmox_disks.describe(disk)
    config["smbios1"] = vm_state.smbios_option(vm)
    for device in has.get("hostpcis") or ():
        config[device["device"]] = device.get("id") or f"mapping={device.get('mapping')}"
    if tpm := has.get("tpmState"):
        config["tpmstate0"] = f"{tpm['datastoreId']}:vm-{has['vmId']}-tpm,size=4M,version={tpm['version']}"
    if cdrom := has.get("cdrom"):
        config[cdrom["interface"]] = f"{cdrom.get('fileId') or 'cdrom'},media=cdrom"
    return config | ({"lock": vm["lock"]} if vm.get("lock") else {})


async def serve(run: Run, certificate: Path, *stacks: StackFile, machines: Machines | None = None) -> None:
    """Listen at the stacks' endpoints. Without an isolated network, listen on a free loopback port instead."""
    api = Api(
        Store(run.folder / "proxmox.json"),
        lambda: read(run.stack, run.project).cluster,
        machines,
        SimulatorClient(run.socket).power,
    )
    api.disks = proxmox_disks.DiskTasks(Store(run.folder / "proxmox.json"), run.socket)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    server = HttpServer(api.answer)
    if run.settings()["sealed"]:
        for address, port in {(stack.cloud_address, stack.cloud_port) for stack in stacks if stack.cloud_api}:
            await server.listen(address, port, context)
    else:
        listener = await server.listen("127.0.0.1", 0, context)
        run.save(proxmox=f"https://127.0.0.1:{listener.sockets[0].getsockname()[1]}")
