"""Whether a machine without Talos is on, and how it is switched off: through its cloud, else by a person."""

import asyncio

from talos_stacks.clients.openstack import CloudError, Session
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, label, until_met
from talos_stacks.lifecycle.kubeadm_removal.openstack_server import Server
from talos_stacks.lifecycle.kubeadm_removal.spec import Departure
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode

_PORTS = {2379: "etcd", 6443: "its API server", 10250: "its kubelet"}
_WITHIN = 2.0  # seconds
_BY_HAND = (
    "switch it off (`sudo poweroff`), a control plane when no load balancer leads there any more, and do not start it"
    " again: etcd would not take it back"
)
_BY_THE_CLOUD = "see with `openstack server show {}` what it does, or stop it there"


class Power:
    """Owns what was seen of one machine. ``cloud`` is where its server may be stopped."""

    def __init__(self, departure: Departure, node: MachineNode, patience: Patience, cloud: Session | None) -> None:
        """Ask nobody yet."""
        self._machine = departure.machine
        self._node = node
        self._patience = patience
        known = cloud if departure.server else None
        self._server = Server(known, departure.server, departure.machine.address) if known else None
        self._cure = _BY_THE_CLOUD.format(departure.server) if known else _BY_HAND
        self.was_on = False
        """Whether one of its ports has answered."""

    async def check(self) -> None:
        """Wait until the cloud answers. Raises NotReady, and Refused where the server is another machine."""

        async def look() -> Unmet | None:
            try:
                if self._server:
                    await self._server.life()
            except CloudError as error:
                return Unmet(str(error), self._cure, "its cloud")
            return None

        await until_met(self._machine, look, self._patience)

    async def life(self) -> str:
        """Say by what one sees that the machine is on; empty where it is off. Raises Refused for another's server.

        Silence alone says that only of one that was heard before: there may be a firewall between it and this side.
        """
        open_ports = await asyncio.gather(*(_answers(self._machine.address, port) for port in _PORTS))
        heard = [name for name, is_open in zip(_PORTS.values(), open_ports, strict=True) if is_open]
        self.was_on |= bool(heard)
        if heard:
            return f"{heard[0]} answers"
        if self._server:
            try:
                return await self._server.life()
            except CloudError as error:
                return str(error)
        node = None if self.was_on else await self._node.read()
        return "Kubernetes says that its Node is ready" if node and node.ready else ""

    async def end(self) -> None:
        """Stop its server, or ask its owner to switch it off, and wait for that. Raises NotReady and Refused."""
        how = "its server is being stopped" if self._server else f"it can go now: {self._cure}"
        self._patience.report(f"{label(self._machine)}: {how}")

        async def look() -> Unmet | None:
            if self._server:
                try:
                    await self._server.stop()
                except CloudError as error:
                    return Unmet(str(error), self._cure, "its server to be stopped")
            life = await self.life()
            return Unmet(life, self._cure, "it to be switched off") if life else None

        await until_met(self._machine, look, self._patience)


async def _answers(address: str, port: int) -> bool:
    """Tell whether a port is open: also that of a program that stands still."""
    try:
        async with asyncio.timeout(_WITHIN):
            _, writer = await asyncio.open_connection(address, port)
    except (OSError, TimeoutError):
        return False
    writer.close()
    return True
