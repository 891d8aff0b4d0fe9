"""Track etcd's quorum and the availability of the Kubernetes API through the journal."""

from dataclasses import dataclass

from talos_stacks.findings import plural
from talos_stacks.simulator.journal import Entry, JournalEvent

_API_SERVER_STOPS = frozenset(
    {
        JournalEvent.REBOOT,
        JournalEvent.POWER_OFF,
        JournalEvent.DELETED,
        JournalEvent.ETCD_DOWN,
        JournalEvent.WIPED,
        JournalEvent.APISERVER_RESTART,
    }
)


@dataclass(frozen=True)
class Quorum:
    """How many of etcd's voters are up."""

    up: int
    voters: int

    @property
    def spare(self) -> int:
        """How many more voters may fail. It is negative if the quorum is lost."""
        return self.up - (self.voters // 2 + 1)

    def __str__(self) -> str:
        return f"{self.up} of {plural(self.voters, 'voter')}"


class EtcdTracker:
    """Tracks the etcd voters and which of them are up."""

    def __init__(self) -> None:
        self._voting: set[str] = set()
        self._up: set[str] = set()
        self._has_started = False

    def observe(self, entry: Entry) -> Quorum | None:
        """Return the quorum after an entry, or None until etcd first has one."""
        machine = entry["machine"]
        match entry["event"]:
            case JournalEvent.ETCD_BOOTSTRAP | JournalEvent.ETCD_VOTING:
                self._voting.add(machine)
            case JournalEvent.ETCD_RESTORED:
                self._voting = {machine}
            case JournalEvent.ETCD_LEFT:
                self._voting.discard(entry["member"])
            case JournalEvent.ETCD_UP:
                self._up.add(machine)
            case JournalEvent.ETCD_DOWN:
                self._up.discard(machine)
        quorum = Quorum(len(self._voting & self._up), len(self._voting))
        self._has_started = self._has_started or quorum.spare >= 0
        return quorum if self._has_started else None


class ApiTracker:
    """Tracks the running API servers and the holder of each VIP."""

    def __init__(self) -> None:
        self._serving: set[str] = set()
        self._holders: dict[str, str] = {}  # by VIP; "" while no machine holds it
        self._has_started = False

    def observe(self, entry: Entry, quorum: Quorum | None) -> bool | None:
        """Return whether the cluster's endpoint serves after an entry, or None until it first does."""
        machine, event = entry["machine"], entry["event"]
        if event == JournalEvent.APISERVER_UP:
            self._serving.add(machine)
        elif event in _API_SERVER_STOPS:
            self._serving.discard(machine)
        elif event == JournalEvent.VIP_TAKEN:
            # A new VIP replaces a released one of the same address family.
            self._holders = {
                vip: holder for vip, holder in self._holders.items() if holder or (":" in vip) != (":" in entry["ip"])
            }
            self._holders[entry["ip"]] = machine
        elif event == JournalEvent.VIP_RELEASED and machine == self._holders.get(entry["ip"]):
            self._holders[entry["ip"]] = ""
        has_quorum = quorum is not None and quorum.spare >= 0
        is_available = has_quorum and bool(self._serving) and self._serving.issuperset(self._holders.values())
        self._has_started = self._has_started or is_available
        return is_available if self._has_started else None
