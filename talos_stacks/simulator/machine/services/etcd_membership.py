"""Record the etcd membership of a Talos or kubeadm machine in the journal."""

from typing import Protocol, Unpack

from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError
from talos_stacks.simulator.machine.pki import CertificateAuthority


class Host(Protocol):
    """The machine that runs the member. ``member`` is the ID in its etcd data, or 0 without data."""

    member: int

    @property
    def name(self) -> str:
        """The machine's name in the lab."""

    def record(self, event: JournalEvent, **fields: Unpack[Details]) -> None:
        """Write to the journal."""


class MembershipRecorder:
    """Records each change of a member's state once. ``members`` maps member IDs to machine names for the whole lab."""

    def __init__(self, host: Host, members: dict[int, str], authority: CertificateAuthority) -> None:
        """The member starts as down. ``authority`` is the etcd CA, which identifies the cluster."""
        self._host, self._members = host, members
        self.cluster = f"etcd-{authority.fingerprint[:16]}"
        self._up = self._healthy = False

    def set_member_id(self, member: int) -> None:
        """Store the member's ID."""
        self._host.member = member
        self._members[member] = self._host.name

    def record_up(self) -> None:
        """Record that the member is running."""
        if not self._up:
            self._up = True
            self._host.record(JournalEvent.ETCD_UP, cluster=self.cluster)

    def record_down(self, reason: str) -> None:
        """Record that the member has stopped."""
        if self._up:
            self._host.record(JournalEvent.ETCD_DOWN, cluster=self.cluster, why=reason)
        self._up = self._healthy = False

    def record_left(self, member: int) -> None:
        """Record that this or another member was removed. Only the first machine to notice records it."""
        if member in self._members:
            name = self._members.pop(member)
            self._host.record(JournalEvent.ETCD_LEFT, cluster=self.cluster, member=name, id=f"{member:016x}")

    async def check_health(self, client: EtcdClient) -> bool:
        """Return whether the member has quorum, and record the cluster ID and revision when it becomes healthy."""
        try:
            header = await client.header()
        except EtcdError:
            self._healthy = False
            return False
        if not self._healthy:
            self._healthy = True
            cluster_id, revision = f"{int(header['cluster_id']):016x}", int(header["revision"])
            self._host.record(JournalEvent.ETCD_HEALTHY, cluster=self.cluster, id=cluster_id, revision=revision)
        return True
