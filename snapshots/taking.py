"""A snapshot of a living cluster, from one of its members to the place where it is kept."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from snapshots.errors import SnapshotError
from snapshots.places import Place
from snapshots.sealing import seal
from talosapi import Credentials, TalosError, etcd
from talosapi.fleet import Fleet, Machine
from talosapi.members import Etcd, View
from talosapi.waiting import Patience


@dataclass(frozen=True)
class Taken:
    """A snapshot that is kept: where, from which member, how many bytes in clear, and the hash at its end."""

    where: str
    member: str
    size: int
    sha256: str

    def __str__(self) -> str:
        """One line."""
        return f"snapshot of etcd from {self.member} ({self.size} bytes, sha256 {self.sha256[:16]}) in {self.where}"


async def take(
    cluster: str,
    planes: Sequence[Machine],
    credentials: Credentials,
    place: Place,
    recipients: Sequence[str],
    *,
    patience: Patience,
    name: str = "",
) -> Taken:
    """Take a snapshot from a healthy voter, check it, encrypt it to the recipients, and keep it in the place.

    It is named by cluster and time unless ``name`` is given. A member that breaks off is left for the next one. Raises
    SnapshotError; then there is nothing under the name.
    """
    name = name or f"{cluster}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}.db.age"
    failed = list[str]()
    async with patience.fleet(credentials) as fleet:
        for voter in await _voters(fleet, planes):
            client = await fleet.client(voter)
            try:
                with place.writing(name) as file:
                    database = await seal(client.etcd_snapshot(), recipients, file)
            except TalosError as error:
                failed.append(str(error))
                continue
            return Taken(place.named(name), voter.name, database.size, database.sha256)
    raise SnapshotError("\n".join(["no member of etcd gave a whole snapshot", *failed]))


async def _voters(fleet: Fleet, planes: Sequence[Machine]) -> list[View]:
    """Return the control planes whose members vote and are well, the leader last: it has the most to do."""
    views = await etcd.views(fleet, planes)
    found = [seat.view for seat in Etcd.of(views).voters if seat.view and seat.view.in_file and seat.up]
    if not found:
        said = [f"{view.name}: {view.said}" for view in views if view.said]
        raise SnapshotError("\n".join(["no member of etcd that votes is well, so there is no snapshot", *said]))
    return sorted(found, key=lambda view: view.leads)
