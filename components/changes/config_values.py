"""Show users of plain Pulumi the values that change in the machine configs. Pulumi hides a whole config as a secret."""

import pulumi

from talos_stacks.lifecycle.updates.differences import comparable_configs
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.provenance.lookup import SourceLookup, cause_finder
from talos_stacks.machineconfig.value_changes import (
    ValueChange,
    format_value_change,
    join_document_changes,
    merge_value_changes,
    node_effects,
    value_changes,
)
from talos_stacks.machinery import Bundle
from talos_stacks.topology import Node

from ..runtime.messages import api_outage_suffix
from ..runtime.plan_notes import PlanNote, log_note


class ConfigValues:
    """Collects the redacted changes of each node, and logs those that nodes share only once."""

    def __init__(self, plan: Plan, bundle: pulumi.Output[Bundle], causes: SourceLookup) -> None:
        self._plan = plan
        self._bundle = bundle
        self._causes = causes
        self._changes: dict[str, list[ValueChange]] = {node.name: [] for node in plan.topology.nodes}

    async def add(self, node: Node, applied: str, desired: str) -> None:
        """Compare a node's config in the state with its new one."""
        topology = self._plan.topology
        bundle = await self._bundle.future()
        assert bundle is not None  # noqa: S101 - the new config was generated from it
        old, new = comparable_configs(self._plan, node, bundle, applied=applied, desired=desired)
        predicted = node_effects(topology, node, old.documents, new.documents, upgrades=topology.installs(node))
        cause = cause_finder(lambda: self._causes.table_of(node.name), None)
        self._changes[node.name] = value_changes(old, new, predicted, cause)

    def log(self) -> None:
        """Log each change. Control characters are replaced, because they could clear the lines above in a terminal."""
        for change in join_document_changes(merge_value_changes(self._changes)):
            outage = api_outage_suffix(self._plan.topology, change.machines) if change.impact is Impact.REBOOT else ""
            line = format_value_change(change, outage)
            log_note(PlanNote("".join(character if character.isprintable() else "?" for character in line)))
