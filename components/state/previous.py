"""The raw resources that the previous update left in the state."""

from collections.abc import Callable, Sequence

import pulumi

from talos_stacks.pulumi_state import Resource, of_type

MACHINE_SECRETS = "talos:machine/secrets:Secrets"

Migration = Callable[[pulumi.StateMigrationArgs], pulumi.StateMigrationResult | None]


class PreviousState:
    """The resources of ``Cluster`` and its children, which the platforms compare their machines and disks with."""

    resources: Sequence[Resource] = ()

    def read_during(self, migration: Migration) -> Migration:
        """Wrap a migration so that it also stores the state. A separate one would transfer the whole state again."""

        def read_and_migrate(args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
            self.resources = args.old_state
            return migration(args)

        return read_and_migrate

    @property
    def has_secrets(self) -> bool:
        """Whether the state has the machine secrets."""
        return any(resource.get("outputs") for resource in of_type(self.resources, MACHINE_SECRETS))
