"""Which other machines a running machine can send packets to."""

from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.firewall import can_connect
from talos_stacks.simulator.machine.views import NodeView
from talos_stacks.simulator.machine.wiring import Wiring


def has_route(source: NodeView, target: NodeView) -> bool:
    """Return whether packets get from one node to another and back."""
    return source is target or (source.can_send_to(target.address) and target.can_send_to(source.address))


def can_reach(source: NodeView, target: NodeView, port: int) -> bool:
    """Return whether the source has a route to the target, and passes its firewall."""
    return has_route(source, target) and can_connect(source, target, port)


class Routing:
    """The routes in the kernel of one boot session."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._wiring: Wiring | None = None
        self._results: dict[str, bool] = {}

    def load(self) -> None:
        """Take the routes from the current configuration."""
        session = self._session
        self._wiring, self._results = Wiring(session.hardware, session.settings), {}
        if not (self._wiring.in_same_subnet(session.machine.first_wiring) and session.simulation.has_fixed_wiring):
            session.machine.first_wiring = self._wiring

    async def follow_network(self) -> None:
        """Load the routes of a live change, as late as Talos does."""
        await self._session.clock.sleep(durations.NETWORK)
        self.load()

    def can_send_to(self, address: str) -> bool:
        """Return whether a packet gets to an IP address."""
        if self._wiring is None:
            return True
        if address not in self._results:
            first = self._session.machine.first_wiring or self._wiring
            self._results[address] = self._wiring.can_send_to(address, first)
        return self._results[address]
