"""Detect and run the program's state migrations separately from an update.

Pulumi rejects a migration that changes the state in any run with --save-plan, --plan, --replace, --target or --exclude
(pkg/resource/deploy/state_migration.go, v3.274.1).
"""

from talos_stacks.core.internal_variables import ONLY_STATE
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.lock_holders import require_unlocked
from talos_stacks.engine.preview import run_program
from talos_stacks.engine.stack import PulumiStack, combined_output


def pending_changes(stack: PulumiStack) -> str:
    """Describe what the next update does that an update plan cannot hold, such as "renews a client certificate".

    This only reads. The result is empty if there is nothing, and also if the program fails, as the next run shows why.
    Raises PulumiError for the program of another release.
    """
    _, report = run_program(stack, ["preview"], {ONLY_STATE: "yes"})
    return " and ".join(report.unplannable)


def migrate(stack: PulumiStack) -> None:
    """Run the state migrations that are due, without changing any node. Raises PulumiError."""
    require_unlocked(stack)
    result, report = run_program(stack, ["up", "--yes", "--skip-preview"], {ONLY_STATE: "yes"})
    if not report.unplannable:
        raise PulumiError(combined_output(result))
