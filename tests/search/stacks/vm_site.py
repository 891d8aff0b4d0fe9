"""A project with one cluster on the lab's Proxmox VE, which returns to its deployed state after each combination."""

from pathlib import Path

import yaml

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve.power import hardware
from talos_stacks.simulator.fake_providers.proxmoxve.site import DESCRIPTION
from tests.search.clusters import Json
from tests.search.stacks.site import Site
from tests.search.vms.clusters import SITE, VmCluster
from tests.search.vms.datacenter import Datacenter
from tests.search.vms.oracle import Deployed


class VmSite(Site):
    """Restores the state file of the fake Proxmox VE too, and gives new machines the hardware of its VMs."""

    deployed: Deployed

    def __init__(self, folder: Path, cluster: VmCluster) -> None:
        super().__init__(folder, [cluster], [])
        description = self.home / "site.yaml"
        description.write_text(yaml.safe_dump(SITE))
        self.variables[DESCRIPTION] = str(description)

    @property
    def datacenter(self) -> Datacenter:
        return Datacenter(self.lab.run.folder / "proxmox.json", SimulatorClient(self.lab.run.socket))

    def _deploy_cluster(self, cluster: VmCluster) -> None:
        super()._deploy_cluster(cluster)
        self.deployed = Deployed(self.topology(cluster), self.datacenter.read())

    def reset(self) -> None:
        with self.datacenter.store.transaction() as state:
            state.update(self.deployed.state)
        super().reset()

    def _hardware(self, cluster: VmCluster, name: str) -> Json:
        vm = self.deployed.state["vms"][str(cluster.vm_id(name))]
        return hardware(vm["uuid"], vm["has"], vm["image"])
