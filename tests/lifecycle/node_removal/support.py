"""A simulated cluster for node removals."""

from typing import Any

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab

PLANES = ("cp1", "cp2", "cp3")


class Removal:
    """The removal of one node."""

    def __init__(self, lab: Lab, name: str, **settings: object) -> None:
        self.lab = lab
        self.name = name
        self.machine = lab.named(name)
        self.messages: list[str] = []
        self.since = len(lab.journal.entries)
        fields: dict[str, Any] = {
            "timeout": 90.0,
            "drain_timeout": 5.0,
            "go_on_undrained": False,
            "labels": ("STATE", "EPHEMERAL"),
            "reboot": True,
            **settings,
        }
        control_planes = tuple(self._machine_spec(node) for node in PLANES)
        self.membership = Membership(self._machine_spec(name), name in PLANES, control_planes, **fields)

    def _machine_spec(self, name: str) -> NodeRef:
        return NodeRef(name, self.lab.named(name).hardware.address)

    async def run(self) -> None:
        await remove_node(self.membership, self.lab.credentials(), self.messages.append)

    def events(self, event: str) -> list[dict[str, Any]]:
        return [entry for entry in self.lab.journal.entries[self.since :] if entry["event"] == event]

    def order(self) -> list[str]:
        """Return the resets and etcd departures in order. Any member may record ``etcd-left``."""
        relevant = {"etcd-left", "reset"}
        return [entry["event"] for entry in self.lab.journal.entries[self.since :] if entry["event"] in relevant]

    async def node(self) -> dict[str, Any] | None:
        others = (self.lab.named(node).session for node in PLANES if node != self.name)
        api = next(session.kubeapi for session in others if session and session.kubeapi)
        assert isinstance(api, KubeApi)
        return await api.nodes.one(self.name)

    async def has_node(self) -> bool:
        return await self.node() is not None
