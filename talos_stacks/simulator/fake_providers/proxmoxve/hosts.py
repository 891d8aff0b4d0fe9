"""Hosts that are down. The others keep quorum, and the API endpoint is on one of those.

The VMs' configurations are in the cluster file system, so they stay listed and keep their IDs. A request with
``proxyto => 'node'`` fails, which includes all that read or change a VM or a file.
"""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.fake_providers.proxmoxve.machines import is_running, static_address
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import Properties

NO_ROUTE_STATUS = 595
"""What ``proxy_request`` in pve-http-server passes on if it cannot connect to the host."""
NO_ROUTE = "No route to host"


def is_online(state: State, host: str) -> bool:
    """Return whether a host is a member of the quorum."""
    return not state["hosts"].get(host, {}).get("offline")


def has_quorum(state: State) -> bool:
    """Return whether the other hosts have quorum. They do, unless a host that is down has the deciding vote."""
    return not any(host.get("offline") and host.get("decidesQuorum") for host in state["hosts"].values())


def check_online(state: State, host: str) -> None:
    """Raise the provider's error for a request to a host that is down."""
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
