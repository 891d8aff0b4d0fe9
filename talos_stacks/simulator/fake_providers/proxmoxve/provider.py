"""The fake ``proxmoxve`` provider: its schemas, its resource types and its functions."""

from functools import partial
from typing import override

import pulumi_proxmoxve
from pulumi_proxmoxve import download
from pulumi_proxmoxve.hardware import mapping

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import power, session, site
from talos_stacks.simulator.fake_providers.proxmoxve.download import File
from talos_stacks.simulator.fake_providers.proxmoxve.pool import PciMapping, Pool
from talos_stacks.simulator.fake_providers.proxmoxve.session import Session
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.proxmoxve.vm import Vm
from talos_stacks.simulator.fake_providers.resource import Provider, ProviderError, by_token
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import NestedSecrets, plugin_version, resource_schema
from talos_stacks.simulator.fake_providers.values import Properties

#: The nested fields that the provider's schema marks as secret. The generated SDK lacks these flags.
SECRETS: NestedSecrets = frozenset(
    {
        ("ProviderSsh", "password"),
        ("ProviderSsh", "privateKey"),
        ("ProviderSsh", "socks5Password"),
        ("VmLegacyInitializationUserAccount", "password"),
    }
)

_VERSION = plugin_version(pulumi_proxmoxve)
CONFIGURATION = resource_schema(pulumi_proxmoxve.Provider, SECRETS).inputs
VM = resource_schema(pulumi_proxmoxve.VmLegacy, SECRETS)
POOL = resource_schema(pulumi_proxmoxve.PoolLegacy, SECRETS)
FILE = resource_schema(download.File, SECRETS)
FILE_LEGACY = resource_schema(download.FileLegacy, SECRETS)
PCI = resource_schema(mapping.Pci, SECRETS)
PCI_LEGACY = resource_schema(mapping.PciLegacy, SECRETS)


async def _vm(session: Session, machines: SimulatorClient, arguments: Properties) -> Properties:
    session.reach(arguments["nodeName"])
    vm = session.store.read()["vms"].get(str(arguments["id"]))
    if vm is None or vm["node"] != arguments["nodeName"]:
        raise ProviderError(f"VM {arguments['id']} was not found on node {arguments['nodeName']}")
    status = "running" if await power.is_running(vm, machines) else "stopped"
    return {**arguments, "name": vm["name"], "status": status}


def _vms(session: Session, _: Properties) -> Properties:
    """Like the provider, leave out the hosts that are down."""
    session.authorize()
    state = session.store.read()
    vms = []
    for number, vm in state["vms"].items():
        if power.is_online(state, vm["node"]):
            tags = vm.get("has", {}).get("tags") or []
            vms.append({"vmId": int(number), "name": vm["name"], "nodeName": vm["node"], "tags": tags})
    return {"vms": vms}


def _containers(session: Session, _: Properties) -> Properties:
    session.authorize()
    state = session.store.read()
    containers = [(number, host) for number, host in site.containers().items() if power.is_online(state, host)]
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


class Proxmoxve(Provider):
    """The simulated part of the ``proxmoxve`` package."""

    name = "proxmoxve"
    version = _VERSION
    configuration = CONFIGURATION

    def __init__(self, store: Store | None = None, machines: SimulatorClient | None = None) -> None:
        """``store`` and ``machines`` default to the running lab's."""
        self._session = Session(store or Store())
        machines = machines or SimulatorClient()
        self.resources = by_token(
            Vm(VM, self._session, machines),
            File(FILE, self._session),
            File(FILE_LEGACY, self._session),
            Pool(POOL, self._session),
            PciMapping(PCI, self._session),
            PciMapping(PCI_LEGACY, self._session),
        )
        self.functions = {
            "proxmoxve:index/getVm:getVm": partial(_vm, self._session, machines),
            # The filters of these functions are not simulated.
            "proxmoxve:index/getVmsLegacy:getVmsLegacy": partial(_vms, self._session),
            "proxmoxve:index/getContainersLegacy:getContainersLegacy": partial(_containers, self._session),
            "proxmoxve:index/getDatastores:getDatastores": partial(_datastores, self._session),
        }

    @override
    def check_configuration(self, config: Properties) -> list[Failure]:
        return session.check_configuration(config)

    @override
    async def configure(self, config: Properties) -> None:
        self._session.configure(config)
