"""Find the resources that the running Pulumi command was told to replace. Only its command line has them."""

import re
from collections.abc import Iterable

from talos_stacks.pulumi_cli.invocation import option_values
from talos_stacks.pulumi_state import StateResource


def replace_targets() -> list[str]:
    """Return the URNs and URN patterns to replace."""
    return option_values("--replace", "--target-replace")


def is_replacement_requested(resource: StateResource, targets: Iterable[str]) -> bool:
    """Return whether a resource is tainted, or is among the ``replace_targets``."""
    return resource.is_tainted or is_targeted(resource.urn, targets)


def is_targeted(urn: str, targets: Iterable[str]) -> bool:
    """Return whether a target matches. As in Pulumi, ``*`` stands for any text without a colon, and ``**`` for any."""
    patterns = (re.escape(target).replace(r"\*\*", ".*").replace(r"\*", "[^:]*") for target in targets)
    return any(re.fullmatch(pattern, urn) for pattern in patterns)
