"""The platforms that want money. A new one is a module here, a line in this table, and a price list."""

from collections.abc import Iterable, Mapping
from typing import Protocol

from talos_stacks.cli.cost.bill import Part
from talos_stacks.cli.cost.platforms import scaleway
from talos_stacks.topology import Topology


class Charging(Protocol):
    """One module of this folder."""

    def place(self, topology: Topology) -> str:
        """Return where everything is made, as the names of the price lists have it."""

    def parts(self, topology: Topology) -> Iterable[Part]:
        """Return what is made and has a price by the month."""


PLATFORMS: Mapping[str, Charging] = {"scaleway": scaleway}
