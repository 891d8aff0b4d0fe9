"""Validate the raw ``foundation`` value of a stack file, reporting all errors at once."""

from talos_stacks.findings import Finding
from talos_stacks.topology.error_recovery import Draft
from talos_stacks.topology.key_tree import key_tree
from talos_stacks.topology.loader import TopologyError
from talos_stacks.topology.misplaced_keys import find_misplaced, with_misplaced
from talos_stacks.topology.model import Model
from talos_stacks.topology.parsing import parse, run_rules
from talos_stacks.topology.platforms.scaleway.foundation.rules import RULES
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation


class FoundationRoot(Model):
    """Wraps the foundation, so that the path of every finding starts with ``foundation``."""

    foundation: Foundation


def load_foundation(raw: object) -> Foundation:
    """Validate the ``foundation`` value of a stack file. Raise TopologyError with all of its errors."""
    draft = Draft({"foundation": raw})
    errors, root = parse(draft, FoundationRoot)
    if root is not None:
        errors += run_rules(RULES, root.foundation, draft)[0]
    misplaced = find_misplaced(draft.raw, key_tree(FoundationRoot))
    if errors or misplaced or root is None:
        raise TopologyError(with_misplaced(misplaced, dict.fromkeys(errors)))
    return root.foundation


def foundation_warnings(foundation: Foundation) -> list[Finding]:
    """Return the warnings about a valid foundation."""
    return [finding for rule in RULES if rule.warning for finding in rule.check(foundation)]
