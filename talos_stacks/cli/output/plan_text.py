"""The text that plans and previews share: what an update erases, its batches, and the names of resource types."""

from collections.abc import Mapping, Sequence
from itertools import groupby

from talos_stacks.core.console.terminal import colorize
from talos_stacks.lifecycle.rollout.order import Batch
from talos_stacks.state.erasures import Descriptions, describe_erasures

ErasureLists = Mapping[str, Descriptions]
"""What each stack's update erases. The only key is "" if the output is about one stack."""


def format_erasures(lists: ErasureLists) -> list[str]:
    """Return the lines for a terminal. An update that is known to erase nothing has none."""
    lines = []
    for stack, descriptions in lists.items():
        if descriptions is None or descriptions:
            title, *rows = describe_erasures(descriptions, stack)
            lines += [colorize(title, "bold"), *rows]
    return lines


def leading_erasures(lists: ErasureLists) -> list[str]:
    """Return the same lines with a blank one, which sets them apart from the text that follows."""
    lines = format_erasures(lists)
    return [*lines, ""] if lines else []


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


POOL = "PoolLegacy"
_NOUNS = {"VmLegacy": "VM", POOL: "resource pool", "File": "boot image"}
"""The types of the Proxmox VE provider. The other providers use their platforms' own terms."""


def describe_kind(kind: str) -> str:
    """Return the noun for the last part of a type token."""
    return _NOUNS.get(kind, kind)
