"""Inputs of the Membership resource, whose deletion removes a node, and the changes that replace it."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Any

from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.inputs import UNKNOWN, check_inputs, wire
from talos_stacks.lifecycle.node.spec import LOAD_BALANCER_DELAY, NodeTask
from talos_stacks.state import StateResource
from talos_stacks.state.resource import MACHINE

REMOVED = "removed"
"""The ``etcd`` output of a running control plane that is no longer an etcd member."""
KUBEADM = "kubeadm"
"""The ``stage`` output of a node whose address belongs to the kubeadm machine that it is to replace."""
REMOVAL = "removal"
"""The provider's configuration key with the current ``removal_settings``, as JSON. They replace the stored ones."""
ROSTER = "roster"
"""The input with the identity of the node's machine, as JSON."""
MACHINE_URN = "machineUrn"
"""The input with that machine's URN. It is unknown only in the diff that precedes the machine's deletion."""
_NEW_MACHINE = "newMachine"
_MOVED_FROM = "movedFrom"


@dataclass(frozen=True)
class Membership(NodeTask):
    """A node and the settings for its removal.

    ``labels`` are the system partitions to wipe; without any, the whole system disk is wiped. With ``reboot`` the
    machine reboots after the reset, and otherwise it powers off. ``is_new_machine`` is true only in the update that
    creates a machine in place of one that was deleted. ``retiring`` names the nodes that leave permanently, in order.
    The provider learns them from the control planes that stay, because the state of a retiring node is older.
    ``powered_off`` names the exceptions from ``reboot``. ``moved_from`` is set only in the update that moves the node.
    ``roster`` is about this node, and for a control plane also about the nodes that leave the state.
    """

    labels: tuple[str, ...] = field(metadata=wire("systemLabelsToWipe", list, decode=tuple, encode=list))
    reboot: bool = field(metadata=wire("reboot", bool))
    is_new_machine: bool = field(default=False, metadata=wire(_NEW_MACHINE, bool, optional=True))
    retiring: tuple[str, ...] = field(
        default=(), metadata=wire("retiring", list, decode=tuple, encode=list, optional=True)
    )
    powered_off: tuple[str, ...] = field(
        default=(), metadata=wire("poweredOff", list, decode=tuple, encode=list, optional=True)
    )
    moved_from: str = field(default="", metadata=wire(_MOVED_FROM, str, optional=True))
    roster: Roster | None = field(
        default=None, metadata=wire(ROSTER, str, decode=Roster.parse, encode=attrgetter("text"), optional=True)
    )
    machine_id: str = field(default="", metadata=wire(MACHINE, str, optional=True))
    machine_urn: str = field(default="", metadata=wire(MACHINE_URN, str, optional=True))

    @property
    def removal_settings(self) -> dict[str, Any]:
        """The properties that control the drain and the reset."""
        return {name: value for name, value in self.properties().items() if name in _REMOVAL_SETTINGS}


OMITTED_SETTINGS = {LOAD_BALANCER_DELAY: None}
"""The removal settings that are omitted at their defaults. These values override what an earlier update stored."""
_REMOVAL_SETTINGS = (
    "timeout",
    "drainTimeout",
    "goOnUndrained",
    "systemLabelsToWipe",
    "reboot",
    "poweredOff",
    *OMITTED_SETTINGS,
)
_IDENTITY = ("address", "machineType")
"""The properties that identify the machine. All others only configure its removal."""


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the property and the reason for each invalid input. Unknown values pass."""
    yield from check_inputs(inputs, Membership.property_types(), "Membership")
    labels = inputs.get("systemLabelsToWipe")
    if isinstance(labels, list) and labels and "STATE" not in labels:
        yield "systemLabelsToWipe", "must include STATE, or the machine would keep its config and join again"


def replacement_reasons(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the properties that force a replacement: a refresh found the membership ended, or the machine changed."""
    refreshed = [name for name in ("stage", "etcd") if state.get(name)]
    lost = [_NEW_MACHINE] if inputs.get(_NEW_MACHINE) else []
    if state.get(MACHINE) and inputs.get(MACHINE) != state[MACHINE]:
        lost.append(MACHINE)
    identity = [name for name in _IDENTITY if not (name == "address" and has_moved(state, inputs))]
    return [*refreshed, *lost, *(name for name in identity if inputs.get(name) not in (state.get(name), UNKNOWN))]


def has_moved(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> bool:
    """Return whether the new address belongs to the same machine. The program moves it before this update."""
    return bool(inputs.get(_MOVED_FROM)) and inputs.get("address") != state.get("address")


def has_lost_machine(membership: StateResource) -> bool:
    """Return whether a refresh has found the program's own machine deleted, and so removed the dependencies on it."""
    urn = membership.input(MACHINE_URN)
    return bool(urn) and not membership.replace_with and urn not in membership.dependencies
