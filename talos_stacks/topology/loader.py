"""From the stack file's raw value to a topology, or to everything that is wrong with it at once."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding, FindingsError, Path, near
from talos_stacks.topology.deprecated_keys import rename_deprecated_keys
from talos_stacks.topology.error_recovery import Draft
from talos_stacks.topology.introspection import shape_of
from talos_stacks.topology.node_ranges import NodeList, in_full
from talos_stacks.topology.parsing import apply, parse
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.rules import RULES
from talos_stacks.topology.topology import Topology


class TopologyError(FindingsError):
    """The stack file is refused, with everything that is wrong with it in the order of the file."""


def load(raw: object) -> Topology:
    """Check the value of the key ``cluster`` of a stack file and return it as a topology.

    Raises TopologyError with every fault of the whole file: of single values, of keys, and of what must go together.
    """
    raw, deprecated = rename_deprecated_keys(raw)
    kind, written = _kind(raw), in_full(raw)
    draft = Draft(written.cluster)
    faults, topology = parse(draft, shape_of(kind))
    if isinstance(raw, dict) and isinstance(raw.get("platform"), dict) and kind is None:
        faults.append(_unknown_kind(raw["platform"]))
    warnings: list[Finding] = []
    if topology is not None:
        platform = PLATFORMS.get(kind or "")
        broken, warnings = apply((*RULES, *(platform.rules if platform else ())), topology, draft)
        faults += broken
    if faults or written.faults or topology is None:
        raise TopologyError((*written.faults, *_in_file(written, faults)))
    topology._warnings = (*deprecated, *_in_file(written, warnings))
    topology._places = tuple(written.in_file(("nodes", index)) for index in range(len(topology.nodes)))
    return topology.of_those_that_stay()


def _in_file(written: NodeList, found: Iterable[Finding]) -> tuple[Finding, ...]:
    """The findings at their places in the file; what is wrong with many machines of one entry is said of the first."""
    first: dict[tuple[Path, str], Path] = {}
    others = Counter[tuple[Path, str]]()
    told: dict[Finding, tuple[Path, str]] = {}
    for each in dict.fromkeys(found):
        path = written.in_file(each.place.path)
        here, key = replace(each, place=replace(each.place, path=path)), (path, each.cure)
        if first.setdefault(key, each.place.path) == each.place.path:
            told[here] = key
        elif here not in told:
            others[key] += 1
    return tuple(
        replace(each, message=f"{each.message}, and so on for {others[key]} more") if others[key] else each
        for each, key in told.items()
    )


def _kind(raw: object) -> str | None:
    platform = raw.get("platform") if isinstance(raw, dict) else None
    kind = platform.get("kind") if isinstance(platform, dict) else None
    return kind if isinstance(kind, str) and kind in PLATFORMS else None


def _unknown_kind(platform: dict[object, object]) -> Finding:
    cure = f"write one of {', '.join(PLATFORMS)}"
    if "kind" not in platform:
        return Finding.at(("platform", "kind"), NOTHING, "is missing", cure)
    kind = platform["kind"]
    guess = near(kind, PLATFORMS) if isinstance(kind, str) else ""
    return Finding.at(("platform", "kind"), kind, "is not a platform", cure + guess)
