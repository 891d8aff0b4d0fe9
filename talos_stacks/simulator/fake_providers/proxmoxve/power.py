"""The power of VMs and hosts, and the simulated machine behind each VM.

The configurations of the VMs are in the cluster file system, so those on a host that is down stay listed and keep their
IDs. A request with ``proxyto => 'node'`` to such a host fails, which includes all that read or change a VM or a file.
"""

import ipaddress
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import site, store, vm_state, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import Properties
from talos_stacks.simulator.machine.hardware import PORTS

_BUS = {"scsi": "/dev/sd", "sata": "/dev/sd", "ide": "/dev/sd", "virtio": "/dev/vd"}
_BRIDGES = "/pci0000:00/0000:00:1e.0"
"""The parent of the PCI bridges in the machine type q35."""
_PCI_BUS = f"{_BRIDGES}/0000:05:01.0"
_FIRST_NIC_ADDRESS = 18
_GIB = 1024**3

_HA_ATTEMPTS = 5
"""HA tried four starts and a migration in the recording ha-long-move, and then entered the state ``error``."""

NO_ROUTE_STATUS = 595
"""What ``proxy_request`` in pve-http-server passes on if it cannot connect to the host."""
NO_ROUTE = "No route to host"


async def is_running(stored: Mapping[str, Any], machines: SimulatorClient) -> bool:
    """Return whether a VM in the state file runs. Its guest may have shut it down."""
    return await machines.is_on(stored["uuid"]) if stored["machine"] and stored["running"] else bool(stored["running"])


def hardware(uuid: str, planned: Properties, image: Mapping[str, Any]) -> dict[str, Any]:
    """Return the hardware description of a VM with this boot image."""
    return {
        "uuid": uuid,
        "name": planned["name"],
        "address": static_address(planned),
        "platform": image["platform"],
        "disks": describe_disks(get(planned, "disks", default=[]), planned["scsiHardware"]),
        "ports": _describe_ports(get(planned, "networkDevices", default=[])),
        "assumes": [PORTS],  # a network device that is added later does not reach the machine
        "mac": get(planned, "networkDevices", 0, "macAddress", default=""),
        "talos_version": image["version"],
        "schematic": image["schematic"],
        "secure_boot": image.get("secure_boot", False),
        "memory": get(planned, "memory", "dedicated", default=512),
    }


def static_address(planned: Properties) -> str:
    """Return the static IPv4 address in the cloud-init drive, or "" for DHCP."""
    address = get(planned, "initialization", "ipConfigs", 0, "ipv4", "address")
    return "" if address in (None, "dhcp") else str(ipaddress.ip_interface(address).ip)


def describe_disks(attached: list[Properties], controller: str) -> list[dict[str, Any]]:
    """Return the hardware description of a VM's disks, starting with the one that has the image."""
    letters: dict[str, int] = {}
    described: list[dict[str, Any]] = []
    for disk in sorted(attached, key=_bus_and_slot):
        bus, slot = _bus_and_slot(disk)
        index = letters[_BUS[bus]] = letters.get(_BUS[bus], -1) + 1
        description = {
            "name": _BUS[bus] + chr(ord("a") + index),
            "size": disk.get("size", 8) * _GIB,
            "model": "QEMU HARDDISK",
            "rotational": not disk.get("ssd"),
            "slot": disk["interface"],
        }
        if bus == "scsi":
            description |= _describe_scsi_disk(controller, slot, index)
        else:
            description["bus_path"] = f"{_PCI_BUS}/{disk['interface']}"
            description["transport"] = "virtio" if bus == "virtio" else "sata"
            description["serial"] = (disk.get("serial") or "") if bus == "virtio" else ""
        described.insert(0 if disk.get("importFrom") or disk.get("fileId") else len(described), description)
    return described


def _describe_scsi_disk(controller: str, slot: int, index: int) -> dict[str, Any]:
    """Return how Talos sees a SCSI disk. It sees no serial number, even if the disk has one.

    Source: the recordings v1.14/proxmox, and for other controllers DriveDevice.pm in qemu-server 9.2.6.
    """
    if controller == "virtio-scsi-single":
        address = f"0000:09:{slot + 1:02x}.0"
        device = f"{_BRIDGES}/0000:05:04.0/{address}"
        host = index
    elif controller == "virtio-scsi-pci":
        address = "0000:06:05.0"
        device = f"{_PCI_BUS}/{address}"
        host = 0
    else:
        return {"bus_path": f"{_PCI_BUS}/0000:06:05.0/host0/target0:0:{slot}/0:0:{slot}:0", "transport": controller}
    return {
        "bus_path": f"{device}/virtio{host + 1}/host{host}/target{host}:0:0/{host}:0:0:{slot}",
        "modalias": "scsi:t-0x00",
        "symlinks": [
            f"/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_drive-scsi{slot}",
            f"/dev/disk/by-path/pci-{address}-scsi-0:0:0:{slot}",
        ],
    }


