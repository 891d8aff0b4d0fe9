"""The membership, leadership and alarms of etcd."""

import itertools
from dataclasses import dataclass

from talos_stacks.clients.talos import Code
from talos_stacks.lifecycle.snapshots import bolt
from tests.memory_cluster.errors import RpcError

NO_LEADER = "etcdserver: no leader"
NOT_FOR_LEARNER = "etcdserver: rpc not supported for learner"
_WRITES = 100


@dataclass
class Member:
    id: int
    name: str
    address: str
    is_learner: bool = False


class Etcd:
    """``alarms`` has pairs of a member ID and NOSPACE or CORRUPT. The first of ``members`` that can lead does so."""

    def __init__(self, machines):
        self.members = []
        self.alarms = []
        self.snapshot = b""
        self.preferred_leader = None
        self._machines = machines
        self._ids = itertools.count(0xA1)

    @property
    def names(self):
        return [member.name for member in self.members]

    @property
    def revision(self):
        """A few writes after the revision up to which ``snapshot`` is compacted, which is where etcd starts."""
        try:
            meta = bolt.read_bucket(lambda offset, length: self.snapshot[offset : offset + length], b"meta")
        except ValueError:
            meta = {}
        return int.from_bytes(meta.get(b"finishedCompactRev", b"")[:8]) + _WRITES

    @property
    def status_errors(self):
        return [f"memberID:{member} alarm:{kind} " for member, kind in self.alarms]

    @property
    def leader(self):
        """The leading member, or None without quorum."""
        voters = [member for member in self.members if not member.is_learner]
        active = self._active_voters()
        if len(active) <= len(voters) // 2:
            return None
        return self.preferred_leader if self.preferred_leader in active else active[0]

    def add(self, name, address, *, is_learner=False):
        member = Member(next(self._ids), name, address, is_learner)
        self.members.append(member)
        return member

    def join_waiting_machines(self):
        for machine in self._machines.values():
            if self.leader and machine.is_up and machine.is_waiting_to_join and machine.name not in self.names:
                machine.join_etcd()

    def remove(self, member_id):
        """Unlike etcd, this does not protect quorum, so that only the guards under test do."""
        if member_id not in [member.id for member in self.members]:
            raise RpcError(Code.NOT_FOUND, f"failed to remove member {member_id}: etcdserver: member not found")
        self.members = [member for member in self.members if member.id != member_id]

    def forfeit(self, member):
        if self.leader == member:
            self.preferred_leader = next((other for other in self._active_voters() if other != member), None)

    def _active_voters(self):
        active = [machine.member for machine in self._machines.values() if machine.reaches_etcd_peers]
        return [member for member in self.members if member in active and not member.is_learner]
