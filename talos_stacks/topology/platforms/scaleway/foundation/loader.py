"""From the stack file's raw value to a foundation, or to everything that is wrong with it at once."""

from talos_stacks.topology.error_recovery import Draft
from talos_stacks.topology.loader import TopologyError
from talos_stacks.topology.model import Model
from talos_stacks.topology.parsing import apply, parse
from talos_stacks.topology.platforms.scaleway.foundation.rules import RULES
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation


class _Key(Model):
    """The place in the stack file that all others begin with."""

    foundation: Foundation


def load_foundation(raw: object) -> Foundation:
    """Check the value of the key ``foundation`` of a stack file. Raises TopologyError with every fault of it."""
    draft = Draft({"foundation": raw})
    faults, found = parse(draft, _Key)
    if found is not None:
        faults += apply(RULES, found.foundation, draft)[0]
    if faults or found is None:
        raise TopologyError(dict.fromkeys(faults))
    return found.foundation
