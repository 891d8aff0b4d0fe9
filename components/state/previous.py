"""The raw resources that the previous update left in the state."""

import shlex
from collections.abc import Callable, Sequence

import pulumi
from pulumi.runtime import mocks, settings
from pulumi.runtime.proto.resource_pb2 import RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import UNKNOWN_COMMAND, invocations
from talos_stacks.state import Resource, StateIndex, urn_name
from talos_stacks.state.report import ProgramReport, send

from ..runtime.sdk import is_inline_program
from .guards import is_newer_state

Migration = Callable[[pulumi.StateMigrationArgs], pulumi.StateMigrationResult | None]


class StateReader:
    """The undecoded resources of a component and its children. ``StateIndex`` reads them."""

    resources: Sequence[Resource] = ()

    def __init__(self) -> None:
        """Raise ``pulumi.RunError`` under Pulumi's own mocks, where the SDK would ask for a newer Pulumi CLI."""
        is_mocked = isinstance(settings.get_monitor(), mocks.MockMonitor)
        if is_mocked and not settings.monitor_supports_feature(RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS):
            raise pulumi.RunError(
                "`pulumi.runtime.set_mocks` lacks the state migrations that this component needs; run the program with"
                " `talos_stacks.run_with_mocks`, which also takes your mocks (docs/how-to/library.md#test-your-program)"
            )

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Store the state. This is a state migration that changes nothing."""
        self.resources = args.old_state

    @property
    def has_secrets(self) -> bool:
        """Whether the state has the machine secrets."""
        return bool(StateIndex(self.resources).outputs(tokens.SECRETS))

    def read_during(self, migration: Migration, *later: Migration) -> Migration:
        """Return one migration that stores the state and then runs these, which must not rename resources.

        Pulumi would transfer and log the whole state for each migration that is registered separately.
        """

        def read_and_migrate(args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
            self.read(args)
            if is_newer_state(self.resources):  # The program rejects it, and must leave it as it is.
                return None
            result = None
            for step in (migration, *later):
                current = pulumi.StateMigrationArgs(args.urn, result.new_state) if result else args
                result = step(current) or result
            return result

        return read_and_migrate


def require_state_migrations() -> None:
    """Raise ``pulumi.RunError`` if Pulumi's command is unknown, or is one that will run no migration."""
    commands = invocations(pulumi.get_stack())
    if is_inline_program():  # A Pulumi that has started its caller works on another stack.
        commands = [command for command in commands if command.client]
    if not commands and isinstance(settings.get_monitor(), ResourceMonitorStub):
        raise pulumi.RunError(UNKNOWN_COMMAND)
    for command in commands:
        if command.operation in ("refresh", "destroy"):
            raise pulumi.RunError(
                f"nothing was changed: `pulumi {command.operation} --run-program` does not show the state to the"
                " program, which would treat the stack as new; omit --run-program, and unset PULUMI_RUN_PROGRAM"
            )


def renamed_cluster_error(urn: str, old_name: str) -> pulumi.RunError:
    """Report a component whose VMs are in the state below its previous name, and return the error.

    Pulumi passes a component only its own state, and an alias would need the old name before any state can be read.
    """
    prefix, name = urn.removesuffix(urn_name(urn)), urn_name(urn)
    send(ProgramReport(renamed_to=name))
    command = shlex.join(["pulumi", "state", "rename", prefix + old_name, name])
    return pulumi.RunError(
        f"nothing was changed: the state has this cluster's VMs under another name than {name}, so their disks cannot"
        " be compared with the stack file; restore the previous name, use the command `talos-stacks up`, or first"
        f" run: {command}"
    )
