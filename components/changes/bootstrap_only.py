"""Rules for adding a deployed chart or folder to ``manifests.bootstrapOnly``."""

from collections.abc import Iterator

from talos_stacks.clients.talos.manifests import declared, display_name, objects_of
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.bootstrap_manifests import bootstrap_objects

from .change import StackChange

_PATH = ("manifests", "bootstrapOnly")


def check_handover(change: StackChange) -> Iterator[Finding]:
    """Reject a handover after which an object would be pruned, or a held control plane would create it again."""
    released = bootstrap_objects(change.plan.bootstrap_manifests, {})
    if not released:
        return
    kept = {display_name(item) for objects in released.values() for item in objects}
    reduced: set[str] = set()
    for applied, node in change.existing_nodes:
        if not node.is_controlplane:
            continue
        deployed = {name: text for name, text in declared(applied.text).manifests.items() if name in released}
        reduced |= {name for name, text in deployed.items() if not kept.issuperset(objects_of(text))}
        if deployed and node.hold:
            message = f"cannot take {join_names(deployed)} out of the machine config of {node.name}, which is held"
            yield Finding.at(_PATH, NOTHING, message, f"make this change once {node.name} is no longer held")
    if reduced:
        message = f"hands over {join_names(sorted(reduced))} without some deployed objects, which would be deleted"
        hint = "undo the change of the chart or folder, and make it after this update"
        yield Finding.at(_PATH, NOTHING, message, hint)
