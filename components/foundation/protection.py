"""Protect a foundation's registry and secrets, also in a state from a release that did not protect them."""

import pulumi

from talos_stacks.core import tokens
from talos_stacks.state import StateResource

from ..state.saved_plan import is_allowed_by_plan

_MARK = "protected"
"""Stays in the state after `pulumi state unprotect`, and so tells a lifted protection from one that never existed.
Gaining or losing a replacement trigger replaces nothing."""
_MARKED_TYPES = (tokens.SCALEWAY_REGISTRY, tokens.SCALEWAY_SECRET)


def with_protection(opts: pulumi.ResourceOptions, type_token: str, name: str) -> pulumi.ResourceOptions:
    """Return the options of the registry or a secret."""
    if not is_allowed_by_plan(f"{tokens.FOUNDATION}${type_token}::{name}", as_protected=True):
        return opts
    return pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(protect=True, replacement_trigger=_MARK))


def is_protection_pending(resource: StateResource) -> bool:
    """Return whether no update has stored the resource's protection yet, so that the user cannot have lifted it."""
    return resource.type in _MARKED_TYPES and resource.replacement_trigger != _MARK


def is_protected(resource: StateResource) -> bool:
    """Return whether this update must keep a resource with data. ``--ignore-protect`` does not name one."""
    return resource.is_protected or is_protection_pending(resource)
