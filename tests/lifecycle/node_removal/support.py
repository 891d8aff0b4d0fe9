"""A simulated cluster for node removals."""

from typing import Any

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab, cancel_when, until

PLANES = ("cp1", "cp2", "cp3")


class Removal:
    """The removal of one node, which can rejoin the cluster afterwards."""

    def __init__(self, lab: Lab, name: str, **settings: object) -> None:
        self.lab = lab
        self.name = name
        self.machine = lab.named(name)
        self.messages: list[str] = []
        self.since = len(lab.journal.entries)
        fields: dict[str, Any] = {
            "timeout": 90.0,  # The simulator waits up to 60 s for etcd to answer the removal of a member.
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

    async def interrupt_at(self, event: str) -> None:
        """Start the removal, and cancel it as soon as the journal has this event."""
        await cancel_when(self.run(), lambda: self.events(event), event)

    def events(self, event: str) -> list[dict[str, Any]]:
        return [entry for entry in self.lab.journal.entries[self.since :] if entry["event"] == event]

    def order(self) -> list[str]:
        """Return the resets and etcd departures in order. Any member may record ``etcd-left``."""
        relevant = {"etcd-left", "reset"}
        return [entry["event"] for entry in self.lab.journal.entries[self.since :] if entry["event"] in relevant]

    def api_server_state_at(self, event: str) -> list[bool]:
        """Return a list that records, at each event of this kind, whether the node's API server is running."""
        states = list[bool]()

        def record(entry: dict[str, Any]) -> None:
            session = self.machine.session
            if entry["event"] == event and session and session.kubeapi:
                states.append(session.kubeapi.running)

        self.lab.journal.watch(record)
        return states

    async def node(self) -> dict[str, Any] | None:
        others = (self.lab.named(node).session for node in PLANES if node != self.name)
        api = next(session.kubeapi for session in others if session and session.kubeapi)
        assert isinstance(api, KubeApi)
        return await api.nodes.one(self.name)

    async def has_node(self) -> bool:
        return await self.node() is not None

    async def rejoin(self) -> None:
        await until(lambda: self.machine.session and self.machine.session.stage == "maintenance", "maintenance")
        joined = len(self.lab.events("kubelet-joined", self.name))
        voting = len(self.lab.events("etcd-voting", self.name))
        role = "controlplane" if self.membership.is_control_plane else "worker"
        await self.lab.apply(self.machine, self.lab.configuration(self.name, role, vip=True))
        await until(lambda: len(self.lab.events("kubelet-joined", self.name)) > joined, "the Node to register")
        if self.membership.is_control_plane:
            await until(lambda: len(self.lab.events("etcd-voting", self.name)) > voting, "the etcd member to vote")
