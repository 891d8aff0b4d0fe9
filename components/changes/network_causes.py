"""Name the patches and stack file keys behind a node's network change."""

from collections.abc import Iterable

from talos_stacks.findings import join_names, parse_path
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.checks.expected_settings import UNAPPLIED_CHECKS, Setting
from talos_stacks.machineconfig.diff import Change
from talos_stacks.machineconfig.network_changes import subject_of
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machineconfig.provenance.trace import Origin
from talos_stacks.machinery import Configuration


def describe_causes(
    changes: Iterable[Change], facts: NodeFacts, running: Configuration, lookup: SourceLookup
) -> list[str]:
    """Return each patch with its first changed line and the stack file keys behind it, and then the removals."""
    settings = [setting for find in UNAPPLIED_CHECKS.values() for setting in find(facts) if setting.key]
    has_own_link = getattr(facts.node, "link", None) is not None
    traced = [(change, lookup.origin_of(facts.node.name, change)) for change in changes]

    def name_keys(found: Iterable[Setting]) -> str:
        keys = dict.fromkeys(
            "platform.link" if setting.key == "link" and not has_own_link else setting.key for setting in found
        )
        files = dict.fromkeys(lookup.file_of(parse_path(key)) for key in keys)
        return f"{join_names(keys)} in {join_names(files)}" if keys else ""

    def describe_patch(origin: Origin) -> str:
        keys = name_keys(setting for setting in settings if setting.patch == origin.file and not setting.is_in(running))
        return f"{keys} through {origin}" if keys else str(origin)

    def describe_removal(subject: str) -> str:
        keys = name_keys(setting for setting in settings if setting.forms[0].document == subject)
        return f"the removal of a value from {subject}" + (f", which follows {keys}" if keys else "")

    patches = {origin.file: origin for _, origin in reversed(traced) if origin}
    replaced = {change.document.partition("/")[0] for change, origin in traced if origin}
    removed = (subject_of(change) for change, _ in traced if change.document.partition("/")[0] not in replaced)
    return [
        *(describe_patch(patches[file]) for file in sorted(patches)),
        *map(describe_removal, dict.fromkeys(removed)),
    ]
