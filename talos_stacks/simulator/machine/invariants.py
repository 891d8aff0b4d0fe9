"""Detect violations of cluster invariants in the whole lab, using only the journal."""

from collections.abc import Callable
from dataclasses import dataclass, field

from talos_stacks.simulator.journal import Entry, Journal, JournalEvent

QUORUM = "fewer voting etcd members up than a majority"
TWO_OWNERS = "an address on two machines"
TWO_DOWN = "two control planes down at once"
SECOND_BOOTSTRAP = "a bootstrap on a second machine"
WRONG_MACHINE = "a configuration on the wrong machine"
OTHER_CLUSTER = "another etcd cluster in the place of the one before"
REVISION = "a revision of etcd that is lower than before"
TWO_RESTARTING = "two API servers restarting at once"
KUBELET_LOCKED_OUT = "an API server that rejects the certificate of a worker's kubelet"
NO_FALLBACK = "no version left that a machine has run"
INSTALLED_TWICE = "a machine installed twice for one upgrade"


@dataclass
class _Cluster:
    bootstrapped: str = ""
    id: str = ""
    revisions: dict[str, int] = field(default_factory=dict)  # the last revision that each member reported
    voting: set[str] = field(default_factory=set)
    up: set[str] = field(default_factory=set)
    restarting: set[str] = field(default_factory=set)  # nodes whose API server was replaced and is not up yet
    shut_down: set[str] = field(default_factory=set)  # members that the user shut down, and that are not up again
    broken: set[str] = field(default_factory=set)


