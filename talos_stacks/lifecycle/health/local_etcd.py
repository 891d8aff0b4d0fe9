"""What a control plane's Talos reports about its own etcd, in the same terms for every version.

Up to 1.14, the service ``etcd`` exists from the boot on. It is Preparing while it waits to be bootstrapped or to join,
and Failed if either fails. From 1.15, the service exists only once etcd is about to start, and the resource
EtcdMembershipStatus has everything before that (controllers/etcd/membership.go).
"""

from dataclasses import dataclass
from typing import override

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.errors import redact
from talos_stacks.clients.talos.models import EtcdMembership, MembershipPhase, Service
from talos_stacks.machinery.releases.talos_features import reports_etcd_membership

JOIN_FAILURE = "failed to build initial etcd cluster"
"""The error of an etcd service that has tried to join for 30 minutes (Talos 1.14: services/etcd.go)."""
_RECOVERY_FAILURE = "failed to recover etcd from the snapshot"
_WITHOUT_SERVICE = {
    MembershipPhase.PREPARING: "Talos is waiting for etcd's volume and certificates",
    MembershipPhase.JOINING: "the node is waiting to join etcd or to be bootstrapped",
    MembershipPhase.LEFT: "the node has left etcd, and joins again only after a reboot",
}


@dataclass(frozen=True)
class LocalEtcd:
    """The etcd of one node. ``membership`` is None up to Talos 1.14, and while the service runs."""

    address: str
    service: Service | None
    membership: EtcdMembership | None = None

    @property
    def running(self) -> Service | None:
        """The service, if its process runs."""
        return self.service if self.service and self.service.state == "Running" else None

    @property
    def has_joined(self) -> bool:
        """Whether Talos counts the node as a member and rejects a bootstrap, although etcd may have no data yet."""
        if self.membership is None:
            return False
        return bool(self.membership.member_id) or self._is_in(MembershipPhase.LEARNER, MembershipPhase.MEMBER)

    @property
    def awaits_bootstrap(self) -> bool:
        """Whether the node has mounted etcd's volume, and is ready to be bootstrapped or to join."""
        if self.membership is None:
            return self.service is not None and self.service.state == "Preparing"
        return self._is_in(MembershipPhase.JOINING) and not self.has_joined and not self.failure

    @property
    def failure(self) -> str:
        """Why etcd never started: it could not join or restore a snapshot, or has left. A reboot clears this.

        etcd's volume is mounted by then, so a missing data file means that there is no data.
        """
        if self.membership is None:
            service = self.service
            return service.message if service and service.state == "Failed" and "pre stage" in service.message else ""
        if self._is_in(MembershipPhase.LEFT):
            return _WITHOUT_SERVICE[MembershipPhase.LEFT]
        error = self.membership.error
        # Talos appends the error of its latest attempt to join.
        return error.partition("; ")[0] if error.startswith(_RECOVERY_FAILURE) else ""

    @property
    def has_given_up_joining(self) -> bool:
        """Whether only a reboot makes the node try again. From 1.15, it tries for ever."""
        return self.membership is None and JOIN_FAILURE in self.failure

    @property
    def is_waiting_for_boot(self) -> bool:
        """Whether Talos holds etcd back for something else, such as the clock."""
        is_waiting = self.service is not None and self.service.state == "Waiting"
        return is_waiting or self._is_in(MembershipPhase.PREPARING)

    @property
    def is_before_launch(self) -> bool:
        """Whether Talos has not decided to start etcd, so that no service shows its state or pulls its image."""
        return self._is_in(*_WITHOUT_SERVICE)

    @property
    def hint(self) -> str:
        command = "get etcdmembershipstatus -o yaml" if self.is_before_launch else "service etcd"
        return f"see `talosctl -n {self.address} {command}`"

    @override
    def __str__(self) -> str:
        if self.membership and self.is_before_launch:
            return redact(": ".join(filter(None, (_WITHOUT_SERVICE[self.membership.phase], self.membership.error))))
        if self.service is None:
            return "the node has no etcd service yet"
        return f"etcd is {self.service.state}: {self.service.message}"

    def _is_in(self, *phases: MembershipPhase) -> bool:
        return self.membership is not None and self.membership.phase in phases


async def read_local_etcd(client: Client) -> LocalEtcd:
    """Query a control plane. This works with every role. Raises TalosError."""
    local = LocalEtcd(client.address, (await client.services()).get("etcd"))
    if local.running:
        return local
    talos = (await client.version()).release
    if talos is None or not reports_etcd_membership(talos):
        return local
    return LocalEtcd(client.address, local.service, await client.etcd_membership())
