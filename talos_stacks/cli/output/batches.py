"""Format the batches of a rollout."""

from collections.abc import Sequence
from itertools import groupby

from talos_stacks.lifecycle.rollout.order import Batch


def format_batches(batches: Sequence[Batch]) -> list[str]:
    """Return one line for each zone, after one for the nodes that ignore zones. A single node needs none."""
    if len(batches) == 1 and len(batches[0].nodes) == 1 and not batches[0].soak:
        return []
    return [
        f"batches{f' in zone {zone}' if zone else ''}: {' '.join(map(_format_batch, same_zone))}"
        for zone, same_zone in groupby(batches, lambda batch: batch.zone)
    ]


def _format_batch(batch: Batch) -> str:
    return f"[{', '.join(batch.nodes)}]" + (f" (soak {batch.soak} s)" if batch.soak else "")
