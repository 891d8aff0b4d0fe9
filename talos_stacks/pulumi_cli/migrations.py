"""Detect and run the program's state migrations separately from an update.

Pulumi rejects a migration that changes the state in any run with --save-plan, --plan, --replace, --target or --exclude
(pkg/resource/deploy/state_migration.go, v3.274.1).
"""

import os
import re

from talos_stacks.internal_variables import ONLY_STATE
from talos_stacks.pulumi_cli.lock_holders import require_unlocked
from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack, combined_output
from talos_stacks.topology.state_check import RESULT_PREFIX

_RESULT = re.compile(f"{re.escape(RESULT_PREFIX)}(.+)")


def pending_changes(stack: PulumiStack) -> str:
    """Describe what the next update does that an update plan cannot hold, such as "renews a client certificate".

    This only reads. The result is empty if there is nothing, and also if the program fails, as the next run shows why.
    """
    result = _RESULT.search(_run_state_check(stack, "preview"))
    return result[1].strip() if result else ""


def migrate(stack: PulumiStack) -> None:
    """Run the state migrations that are due, without changing any node. Raises PulumiError."""
    require_unlocked(stack)
    output = _run_state_check(stack, "up", "--yes", "--skip-preview")
    if not _RESULT.search(output):
        raise PulumiError(output)


def _run_state_check(stack: PulumiStack, *command: str) -> str:
    return combined_output(
        stack.run(*command, environment=with_language_host(os.environ | {ONLY_STATE: "yes"}, stack.executable))
    )
