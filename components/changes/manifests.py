"""Report what a change of the bootstrap manifests will do in Kubernetes."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.clients.talos.machine_config import dropped_objects, named_objects
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.manifests.spec import ADDED, DATA_KINDS, REMOVED, UNLISTED, changes, released_control_planes
from talos_stacks.machineconfig.kubernetes_secrets import secret_key
from talos_stacks.machinery.releases.talos_features import has_manifest_inventory
from talos_stacks.machinery.releases.versions import parse_tag

_FIRST_SYNC = (
    "the bootstrap manifests are synced to this cluster for the first time: changes that Talos never applied are"
    " applied now, and manual changes to objects that Talos created may be reverted"
)
_PRUNED = "deleted from Kubernetes, unless it holds data or another manager has taken it over"
_ORPHANED = "Talos before 1.13 kept no inventory, so this stays in Kubernetes"


def manifest_hooks(held_control_planes: Sequence[str] = ()) -> pulumi.ResourceHookBinding:
    """Return the hook that reports a change of the Manifests resource. It also runs in a preview, and never fails."""

    async def report(args: pulumi.ResourceHookArgs) -> None:
        await _report(args, held_control_planes)

    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    hook = pulumi.ResourceHook("report manifest changes", report, options)
    return pulumi.ResourceHookBinding(before_create=[hook], before_update=[hook])


def secret_hooks(*, is_new_cluster: bool) -> pulumi.ResourceHookBinding:
    """Return the hook that names the Secrets that an update writes. It also runs in a preview, and never fails."""
    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    hook = pulumi.ResourceHook("report Secret changes", _report_secrets, options)
    return pulumi.ResourceHookBinding(before_create=[] if is_new_cluster else [hook], before_update=[hook])


def bootstrap_hooks() -> pulumi.ResourceHookBinding:
    """Return the hook that says what a change of ``manifests.bootstrapOnly`` does. It also runs in a preview."""
    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    hook = pulumi.ResourceHook("report bootstrap-only manifests", _report_bootstrap_only, options)
    return pulumi.ResourceHookBinding(before_create=[hook], before_update=[hook])


async def _report_bootstrap_only(args: pulumi.ResourceHookArgs) -> None:
    old, new = args.old_inputs or {}, args.new_inputs or {}
    added = [name for name in new["names"] if name not in old.get("names", ())]
    if added and new.get("isNew") is False:
        pulumi.log.warn(
            f"manifests.bootstrapOnly: {join_names(added)}: this cluster is not new, so `up` neither creates nor"
            " changes these objects; if they were never installed, first run `up` without that entry"
        )


async def _report_secrets(args: pulumi.ResourceHookArgs) -> None:
    old = (await _resolve(args.old_inputs)).get("secrets") or {}
    new = (await _resolve(args.new_inputs)).get("secrets") or {}
    for name, change in changes(old, new).items():
        if change != REMOVED:  # the hook of the Manifests reports that
            pulumi.log.info(f"Secret {name}: {change}")


async def _resolve(properties: Mapping[str, Any] | None) -> Mapping[str, Any]:
    return await pulumi.Output.from_input(properties or {}).future() or {}


async def _report(args: pulumi.ResourceHookArgs, held: Sequence[str] = ()) -> None:
    old = await _resolve(args.old_inputs)
    new = await _resolve(args.new_inputs)
    outputs = await _resolve(args.old_outputs)
    if not args.old_inputs:
        if new.get("living"):
            pulumi.log.warn(_FIRST_SYNC)
        return
    if new.get("manifests") is None:  # A preview does not know the config of a control plane.
        return
    # An object never enters the inventory if it is removed from the manifests before Talos starts keeping one.
    versions = [parse_tag(inputs.get("talos") or "") for inputs in (old, new)]
    has_inventory = all(version and has_manifest_inventory(version) for version in versions)
    outcome = _PRUNED if has_inventory else _ORPHANED
    old_secrets, secrets = (set(inputs.get("secrets") or ()) for inputs in (old, new))
    hidden = "its objects other than the stack's Secrets" if secrets else "its objects"
    released = {name: json.loads(text) for name, text in (new.get("released") or {}).items()}
    for name in sorted(released.keys() & (old.get("manifests") or {}).keys()):
        pulumi.log.info(f"manifest {name}: leaves the machine config; its objects stay in Kubernetes as they are")
    old = {
        **old,
        "manifests": {name: text for name, text in (old.get("manifests") or {}).items() if name not in released},
    }
    for line in _describe_changes(old["manifests"], new.get("manifests") or {}, outcome, hidden):
        pulumi.log.info(line)
    kept = {secret_key(item) for objects in released.values() for item in objects if item["kind"] == "Secret"}
    for name in sorted(old_secrets - secrets - kept):
        pulumi.log.info(f"Secret {name}: removed; {_PRUNED} or a manifest has it")
    for name, drift in (outputs.get("drift") or {}).items():
        pulumi.log.info(f"{name} {drift}")
    for name in released_control_planes(outputs, new):
        pulumi.log.info(f"{name} is no longer held; the objects that its old manifests have brought back are deleted")
    if held and has_inventory and _may_prune(old, new, outputs):
        pulumi.log.warn(
            f"{join_names(held)}: a held control plane keeps its old manifests, and whenever it runs, it recreates any"
            " object that this update deletes; the update that ends the hold deletes those again"
        )


def _may_prune(old: Mapping[str, Any], new: Mapping[str, Any], outputs: Mapping[str, Any]) -> bool:
    """Return whether a sync can delete objects. The settings decide about Flannel, kube-proxy and CoreDNS."""
    kinds = changes(old.get("manifests") or {}, new.get("manifests") or {}).values()
    if any(kind != ADDED for kind in kinds) or UNLISTED in (outputs.get("drift") or {}).values():
        return True
    return old.get("settings") != new.get("settings")


def _describe_changes(old: Mapping[str, Any], new: Mapping[str, Any], outcome: str, hidden: str) -> Iterator[str]:
    """Yield a line per changed manifest. ``outcome`` describes what happens to objects that are dropped.

    ``hidden`` stands for the objects of a manifest of which the state has only a digest.
    """
    remaining = [item for text in new.values() for item in named_objects(str(text))]
    for manifest, change in changes(old, new).items():
        is_now_hidden = change != REMOVED and not named_objects(str(new[manifest]))  # it may still have its objects
        objects = [] if is_now_hidden else named_objects(str(old.get(manifest, "")))
        data = dropped_objects([item for item in objects if item.get("kind") in DATA_KINDS], remaining)
        dropped = [name for name in dropped_objects(objects, remaining) if name not in data]
        if change == REMOVED and not objects:
            dropped = [hidden]
        yield f"manifest {manifest}: {change}{f'; {outcome}: ' if dropped else ''}{', '.join(dropped)}"
        if data:
            yield f"manifest {manifest}: stays in Kubernetes with its data: {', '.join(data)}"
