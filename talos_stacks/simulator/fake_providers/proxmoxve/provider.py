"""The fake ``proxmoxve`` provider and its resource types."""

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import package, session
from talos_stacks.simulator.fake_providers.proxmoxve.download import File
from talos_stacks.simulator.fake_providers.proxmoxve.functions import functions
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

    def __init__(self, store: Store | None = None, machines: SimulatorClient | None = None) -> None:
        """``store`` and ``machines`` default to the running lab's."""
        self._session = Session(store or Store())
        machines = machines or SimulatorClient()
        self.resources = by_token(
            Vm(package.VM, self._session, machines),
            File(package.FILE, self._session),
            File(package.FILE_LEGACY, self._session),
            Pool(package.POOL, self._session),
            PciMapping(package.PCI, self._session),
            PciMapping(package.PCI_LEGACY, self._session),
        )
        self.functions = functions(self._session, machines)

    def check_configuration(self, config: Properties) -> list[Failure]:
        """Reject a missing endpoint or missing credentials."""
        return session.check_configuration(config)

    async def configure(self, config: Properties) -> None:
        """Apply the endpoint and credentials."""
        self._session.configure(config)
