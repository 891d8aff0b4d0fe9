"""Rules for adding a deployed chart or folder to ``manifests.bootstrapOnly``."""

from collections.abc import Iterable, Iterator

from talos_stacks.clients.talos.manifests import declared, dropped_objects, named_objects
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.kubernetes_secrets import secret_key, secret_objects

from .change import StackChange

_PATH = ("manifests", "bootstrapOnly")


def check_handover(change: StackChange) -> Iterator[Finding]:
    """Reject a handover after which an object would be pruned, or a held control plane would create it again."""
    released = change.plan.bootstrap_objects
    if not released:
        return
    objects = [item for items in released.values() for item in items]
    kept_secrets = {secret_key(item) for item in objects if item.get("kind") == "Secret"}
    control_planes = [(declared(old.text).manifests, node) for old, node in change.control_planes]
    origins, written = change.state.secret_origins, secret_objects(change.plan.secret_manifests, {})
    leaving = released.keys() & set(origins.values()).union(*(manifests for manifests, _ in control_planes))
    sources = [
        source
        for source in change.topology.manifests.bootstrap_only
        if any(_comes_from(manifest, [source]) for manifest in leaving)
    ]
    reduced = {
        origin
        for key, origin in origins.items()
        if _comes_from(origin, sources) and key not in written and key not in kept_secrets
    }
    for manifests, node in control_planes if sources else ():
        remaining = declared(change.render_text(node)).manifests
        deployed = {
            name: text for name, text in manifests.items() if name not in remaining and _comes_from(name, sources)
        }
        reduced |= {name for name, text in deployed.items() if dropped_objects(named_objects(text), objects)}
        if deployed and node.hold:
            message = f"cannot take {join_names(deployed)} out of the machine config of {node.name}, which is held"
            yield Finding.at(_PATH, NOTHING, message, f"make this change once {node.name} is no longer held")
    if reduced:
        message = f"hands over {join_names(sorted(reduced))} without some deployed objects, which would be deleted"
        hint = "undo the change of the chart or folder, and make it after this update"
        yield Finding.at(_PATH, NOTHING, message, hint)


def _comes_from(manifest: str, sources: Iterable[str]) -> bool:
    """Return whether a manifest comes from one of these charts or folders, whose name it starts with."""
    return any(f"{manifest}-".startswith(f"{source}-") for source in sources)
