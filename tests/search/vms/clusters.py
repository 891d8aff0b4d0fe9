"""The clusters on Proxmox VE, and the hosts and datastores that they run on."""

from dataclasses import dataclass

from tests.search.clusters import NETWORK, Cluster, Json

HOSTS = ("pve1", "pve2", "pve3")
SITE = {
    "hosts": list(HOSTS),
    "datastores": {
        "local": {"content": ["import"]},
        "local-lvm": {"content": ["images"]},
        "ssd": {"content": ["images"]},
        "ceph": {"content": ["images"], "shared": True},
        "local-zfs": {"content": ["images"], "hosts": ["pve3"]},
    },
}
"""The site description of the fake Proxmox VE."""
VOLUMES = {"osd": {"slot": 1, "size": 500, "filesystem": "none"}}
"""Every node has them, so that the VMs differ in nothing but their identity."""


@dataclass(frozen=True)
class VmCluster(Cluster):
    """A cluster with one VM on each host. The target is the second node, and its sibling is the first."""

    @property
    def target(self) -> str:
        return list(self.addresses)[1]

    @property
    def sibling(self) -> str:
        return next(iter(self.addresses))

    def host(self, name: str) -> str:
        return HOSTS[list(self.addresses).index(name)]

    def vm_id(self, name: str) -> int:
        return int(self.addresses[name].rpartition(".")[2])

    def topology(self, recipient: str = "") -> Json:
        topology = super().topology(recipient)
        del topology["backup"], topology["network"]["interface"]
        topology["allowSchedulingOnControlPlanes"] = len(self.control_planes) == len(self.addresses)
        topology["network"]["nameservers"] = [f"{NETWORK}.1"]
        topology["platform"] = {
            "kind": "proxmox",
            "endpoint": "https://pve.example.internal:8006",
            "host": HOSTS[0],
            "datastore": "local-lvm",
        }
        return topology

    def entry(self, name: str) -> Json:
        return {
            "name": name,
            "role": "controlplane" if name in self.control_planes else "worker",
            "address": self.addresses[name],
            "host": self.host(name),
            "vmId": self.vm_id(name),
            "cores": 2,
            "memory": 4096,
            "diskSize": 32,
            "volumes": {volume: dict(keys) for volume, keys in VOLUMES.items()},
        }

    def disk_of(self, machine: str, disk: str) -> tuple[str, str]:
        """Return the node and the disk's name, because Talos sees no serial on a VM's disks."""
        return machine, disk

    def disks_in(self, erasure: Json) -> set[tuple[str, str]]:
        """Return the system disk for a reset. The VM oracle judges what Proxmox VE deletes or detaches."""
        if erasure["what"] in ("deletion", "detachment"):
            return set()
        return {(erasure["machine"], "system")}


PAIR = VmCluster("pair", f"{NETWORK}.110", {"cp-1": f"{NETWORK}.111", "w-1": f"{NETWORK}.121"})
"""The smallest cluster that survives the loss of a host."""
MEMBERS = VmCluster("members", f"{NETWORK}.110", {f"cp-{n}": f"{NETWORK}.11{n}" for n in (1, 2, 3)})
"""The subject of the commands that need several etcd members."""
