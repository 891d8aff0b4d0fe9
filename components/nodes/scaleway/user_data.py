"""The user data of an Instance, which Talos reads whenever it boots without a machine config (ADR 77)."""

from dataclasses import dataclass

import pulumi

from talos_stacks.machineconfig.firewall import maintenance_config
from talos_stacks.topology import ScalewayNode, Topology

from ..inputs import changed_inputs
from .deployed import Outputs

INPUT = "userData"
_KEY = "cloud-init"
"""The key that Talos reads. The provider's input ``cloudInit`` sets it too, but cannot update it."""
_WRITTEN_BY_INSTANCE = "ssh-host-fingerprints"
_MARK = "# Managed by talos-stacks\n"
_IGNORED_ON_NOCLOUD = "#cloud-config\n"


@dataclass(frozen=True)
class UserData:
    """The user data for a new Instance, and whether an existing Instance gets it too."""

    values: dict[str, str] | None
    is_updated: bool


def plan_user_data(topology: Topology, node: ScalewayNode, server: Outputs | None, *, is_blank: bool) -> UserData:
    """Return a node's user data, and warn if it will not take effect. ``server`` is its Instance in the state."""
    stored = dict((server or {}).get(INPUT) or {})
    stored.pop(_WRITTEN_BY_INSTANCE, None)
    is_ours = _MARK in stored.get(_KEY, "")
    text = _text(topology, node, replaces_own=is_ours)
    if text is None:
        return UserData(None, is_updated=False)
    # An update deletes all other keys, and a previous tool may have left something there that its owner needs.
    has_other_data = bool(stored) and not (is_ours and len(stored) == 1)
    is_updated = not (node.adopt or has_other_data)
    is_outdated = server is not None and stored.get(_KEY) != text
    if is_outdated and has_other_data and not node.adopt:
        pulumi.log.warn(
            f"{node.name}: its Instance has user data from elsewhere, which is left alone, so firewall.talosApi and"
            " platform.bootImage are not in it when the node is reset; delete that user data at Scaleway, and run"
            " `talos-stacks up --refresh`"
        )
    elif is_outdated and is_blank:
        pulumi.log.warn(
            f"{node.name}: has no config yet, and keeps the user data that it booted with, including the rule for"
            f" firewall.talosApi; if it does not answer, run `talos-stacks replace {node.name}`, or destroy a stack"
            " that has no cluster yet"
        )
    return UserData({_KEY: text}, is_updated)


def changes_only_user_data(update: pulumi.ResourceHookArgs) -> bool:
    """Return whether an Instance's update sets its user data and nothing else."""
    return {path[0] for path, _, _ in changed_inputs(update)} == {INPUT}


def _text(topology: Topology, node: ScalewayNode, *, replaces_own: bool) -> str | None:
    """Return the value of the key that Talos reads, or None if the Instance needs none.

    Each value is valid for both images, because an Instance changes its image only at its next Talos upgrade.
    """
    text = _MARK + maintenance_config(topology, node)
    if topology.firewall:
        return text
    if topology.talos_platform_of(node) == "nocloud":
        # This image takes an empty file for an invalid config, and then never reaches maintenance mode.
        return _IGNORED_ON_NOCLOUD + text
    # The provider keeps user data that the program no longer sets, so an earlier rule must be overwritten.
    return text if replaces_own else None
