"""Reject the changes to a foundation after which the Pulumi state would not describe it."""

from collections.abc import Iterator, Sequence

from talos_stacks.findings import Finding
from talos_stacks.pulumi_state import Resource, StateIndex, tokens
from talos_stacks.topology.platforms.scaleway.foundation import Foundation


def check_changes(settings: Foundation, state: Sequence[Resource]) -> Iterator[Finding]:
    """Reject another PostgreSQL version.

    For an upgrade, the provider copies the database to a new instance and deletes the old one. Pulumi cannot change an
    ID in an update, so the user, the database and the privilege would still refer to the deleted instance.
    """
    database = settings.database
    if database is None or database.id:
        return
    for instance in StateIndex(state).existing(tokens.SCALEWAY_DATABASE).values():
        version = str(instance.outputs.get("engine", "")).rpartition("-")[2]
        if version not in ("", str(database.postgresql)) and not instance.is_external:
            message = f"differs from the database's version {version}, and an upgrade gives the database another ID"
            hint = f"restore {version}, or see docs/how-to/scaleway.md#upgrade-the-database"
            yield Finding.at(("foundation", "database", "postgresql"), database.postgresql, message, hint)
