"""Validate the raw ``cluster`` value of a stack file and build a topology, reporting all errors at once."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding, FindingsError, Path
from talos_stacks.topology.deprecated_keys import rename_deprecated_keys
from talos_stacks.topology.error_messages import unknown_choice
from talos_stacks.topology.error_recovery import Draft
from talos_stacks.topology.introspection import shape_of
from talos_stacks.topology.node_ranges import NodeList, in_full
from talos_stacks.topology.parsing import apply, parse
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.rules import RULES
from talos_stacks.topology.topology import Topology


class TopologyError(FindingsError):
    """The stack file is invalid. Holds all errors, in file order."""


def load(raw: object) -> Topology:
    """Validate the ``cluster`` value of a stack file and return it as a topology.

    Raises TopologyError with every error in the file: invalid values, unknown keys and broken rules.
    """
    raw, deprecated = rename_deprecated_keys(raw)
    kind, expanded = _kind(raw), in_full(raw)
    draft = Draft(expanded.cluster)
    errors, topology = parse(draft, shape_of(kind))
    if isinstance(raw, dict) and isinstance(raw.get("platform"), dict) and kind is None:
        errors.append(_unknown_kind(raw["platform"]))
    warnings: list[Finding] = []
    if topology is not None:
        platform = PLATFORMS.get(kind or "")
        rule_errors, warnings = apply((*RULES, *(platform.rules if platform else ())), topology, draft)
        errors += rule_errors
    if errors or expanded.faults or topology is None:
        raise TopologyError((*expanded.faults, *_map_to_file(expanded, errors)))
    topology._warnings = (*deprecated, *_map_to_file(expanded, warnings))
    topology._places = tuple(expanded.in_file(("nodes", index)) for index in range(len(topology.nodes)))
    return topology.of_those_that_stay()


def _map_to_file(expanded: NodeList, findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Map findings to their paths in the file. A finding that repeats across a node range is reported once."""
    first: dict[tuple[Path, str], Path] = {}
    repeats = Counter[tuple[Path, str]]()
    reported: dict[Finding, tuple[Path, str]] = {}
    for finding in dict.fromkeys(findings):
        path = expanded.in_file(finding.place.path)
        mapped, key = replace(finding, place=replace(finding.place, path=path)), (path, finding.cure)
        if first.setdefault(key, finding.place.path) == finding.place.path:
            reported[mapped] = key
        elif mapped not in reported:
            repeats[key] += 1
    return tuple(
        replace(finding, message=f"{finding.message} (likewise for {repeats[key]} more in this range)")
        if repeats[key]
        else finding
        for finding, key in reported.items()
    )


def _kind(raw: object) -> str | None:
    platform = raw.get("platform") if isinstance(raw, dict) else None
    kind = platform.get("kind") if isinstance(platform, dict) else None
    return kind if isinstance(kind, str) and kind in PLATFORMS else None


def _unknown_kind(platform: dict[object, object]) -> Finding:
    path = ("platform", "kind")
    if "kind" not in platform:
        return Finding.at(path, NOTHING, "is missing", f"use one of {', '.join(PLATFORMS)}")
    return unknown_choice(path, platform["kind"], "platform", list(PLATFORMS))
