"""The package as the engine sees it."""

from talos_stacks.simulator.fake_providers.machines import Machines, World
from talos_stacks.simulator.fake_providers.proxmoxve import package, session
from talos_stacks.simulator.fake_providers.proxmoxve.download import File
from talos_stacks.simulator.fake_providers.proxmoxve.pool import PciMapping, Pool
from talos_stacks.simulator.fake_providers.proxmoxve.session import Session
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.proxmoxve.vm import Vm
from talos_stacks.simulator.fake_providers.resource import Provider, by_token
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties


class Proxmoxve(Provider):
    """The simulated part of the ``proxmoxve`` package."""

    name = "proxmoxve"
    version = package.VERSION
    configuration = package.CONFIGURATION

    def __init__(self, store: Store | None = None, machines: Machines | None = None) -> None:
        """Keep what is made in ``store`` and boot machines in ``machines``; without them, in the running lab."""
        self._session = Session(store or Store())
        self.resources = by_token(
            Vm(package.VM, self._session, machines or World()),
            File(package.FILE, self._session),
            File(package.FILE_LEGACY, self._session),
            Pool(package.POOL, self._session),
            PciMapping(package.PCI, self._session),
            PciMapping(package.PCI_LEGACY, self._session),
        )

    def check_configuration(self, given: Properties) -> list[Failure]:
        """Refuse a missing endpoint or missing credentials."""
        return session.check_configuration(given)

    async def configure(self, given: Properties) -> None:
        """Take endpoint and credentials."""
        self._session.configure(given)
