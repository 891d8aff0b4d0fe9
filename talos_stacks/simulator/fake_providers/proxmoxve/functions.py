"""The provider's functions that read guests and datastores."""

from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import hosts, site
from talos_stacks.simulator.fake_providers.proxmoxve.machines import is_running
from talos_stacks.simulator.fake_providers.proxmoxve.session import Session
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties


def functions(
    session: Session, machines: SimulatorClient | None = None
) -> Mapping[str, Callable[[Properties], Properties | Awaitable[Properties]]]:
    """Return the functions by token. Their filters are not simulated. Only ``getVm`` needs the machines."""
    return {
        **({} if machines is None else {"proxmoxve:index/getVm:getVm": partial(_vm, session, machines)}),
        "proxmoxve:index/getVmsLegacy:getVmsLegacy": partial(_vms, session),
        "proxmoxve:index/getContainersLegacy:getContainersLegacy": partial(_containers, session),
        "proxmoxve:index/getDatastores:getDatastores": partial(_datastores, session),
    }


async def _vm(session: Session, machines: SimulatorClient, arguments: Properties) -> Properties:
    session.reach(arguments["nodeName"])
    vm = session.store.read()["vms"].get(str(arguments["id"]))
    if vm is None or vm["node"] != arguments["nodeName"]:
        raise ProviderError(f"VM {arguments['id']} was not found on node {arguments['nodeName']}")
    status = "running" if await is_running(vm, machines) else "stopped"
    return {**arguments, "name": vm["name"], "status": status}


def _vms(session: Session, _: Properties) -> Properties:
    """Like the provider, leave out the hosts that are down."""
    session.authorize()
    state = session.store.read()
    vms = []
    for number, vm in state["vms"].items():
        if hosts.is_online(state, vm["node"]):
            tags = vm.get("has", {}).get("tags") or []
            vms.append({"vmId": int(number), "name": vm["name"], "nodeName": vm["node"], "tags": tags})
    return {"vms": vms}


def _containers(session: Session, _: Properties) -> Properties:
    session.authorize()
    state = session.store.read()
    containers = [(number, host) for number, host in site.containers().items() if hosts.is_online(state, host)]
    return {"containers": [{"vmId": number, "name": f"CT{number}", "nodeName": host} for number, host in containers]}


def _datastores(session: Session, arguments: Properties) -> Properties:
    host = arguments["nodeName"]
    session.reach(host)
    return {
        "nodeName": host,
        "datastores": [
            {
                "id": name,
                "nodeName": host,
                "contentTypes": sorted(store.content),
                "shared": store.shared,
                "active": store.is_enabled_on(host),
                "enabled": store.is_enabled_on(host),
            }
            for name, store in site.datastores_of(host).items()
        ],
    }
