"""Remember each node's ``host``, so that a change of it can be told from a VM that is somewhere else (ADR 70).

A refresh overwrites the VM's own inputs, so the record is in the outputs of two components. ``Platform`` stores the
hosts, and gives a number to each migration that begins. ``Node`` stores that number once its VM has arrived.
"""

from collections.abc import Sequence
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.state import Resource, StateIndex

_HOSTS, _BEGUN, _FINISHED = "hosts", "begunMigrations", "finishedMigration"


class HostRecord:
    """What earlier updates have stored, and what this one stores."""

    def __init__(self, state: Sequence[Resource]) -> None:
        index = StateIndex(state)
        stored = index.outputs(tokens.PROXMOX_PLATFORM)
        nodes = index.recorded(tokens.PROXMOX_NODE)
        self._previous: dict[str, str] = stored.get(_HOSTS) or {}
        self._previously_begun: dict[str, int] = stored.get(_BEGUN) or {}
        self._finished = {name: int(node.output(_FINISHED) or 0) for name, node in nodes.items()}
        self._hosts: dict[str, str] = {}
        self._begun: dict[str, int] = {}

    def previous_host(self, name: str) -> str | None:
        """Return the host that the stack file had in the last update, or None if that update stored none."""
        return self._previous.get(name)

    def is_unfinished(self, name: str) -> bool:
        """Return whether a migration has begun, and then failed, was interrupted or was not targeted."""
        return self._previously_begun.get(name, 0) > self._finished.get(name, 0)

    def accept(self, name: str, host: str) -> None:
        """Store a node's host as one that asks for no migration."""
        self._hosts[name] = host

    def postpone(self, name: str, host: str) -> None:
        """Leave a changed host or an unfinished migration to a later update."""
        self._hosts[name] = self._previous.get(name, host)
        if self.is_unfinished(name):
            self._begun[name] = self._previously_begun[name]

    def begin(self, name: str, host: str) -> None:
        """Store that a VM sets out for a host."""
        self._hosts[name] = host
        self._begun[name] = self._finished.get(name, 0) + 1

    def platform_outputs(self) -> dict[str, Any]:
        """Return the outputs of ``Platform``."""
        return unknown_in_preview({_HOSTS: self._hosts, _BEGUN: self._begun})

    def node_outputs(self, name: str, host: pulumi.Output[str]) -> dict[str, Any]:
        """Return the outputs of a migrating VM's ``Node``, given the host that Pulumi has left the VM on."""

        def last_finished(actual: str) -> int:
            return self._begun[name] if actual == self._hosts[name] else self._finished.get(name, 0)

        return unknown_in_preview({_FINISHED: host.apply(last_finished)})


def unknown_in_preview(outputs: dict[str, Any]) -> dict[str, Any]:
    """Return a component's outputs. A preview leaves them unknown, because a saved plan must allow any value."""
    return dict.fromkeys(outputs, pulumi.UNKNOWN) if pulumi.runtime.is_dry_run() else outputs
