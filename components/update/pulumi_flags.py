"""Reject the uses of Pulumi's flags that would leave the cluster half changed, or damage it."""

import shlex
from collections.abc import Collection

import pulumi

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import (
    Selection,
    current_selection,
    is_replacement_requested,
    is_targeted,
    option_values,
    replace_targets,
)
from talos_stacks.state import StateIndex

from ..changes.change import StackChange
from ..changes.operations import ClusterUrns, Operation, child_urn, pending_operations
from ..inputs.plan import validation_error
from ..runtime.messages import name_list
from ..runtime.registry import current_program
from ..runtime.sdk_patches import run_blocking

_MANUAL = "docs/reference/rollouts.md#partial-updates"
_OMIT = "leave it out of --replace and --target-replace"
_LOCKOUT = "the nodes would reject the new secrets; to rotate them, raise a counter in `secrets.rotations`"
_LOST_PROVIDER = "Pulumi would no longer find the old provider, which it needs to replace a node"
_IRREPLACEABLE = {
    tokens.SECRETS: _LOCKOUT,
    tokens.ROTATED_SECRETS: _LOCKOUT,
    tokens.IMAGE_FILE: "both files would have the same key, so deleting the old one would delete the new one",
    tokens.TALOS_ACCESS: "deleting the old one would revoke all access; to repair it, run `talos-stacks up --refresh`",
}
"""Why no resource of a type may be replaced. ``--ignore-protect`` would get past a protection."""


def check_partial_update(change: StackChange, urns: ClusterUrns, replaced: Collection[str]) -> list[str]:
    """Return an error if ``--target`` or ``--exclude`` might split an operation."""
    selection = current_selection(pulumi.get_stack())
    if selection is None or selection.includes_all_within(tokens.CLUSTER):
        return []
    if selection.is_exclusion and pulumi.runtime.is_dry_run() and current_program().instructions.unreachable_vms:
        return []  # A command excludes these VMs only from the refresh of its preview. Its update is a whole one.
    split = [item.description for item in pending_operations(change, urns, replaced) if _is_split(item, selection)]
    if not split:
        return []
    flag = "--exclude" if selection.is_exclusion else "--target"
    if option_values("--target-replace", stack=pulumi.get_stack()):
        flag = "--target-replace"
    replacements = "".join(f" --replace {shlex.quote(urn)}" for urn in replace_targets())
    command = f"talos-stacks up{replacements}"
    return [f"{flag} might leave {name_list(split)} half done; run a whole update with `{command}` ({_MANUAL})"]


def _is_split(operation: Operation, selection: Selection) -> bool:
    if not operation.urns:
        return True
    may_start = any(map(selection.may_include, operation.urns))
    return may_start and any(map(selection.may_skip, (*operation.urns, *operation.needs)))


def check_irreplaceable(state: StateIndex) -> list[str]:
    """Return an error for each resource that ``--replace`` or a taint must not replace."""
    targets = replace_targets()
    errors = []
    for item in state:
        reason = _LOST_PROVIDER if item.type.startswith(tokens.PROVIDER_PREFIX) else _IRREPLACEABLE.get(item.type)
        if reason and is_replacement_requested(item, targets):
            fix = _OMIT
            if item.is_tainted:
                fix = f"run `talos-stacks pulumi state untaint {shlex.quote(item.urn)}`"
            errors.append(f"{item.type} {item.name}: cannot be replaced, so {fix}: {reason}")
    return errors


def reject_replaced_components(name: str, opts: pulumi.ResourceOptions | None) -> None:
    """Raise ``pulumi.RunError`` if ``--replace`` names one of the components that read the state.

    This cannot wait for the state: Pulumi replaces a component, and drops its outputs, as soon as it is registered.
    """
    targets = replace_targets()
    if not targets:
        return
    cluster = str(run_blocking(pulumi.create_urn(name, tokens.CLUSTER, opts.parent if opts else None).future()))
    components = {f"Cluster {name}": cluster, "BringUp bring-up": child_urn(cluster, "bring-up", tokens.BRING_UP)}
    reason = "its outputs describe the running cluster; to replace a machine, run `talos-stacks replace NODE`"
    for component, urn in components.items():
        if is_targeted(urn, targets):
            raise validation_error([f"{component}: cannot be replaced, so {_OMIT}: {reason}"])