def _describe_ports(devices: list[Properties]) -> list[dict[str, Any]]:
    """Return the first six network devices, which are on one bus. The lab assumes that any others exist."""
    ports = []
    for number, device in enumerate(devices[:6]):
        address = _FIRST_NIC_ADDRESS + number
        mac = device["macAddress"]
        ports.append(
            {
                "bus_path": f"0000:06:{address:02x}.0",
                "mac": mac,
                "vendor_id": "0x1af4",
                "product_id": "0x1000",
                "speed_megabits": 2**32 - 1,  # unknown
                "alt_names": [f"enp6s{address}", f"ens{address}", f"enx{mac.replace(':', '').lower()}"],
            }
        )
    return ports


def _bus_and_slot(disk: Properties) -> tuple[str, int]:
    bus = disk["interface"].rstrip("0123456789")
    return bus, int(disk["interface"][len(bus) :])


def start(state: State, number: str) -> None:
    """Apply a stopped VM's pending changes, and start it. Raises ProviderError, also after it has applied them."""
    vm = state["vms"][number]
    store.check_idle(vm)
    store.check_unlocked(vm)
    volumes.apply_pending(vm)
    for disk in vm["has"]["disks"]:
        volumes.check_exists(vm, disk)
    vm_state.check_start({**vm["has"], "nodeName": vm["node"], "name": vm["name"]}, state)
    vm["running"] = True
    vm.pop("haBefore", None)


def stop(vm: dict[str, Any], *, is_forced: bool = True) -> None:
    """Stop a VM that runs. Unlike a power-off by the guest, this applies its pending changes (``_do_vm_stop``)."""
    store.check_idle(vm)
    if not vm["running"]:
        return
    store.check_unlocked(vm)
    if vm.get("hung") and not is_forced:
        raise ApiError("VM quit/powerdown failed - got timeout")
    vm["running"] = False
    vm.pop("haBefore", None)
    volumes.apply_pending(vm)


def ha_state(vm: Mapping[str, Any]) -> str:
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


def is_online(state: State, host: str) -> bool:
    """Return whether a host is a member of the quorum."""
    return not state["hosts"].get(host, {}).get("offline")


def has_quorum(state: State) -> bool:
    """Return whether the other hosts have quorum. They do, unless a host that is down has the deciding vote."""
    return not any(host.get("offline") and host.get("decidesQuorum") for host in state["hosts"].values())


def check_online(state: State, host: str) -> None:
    if not is_online(state, host):
        raise ProviderError(f"received an HTTP {NO_ROUTE_STATUS} response - Reason: {NO_ROUTE}")


def names(state: State, cluster: Mapping[str, Any]) -> list[str]:
    """Return all hosts: those of the site and the stack file's ``cluster``, and those that the lab has used."""
    used = {vm["node"] for vm in state["vms"].values()}
    used.update(file["node"] for file in state["files"].values() if "node" in file)
    return sorted({*site.hosts(cluster), *state["hosts"], *used})


def has_endpoint(state: State, host: str) -> bool:
    """Return whether the API endpoint is on a host, which is the first online one by name."""
    others = (other for other in names(state, site.lab_cluster()) if is_online(state, other))
    return all(host <= other for other in others)


async def take_down(store: Store, machines: SimulatorClient, host: str, *, cuts_power: bool = True) -> list[str]:
    """Make a host unreachable, and return the names of the VMs that lose power."""
    with store.transaction() as state:
        running = [number for number, vm in state["vms"].items() if vm["node"] == host and vm["running"]]
        state["hosts"][host] = {"offline": True, "lastRunning": running}
        stopped = [vm for vm in state["vms"].values() if cuts_power and vm["node"] == host and vm["running"]]
        for vm in stopped:
            vm["running"] = False
        for vm in state["vms"].values():
            if cuts_power and vm["node"] == host:
                vm.pop("task", None)  # A task is a process of its host.
    for vm in stopped:
        if vm["machine"]:
            await machines.power(vm["uuid"], "off")
    return [vm["name"] for vm in stopped]


async def bring_up(store: Store, machines: SimulatorClient, host: str) -> list[str]:
    """Make a host reachable, and return the names of the VMs that start at boot (``startall`` in pve-manager)."""
    with store.transaction() as state:
        if is_online(state, host):
            return []
        state["hosts"][host] = {"offline": False}
        stopped = [vm for vm in state["vms"].values() if vm["node"] == host and not vm["running"]]
        started = [vm for vm in stopped if vm["has"].get("onBoot")]
        for vm in started:
            vm["running"] = True
    for vm in started:
        if vm["machine"]:
            await machines.power(vm["uuid"], "on")
    return [vm["name"] for vm in started]


async def drop_predecessors(store: Store, machines: SimulatorClient, successor: Properties) -> None:
    """Take the machine from each stopped VM that a new one succeeds. The lab has one for each name and address."""
    state, address = store.read(), static_address(successor)
    for number, vm in state["vms"].items():
        has_address = bool(address) and static_address(vm["has"]) == address and not is_online(state, vm["node"])
        if vm["machine"] and (has_address or vm["name"] == successor["name"]) and not await is_running(vm, machines):
            await machines.delete(vm["uuid"])
            with store.transaction() as changed:
                changed["vms"][number] |= {"machine": False, "running": False}
