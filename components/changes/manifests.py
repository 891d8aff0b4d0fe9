"""What a change of manifests does to Kubernetes, said before it is done: in a preview already."""

from collections.abc import Iterator, Mapping
from typing import Any

import pulumi

from talos_stacks.clients.talos.manifests import objects_of
from talos_stacks.lifecycle.manifests.spec import REMOVED, changes
from talos_stacks.versions import read_version

_INVENTORY = 12
"""The last minor version of Talos that does not note what it has made."""
_FIRST = (
    "the manifests of the machines are brought to this cluster for the first time: edits that Talos never applied are"
    " applied now, and changes that somebody made by hand to what Talos made may be undone"
)
_DELETED = "deleted from Kubernetes, unless somebody else took it over"
_STAYS = "Talos before 1.13 did not note what it made, so this stays in Kubernetes"


def telling() -> pulumi.ResourceHookBinding:
    """Return the hook that looks at the change of the resource before it is made. One that fails stops nothing."""
    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    hook = pulumi.ResourceHook("what becomes of manifests", _tell, options)
    return pulumi.ResourceHookBinding(before_create=[hook], before_update=[hook])


async def _tell(args: pulumi.ResourceHookArgs) -> None:
    old, new, seen = [
        await pulumi.Output.from_input(side or {}).future() or {}
        for side in (args.old_inputs, args.new_inputs, args.old_outputs)
    ]
    if not args.old_inputs:
        if new.get("living"):
            pulumi.log.warn(_FIRST)
        return
    # What was made before Talos kept an inventory, and is in no manifest when it begins one, never gets into it.
    versions = [read_version(side.get("talos")) for side in (old, new)]
    fate = _DELETED if all(each and each.contract.after(_INVENTORY) for each in versions) else _STAYS
    for line in (*_of_manifests(old.get("manifests") or {}, new.get("manifests") or {}, fate), *_of_drift(seen)):
        pulumi.log.info(line)


def _of_manifests(old: Mapping[str, Any], new: Mapping[str, Any], fate: str) -> Iterator[str]:
    stays = {each for text in new.values() for each in objects_of(str(text))}
    for name, how in changes(old, new).items():
        made = objects_of(str(old.get(name, "")))
        gone = [each for each in made if each not in stays]
        if how == REMOVED and not made:
            gone = ["what it made"]  # its text is not on record
        yield f"manifest {name}: {how}{f'; {fate}: ' if gone else ''}{', '.join(gone)}"


def _of_drift(seen: Mapping[str, Any]) -> Iterator[str]:
    for each, what in (seen.get("drift") or {}).items():
        yield f"{each} {what}"
