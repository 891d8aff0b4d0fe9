"""The world outside of a stack's network, for a stack whose machines are reached through a gateway.

It is a second sealed namespace beside that of the lab. In it nothing answers but what is led in from here: the services
that everybody reaches, and ports of the gateway that are open.
"""

import contextlib
import os
import socket
from collections.abc import Iterator

from talos_stacks.simulator import loopback
from talos_stacks.simulator.loadbalancer import LoadBalancer
from talos_stacks.simulator.namespace import CLONE_NEWNET, call

_OWN = "/proc/self/ns/net"


def begin() -> int:
    """Make the namespace, and return a handle of it. This single-threaded process stays where it is."""
    with _back_again():
        call("unshare", CLONE_NEWNET)
        loopback.up()
        loopback.every_address_is_local()
        return os.open(_OWN, os.O_RDONLY)


class Outside:
    """Owns what answers there."""

    def __init__(self, network: int) -> None:
        """Let nothing in yet; ``network`` is the handle."""
        self._network = network
        self._led: dict[tuple[str, int], LoadBalancer] = {}

    async def lead(self, address: str, port: int, to: str, to_port: int) -> None:
        """Take connections to an address there to another one of the lab; raises OSError where that is taken."""
        with _back_again():
            call("setns", self._network, CLONE_NEWNET)
            listener = socket.create_server((address, port))
        self._led[address, port] = way = LoadBalancer([to], to_port)
        await way.accept_from(listener)

    def shut(self, address: str, port: int) -> None:
        """Take none any more, and cut those that there are."""
        self._led.pop((address, port)).close()


@contextlib.contextmanager
def _back_again() -> Iterator[None]:
    """Return to the network of now afterwards. The block must not wait: the thread's other tasks would be elsewhere."""
    here = os.open(_OWN, os.O_RDONLY)
    try:
        yield
    finally:
        call("setns", here, CLONE_NEWNET)
        os.close(here)
