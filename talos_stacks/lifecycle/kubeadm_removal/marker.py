"""The Node annotation which records that a drained kubeadm machine is being taken out of service.

Pulumi stores nothing about a removal that did not finish, and OpenStack forgets the settings of a deleted pool member.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from talos_stacks.clients.kubernetes import Node
from talos_stacks.lifecycle.node.annotations import CORDON

REMOVAL = "talos-stacks.dev/removal"
PoolMember = Mapping[str, Any]
_SETTINGS = ("name", "admin_state_up", "weight", "backup", "subnet_id", "monitor_address", "monitor_port", "tags")
"""Optional fields of Octavia's ``MemberPOST``. A kubelet can edit its Node, so the stack file gives the address."""


def has_unfinished_removal(node: Node) -> bool:
    """Return whether an update has begun to remove this kubeadm Node."""
    return node.is_foreign and (REMOVAL in node.annotations or CORDON in node.annotations)


def removal_annotation(node: Node, members: Iterable[PoolMember]) -> dict[str, str]:
    """Return the annotation with these pool members, and with those that an earlier attempt has deleted."""
    by_port = {member["protocol_port"]: _settings(member) for member in (*recorded_members(node), *members)}
    return {REMOVAL: json.dumps({"members": list(by_port.values())}, sort_keys=True)}


def recorded_members(node: Node) -> list[PoolMember]:
    """Return the pool members that the machine had. The list is empty if the annotation is missing or invalid."""
    try:
        return [_settings(member) for member in json.loads(node.annotations[REMOVAL])["members"]]
    except (LookupError, ValueError, TypeError, OverflowError, RecursionError):
        return []


def _settings(member: PoolMember) -> PoolMember:
    port = int(member["protocol_port"])
    return {"protocol_port": port, **{key: member[key] for key in _SETTINGS if member.get(key) is not None}}
