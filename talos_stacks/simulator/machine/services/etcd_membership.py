"""One machine's place in an etcd cluster, as the journal tells it; the same for Talos and for kubeadm."""

from typing import Protocol

from talos_stacks.simulator.machine.pki import Authority
from talos_stacks.simulator.machine.services.etcd_client import EtcdError, Gateway


class Host(Protocol):
    """The machine: ``member`` is the id that its data has, 0 without any."""

    member: int

    @property
    def name(self) -> str:
        """What people call it."""
        ...

    def record(self, event: str, **fields: object) -> None:
        """Write to the journal."""
        ...


class Membership:
    """Owns what was last said of this member. ``members`` are the machines' names by member id, of a whole world."""

    def __init__(self, host: Host, members: dict[int, str], authority: Authority) -> None:
        """Begin with a member that is down; the members of a cluster have certificates of one ``authority``."""
        self._host, self._members = host, members
        self.cluster = f"etcd-{authority.fingerprint[:16]}"
        self._up = self._healthy = False

    def is_member(self, member: int) -> None:
        """It has this id."""
        self._host.member = member
        self._members[member] = self._host.name

    def up(self) -> None:
        """It runs."""
        if not self._up:
            self._up = True
            self._host.record("etcd-up", cluster=self.cluster)

    def down(self, why: str) -> None:
        """It runs no more."""
        if self._up:
            self._host.record("etcd-down", cluster=self.cluster, why=why)
        self._up = self._healthy = False

    def left(self, member: int) -> None:
        """A member, this one or another, was taken out of the cluster; whoever sees it first tells."""
        if member in self._members:
            name = self._members.pop(member)
            self._host.record("etcd-left", cluster=self.cluster, member=name, id=f"{member:016x}")

    async def check(self, gateway: Gateway) -> bool:
        """Whether a majority answers this member; what it answers first is on the journal."""
        try:
            header = await gateway.header()
        except EtcdError:
            self._healthy = False
            return False
        if not self._healthy:
            self._healthy = True
            seen = {"id": f"{int(header['cluster_id']):016x}", "revision": int(header["revision"])}
            self._host.record("etcd-healthy", cluster=self.cluster, **seen)
        return True
