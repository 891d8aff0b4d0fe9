"""Check patches a second time, with the real values of their secrets."""

from collections.abc import Mapping, Sequence

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks import check_all
from talos_stacks.machineconfig.checks.secrets import MARKER
from talos_stacks.machineconfig.model import Patch, redact_finding
from talos_stacks.topology import Topology


def check_secret_values(topology: Topology, patches: Mapping[str, Sequence[Patch]], message: str) -> list[Finding]:
    """Return the errors in the nodes' resolved patches. ``message`` replaces their text, which could hold a secret.

    The stack file has no secret, so its values are named only if no patch has an error. A marker in a secret's
    value is only text.
    """
    errors = [error for error in check_all(topology, patches, complete=False).errors if error.check != MARKER]
    causes = [error for error in errors if not error.location.is_in_stack_file] or errors
    all_patches = [patch for node_patches in patches.values() for patch in node_patches]
    redacted = (redact_finding(error, message, all_patches) for error in causes)
    return sorted(redacted, key=str)  # The checks follow the order of map keys, which would reveal a secret one.
