"""The platforms with prices. To add one, write a module here, an entry in ``PLATFORMS`` and a price list."""

from collections.abc import Iterable, Mapping
from typing import Protocol

from talos_stacks.cli.commands.cost.bill import Part
from talos_stacks.cli.commands.cost.platforms import scaleway
from talos_stacks.topology import Topology


class PricedPlatform(Protocol):
    """The interface of a platform module."""

    def location(self, topology: Topology) -> str:
        """Return the stack's location, as it appears in the price list's file name."""

    def parts(self, topology: Topology) -> Iterable[Part]:
        """Return the resources that have a monthly price."""


PLATFORMS: Mapping[str, PricedPlatform] = {"scaleway": scaleway}