class Invariants:
    """Records a ``violation`` when an invariant breaks, and again only after it has held in between.

    A cluster with one voting member is exempt from the quorum invariant, because any reboot loses quorum. Deleted
    machines count as lost only when a remaining machine gets an API call, because a destroy deletes all of them.
    Members that the user shut down count only while another member is down too.
    """

    def __init__(self, journal: Journal) -> None:
        """Watch all later journal entries."""
        self._journal = journal
        self._clusters: dict[str, _Cluster] = {}
        self._cluster_of: dict[str, str] = {}
        self._machines: dict[str, str] = {}
        self._upgraded: dict[str, str] = {}  # the image that each machine was upgraded to, unless it rolled back
        self._not_booted: set[str] = set()  # machines that have not booted their newly installed version yet
        self._enabled = True
        self._handlers: dict[str, Callable[[str, _Cluster, Entry], None]] = {
            JournalEvent.REGISTERED: self._on_registered,
            JournalEvent.MOVED: self._on_registered,
            JournalEvent.DELETED: self._on_deleted,
            JournalEvent.CALL: self._on_call,
            JournalEvent.CONFIGURATION: self._on_configuration,
            JournalEvent.INSTALLED: self._on_installed,
            JournalEvent.BOOT: self._on_boot,
            JournalEvent.TURNED_BACK: self._on_turned_back,
            JournalEvent.WIPED: self._on_wiped,
            JournalEvent.ETCD_RESTORED: self._on_etcd_restored,
            JournalEvent.ETCD_BOOTSTRAP: self._on_etcd_bootstrap,
            JournalEvent.ETCD_VOTING: self._on_etcd_voting,
            JournalEvent.ETCD_UP: self._on_etcd_up,
            JournalEvent.ETCD_HEALTHY: self._on_etcd_healthy,
            JournalEvent.APISERVER_RESTART: self._on_apiserver_restart,
            JournalEvent.APISERVER_UP: self._on_apiserver_up,
            JournalEvent.PLANNED_SHUTDOWN: self._on_planned_shutdown,
            JournalEvent.ETCD_DOWN: self._on_etcd_down,
            JournalEvent.ETCD_LEFT: self._on_etcd_left,
        }
        journal.watch(self._handle_entry)

    def disable(self) -> None:
        """Stop checking, because the lab is shutting down."""
        self._enabled = False

    def _handle_entry(self, entry: Entry) -> None:
        if not self._enabled or entry["event"] == JournalEvent.VIOLATION:
            return
        machine = entry["machine"]
        if "cluster" in entry:
            self._cluster_of[machine] = entry["cluster"]
        if handler := self._handlers.get(entry["event"]):
            handler(machine, self._clusters.setdefault(self._cluster_of.get(machine, ""), _Cluster()), entry)

    def _on_registered(self, machine: str, _: _Cluster, entry: Entry) -> None:
        self._machines[machine] = entry["address"]

    def _on_deleted(self, machine: str, cluster: _Cluster, entry: Entry) -> None:
        """Forget the machine, because a new one may reuse its name."""
        self._on_wiped(machine, cluster, entry)
        self._machines.pop(machine, None)
        cluster.up.discard(machine)

    def _on_call(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        if machine in self._machines:
            self._check(machine, cluster)

    def _on_configuration(self, machine: str, _: _Cluster, entry: Entry) -> None:
        for other, address in self._machines.items():
            own_address = self._machines.get(machine)
            belongs_to_other = entry["hostname"] == other or (
                address in entry["addresses"] and own_address not in entry["addresses"]
            )
            if other != machine and belongs_to_other:
                self._journal.violation(WRONG_MACHINE, machine, belongs_to=other)

    def _on_installed(self, machine: str, _: _Cluster, entry: Entry) -> None:
        if not entry["beside"]:
            return
        if machine in self._not_booted:
            self._journal.violation(NO_FALLBACK, machine, image=entry["image"])
        if self._upgraded.get(machine) == entry["image"]:
            self._journal.violation(INSTALLED_TWICE, machine, image=entry["image"])
        self._not_booted.add(machine)
        self._upgraded[machine] = entry["image"]

    def _on_boot(self, machine: str, _: _Cluster, __: Entry) -> None:
        self._not_booted.discard(machine)

    def _on_turned_back(self, machine: str, _: _Cluster, __: Entry) -> None:
        self._upgraded.pop(machine, None)

    def _on_wiped(self, machine: str, _: _Cluster, __: Entry) -> None:
        self._not_booted.discard(machine)
        self._upgraded.pop(machine, None)

    def _on_etcd_restored(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        """Restart the cluster's history with the restored member as its only one."""
        cluster.bootstrapped = machine
        cluster.voting = {machine}
        cluster.id, cluster.revisions = "", {}
        self._check(machine, cluster)

    def _on_etcd_bootstrap(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        if cluster.bootstrapped not in ("", machine):
            self._journal.violation(SECOND_BOOTSTRAP, machine, first=cluster.bootstrapped)
        elif machine == cluster.bootstrapped:  # bootstrapped again after a wipe
            cluster.id, cluster.revisions = "", {}
        cluster.bootstrapped = cluster.bootstrapped or machine
        cluster.voting.add(machine)

    def _on_etcd_voting(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        cluster.voting.add(machine)
        self._check(machine, cluster)

    def _on_etcd_up(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        cluster.up.add(machine)
        cluster.shut_down.discard(machine)
        self._check(machine, cluster)

    def _on_etcd_healthy(self, machine: str, cluster: _Cluster, entry: Entry) -> None:
        cluster.id = cluster.id or entry["id"]
        if cluster.id != entry["id"]:
            self._journal.violation(OTHER_CLUSTER, machine, first=cluster.id, id=entry["id"])
        elif (before := cluster.revisions.get(machine, 0)) > entry["revision"]:
            self._journal.violation(REVISION, machine, before=before, revision=entry["revision"])
        cluster.revisions[machine] = entry["revision"]

    def _on_apiserver_restart(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        cluster.restarting.add(machine)
        if len(cluster.restarting) > 1:
            self._journal.violation(TWO_RESTARTING, machine, restarting=sorted(cluster.restarting))

    def _on_apiserver_up(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        cluster.restarting.discard(machine)

    def _on_planned_shutdown(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        cluster.shut_down.add(machine)

    def _on_etcd_down(self, machine: str, cluster: _Cluster, _: Entry) -> None:
        cluster.restarting.discard(machine)
        cluster.up.discard(machine)
        if machine in self._machines:
            self._check(machine, cluster)

    def _on_etcd_left(self, machine: str, cluster: _Cluster, entry: Entry) -> None:
        """Check quorum among the remaining members, whether the member left or ``machine`` removed it."""
        cluster.voting.discard(entry["member"])
        self._check(machine, cluster)

    def _check(self, machine: str, cluster: _Cluster) -> None:
        down = cluster.voting - cluster.up
        if down <= cluster.shut_down:
            down = set()
        quorum_lost = len(cluster.voting) - len(down) < len(cluster.voting) // 2 + 1
        self._update_invariant(QUORUM, quorum_lost and len(cluster.voting) > 1, machine, cluster)
        self._update_invariant(TWO_DOWN, len(down) > 1, machine, cluster)

    def _update_invariant(self, invariant: str, broken: bool, machine: str, cluster: _Cluster) -> None:
        if not broken:
            cluster.broken.discard(invariant)
        elif invariant not in cluster.broken:
            cluster.broken.add(invariant)
            down = sorted(cluster.voting - cluster.up)
            self._journal.violation(invariant, machine, voting=sorted(cluster.voting), down=down)
