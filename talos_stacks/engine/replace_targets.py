"""Find the resources that the running Pulumi command was told to replace. Only its command line has them."""

import re
from collections.abc import Iterable, Sequence

from talos_stacks.core import tokens
from talos_stacks.engine.flags import flag_values, without_flag
from talos_stacks.engine.invocation import option_values
from talos_stacks.state import StateIndex, StateResource


def replace_targets() -> list[str]:
    """Return the URNs and URN patterns to replace."""
    return option_values("--replace", "--target-replace")


def is_replacement_requested(resource: StateResource, targets: Iterable[str]) -> bool:
    """Return whether a resource is tainted, or is among the ``replace_targets``."""
    return resource.is_tainted or is_targeted(resource.urn, targets)


def named_for_replacement(flags: Sequence[str], state: StateIndex) -> list[StateResource]:
    """Return the resources whose URNs the options of an update give to ``--replace``."""
    urns = flag_values(flags, "--replace")
    return [item for item in state if item.urn in urns and not item.is_superseded]


def tolerating_deletion(flags: Sequence[str], state: StateIndex) -> list[str]:
    """Return the options of an update, with a pattern for each platform resource that it is to replace.

    The update's refresh drops a resource that is gone. Pulumi then rejects its URN, but not a pattern that matches only
    that URN (``checkTargets`` in pkg/resource/deploy/deployment_executor.go), and creates the resource again.
    """
    for item in named_for_replacement(flags, state):
        if item.package not in tokens.NODE_PACKAGES:
            pattern = item.urn.replace("urn:pulumi:", "urn:pulumi*:", 1)
            flags = [*without_flag(flags, "--replace", item.urn), "--replace", pattern]
    return list(flags)


def is_targeted(urn: str, targets: Iterable[str]) -> bool:
    """Return whether a target matches. As in Pulumi, ``*`` stands for any text without a colon, and ``**`` for any."""
    patterns = (re.escape(target).replace(r"\*\*", ".*").replace(r"\*", "[^:]*") for target in targets)
    return any(re.fullmatch(pattern, urn) for pattern in patterns)
