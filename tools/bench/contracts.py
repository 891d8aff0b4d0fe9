"""Compare the preview of a running cluster with that of the same cluster on the previous contract."""

from contextlib import ExitStack
from dataclasses import dataclass, replace

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tools.bench import topologies
from tools.bench.day_two_results import Rows
from tools.bench.measurements import wall
from tools.bench.stage import lab_of

_CURRENT = DEFAULT_TALOS.contract
_PREVIOUS = replace(_CURRENT, minor=_CURRENT.minor - 1)


@dataclass(frozen=True)
class ContractsResult:
    """The median wall time of a preview with each contract."""

    nodes: int
    current: float
    previous: float

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        ratio = self.current / self.previous
        yield (
            f"`preview` of {self.nodes} nodes with contract {_CURRENT}",
            f"{self.current:.1f} s, **{ratio:.2f}** times the {self.previous:.1f} s with {_PREVIOUS}",
        )


def measure_contracts(nodes: int, rounds: int) -> ContractsResult:
    """Create a cluster with each contract. Their previews take turns, so that both meet the same load."""
    with ExitStack() as cleanup:
        labs = []
        for number, contract in enumerate((_CURRENT, _PREVIOUS)):
            topology = topologies.cluster(nodes, number)
            topology["versions"]["contract"] = str(contract)
            lab = cleanup.enter_context(lab_of(topology))
            lab.set_up()
            labs.append(lab)
        current, previous = [], []
        for _ in range(rounds):
            current.append(labs[0].preview())
            previous.append(labs[1].preview())
    return ContractsResult(nodes, wall(current), wall(previous))
