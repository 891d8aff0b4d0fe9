"""A campaign on Proxmox VE, whose rounds change where the VMs are. It needs Pulumi, because a provider acts."""

from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path
from random import Random

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.chaos.campaign import Campaign
from tests.chaos.cluster import Cluster
from tests.chaos.operations import change_sysctl, names_with_role
from tests.e2e.support.small import small_cluster
from tests.versions import DEFAULT

HOSTS = ("pve1", "pve2", "pve3")


class VmCluster(Cluster):
    """Three control planes on three hosts, and a worker. Each update refreshes, as `up` does after a failure."""

    up_options = ("--refresh",)

    def __init__(self, folder: Path, versions: Mapping[str, str] = DEFAULT) -> None:
        super().__init__(folder, versions)
        small = small_cluster("proxmox")
        control_plane, worker = small["nodes"]
        nodes = [
            control_plane | {"name": f"lab-controlplane-0{number}", "address": f"10.30.0.11{number}", "host": host}
            for number, host in enumerate(HOSTS, 1)
        ]
        nodes.append(worker | {"name": "lab-worker-01", "host": HOSTS[0]})
        platform = small["platform"] | {"host": HOSTS[0], "datastore": "ceph"}
        self.topology |= {"network": small["network"] | {"vip": "10.30.0.100"}, "platform": platform, "nodes": nodes}
        del self.topology["imageFactory"]
        self.save()
        self.expected_hosts = {node["name"]: node["host"] for node in nodes}
        """The hosts of the VMs that have migrated outside Pulumi, and otherwise those of the stack file."""

    def hosts(self) -> dict[str, str]:
        """Return the host that each VM is on."""
        return {vm["name"]: vm["node"] for vm in Store(self.run.folder / "proxmox.json").read()["vms"].values()}

    def kill_condition(self, events: int) -> Callable[[], bool]:
        """A live migration is in no journal, so its end counts as the first event."""
        before, has_enough_events = self.hosts(), super().kill_condition(events)
        return lambda: has_enough_events() or (events == 1 and self.hosts() != before)

    def problems(self) -> list[str]:
        """Add the VMs that are on another host than expected."""
        misplaced = self.hosts().items() - self.expected_hosts.items()
        return [*super().problems(), *(f"{name} is on {host}" for name, host in misplaced)]


def migrate_vms(cluster: VmCluster, random: Random) -> str:
    """Give one or two nodes another host. More memory makes a migration offline."""
    descriptions = []
    for node in random.sample(cluster.topology["nodes"], random.randint(1, 2)):
        node["host"] = random.choice([host for host in HOSTS if host != node["host"]])
        cluster.expected_hosts[node["name"]] = node["host"]
        is_live = random.random() < 0.5
        if not is_live:
            node["memory"] += 512
        descriptions.append(f"{node['name']} migrates {'live' if is_live else 'offline'} to {node['host']}")
    return ", ".join(descriptions)


def migrate_as_ha(cluster: VmCluster, random: Random) -> str:
    """Migrate a VM outside Pulumi, and change it where it is."""
    node = random.choice(cluster.topology["nodes"])
    name = node["name"]
    host = random.choice([host for host in HOSTS if host != cluster.hosts()[name]])
    cluster.cli("lab", "migrate", name, host)
    cluster.expected_hosts[name] = host
    node["memory"] += 512
    return f"HA migrates {name} to {host}, and it gets more memory"


def lose_host(cluster: VmCluster, random: Random) -> str:
    """Take down a host that etcd can spare. The other nodes change, and then it returns, or its nodes are rebuilt."""
    placed, control_planes = cluster.hosts(), names_with_role(cluster, "controlplane")
    votes = Counter(placed[name] for name in control_planes)
    candidates = sorted({host for host in placed.values() if votes[host] <= 1})
    if not candidates:
        return "no host can fail without costing etcd its quorum"
    host = random.choice(candidates)
    lost = sorted(name for name in placed if placed[name] == host)
    cluster.cli("lab", "host", host, "down")
    change = change_sysctl(cluster, random)
    cluster.cli("up", "--yes", "--refresh")
    if random.random() < 0.3:
        cluster.cli("lab", "host", host, "up")
        cluster.cli("up", "--yes")
        return f"{host} reboots with {', '.join(lost)}, during {change}"
    store = Store(cluster.run.folder / "proxmox.json")
    stale = {vm["name"]: number for number, vm in store.read()["vms"].items() if vm["node"] == host}
    for name in lost:
        target = cluster.expected_hosts[name] = random.choice([other for other in HOSTS if other != host])
        cluster.node(name).update(host=target, vmId=int(stale[name]) + 1000)
    cluster.save()
    cluster.cli("up", "--yes")
    cluster.cli("lab", "host", host, "up")
    output = " ".join(cluster.cli("up", "--yes").split())
    with store.transaction() as proxmox:
        for number in stale.values():
            assert f"qm destroy {number} --purge" in output, output
            assert not proxmox["vms"].pop(number)["running"]
    return f"{host} dies during {change}, {', '.join(lost)} are rebuilt, and the stale VMs are deleted"


VM_EDITS: Mapping[Callable[[VmCluster, Random], str], int] = {migrate_vms: 3, migrate_as_ha: 1}
"""The edits and their weights. A campaign starts with each of them."""


class VmCampaign(Campaign):
    """Rolls out ``VM_EDITS`` with the faults, kills and reverts of any campaign, and takes hosts down."""

    _cluster: VmCluster

    def __init__(self, cluster: Cluster, seed: int, report: Callable[[str], None]) -> None:
        super().__init__(cluster, seed, report)
        self._first_edits = list(VM_EDITS)
        self._has_lost_host = False

    def _choose_round(self) -> int:
        if not self._has_lost_host or self._incident_random.random() < 0.2:  # Even a short campaign has one.
            self._has_lost_host = True
            return self._run_incident(lambda _, random: lose_host(self._cluster, random))
        if self._first_edits:
            edit = self._first_edits.pop(0)
        else:
            (edit,) = self._random.choices(list(VM_EDITS), list(VM_EDITS.values()))
        return self._update([edit(self._cluster, self._random)])

    def _revert(self) -> str:
        for earlier in self._files.topology["nodes"]:
            node = self._cluster.node(earlier["name"])
            if node["host"] != earlier["host"]:
                self._cluster.expected_hosts[node["name"]] = earlier["host"]
            node.update(host=earlier["host"], memory=earlier["memory"])
        return super()._revert()
