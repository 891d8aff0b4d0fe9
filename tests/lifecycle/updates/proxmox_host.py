"""The state of a cluster with one Proxmox VE VM, and the part of that host's API that a destroy uses."""

from dataclasses import dataclass, field

import httpx

from talos_stacks.core import tokens
from tests.state.entries import resource

TOKEN = "stacks@pve!lab=0d5c1f6b"
PROVIDER = resource(
    "pulumi:providers:proxmoxve",
    "proxmox",
    id="1",
    inputs={"endpoint": "https://pve.example.internal:8006", "apiToken": TOKEN, "insecure": "true"},
)
POOL = resource("proxmoxve:index/poolLegacy:PoolLegacy", "pool", tokens.PROXMOX_PLATFORM, id="small")


def vm(name, vm_id, provider=PROVIDER, **entry):
    values = {"vmId": vm_id, "name": name, "nodeName": "pve", "poolId": "small", "tags": ["talos"]}
    entry |= {"id": str(vm_id), "inputs": values, "outputs": values, "provider": f"{provider['urn']}::1"}
    return resource(tokens.PROXMOX_VM, name, tokens.PROXMOX_NODE, **entry)


def platform(**outputs):
    return resource(tokens.PROXMOX_PLATFORM, "proxmox", outputs=outputs)


VM = vm("w-1", 121)


@dataclass
class ProxmoxHost:
    guests: dict = field(default_factory=lambda: {121: "w-1"})
    privileges: tuple = ("VM.Audit", "VM.Allocate", "VM.PowerMgmt")
    unanswered: tuple = ()
    """The beginnings of the paths whose requests time out."""

    def respond(self, request):
        path = request.url.path.removeprefix("/api2/json")
        if path.startswith(self.unanswered):
            raise httpx.ReadTimeout("timed out")
        return httpx.Response(200, json={"data": self._data(request, path.removeprefix("/nodes/pve").split("/")[1:])})

    def _data(self, request, path):
        match request.method, *path:
            case "GET", "access", "permissions":
                return {request.url.params["path"]: dict.fromkeys(self.privileges, 1)}
            case "GET", "cluster", "resources":
                return [{"vmid": vm_id, "type": "qemu", "node": "pve", "pool": "small"} for vm_id in self.guests]
            case ("GET", "tasks") | ("GET", "qemu", _, "snapshot"):
                return []
            case "GET", "tasks", _, "status":
                return {"status": "stopped", "exitstatus": "OK"}
            case "GET", "qemu", vm_id, "config":
                return self._config(vm_id)
            case "GET", "qemu", vm_id, "pending":
                return [{"key": key, "value": value} for key, value in self._config(vm_id).items()]
            case "GET", "qemu", _, "status", "current":
                return {"status": "running"}
            case "POST", "qemu", _, "status", "stop":
                return "UPID:stop"
            case "DELETE", "qemu", vm_id:
                del self.guests[int(vm_id)]
                return "UPID:destroy"
        raise AssertionError(f"unexpected request: {request}")

    def _config(self, vm_id):
        return {"name": self.guests[int(vm_id)], "tags": "talos", "unused0": f"local-lvm:vm-{vm_id}-disk-9"}
