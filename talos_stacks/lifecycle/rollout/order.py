"""The order in which nodes change: control planes one at a time, then the workers zone by zone. Makes no calls."""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Self

from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names, plural
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.state.differences import Group
lazy from talos_stacks.topology import Node, Topology

STOP_AFTER = "TALOS_STACKS_STOP_AFTER"
"""The user's variable, with a duration."""


@dataclass(frozen=True)
class Batch:
    """Nodes that start together. ``soak`` is the number of seconds for which the rollout then watches the only one."""

    nodes: tuple[str, ...]
    zone: str = ""
    soak: int = 0


@dataclass(frozen=True)
class RolloutOrder:
    """The groups of a cluster, each of which is finished before the next begins. ``soak`` is in seconds."""

    groups: tuple[Group, ...]
    soak: int = 0

    @classmethod
    def of(cls, topology: Topology) -> RolloutOrder:
        """Group the nodes. Zones and roles follow their first worker, because Pulumi sorts the keys of a mapping.

        That worker may be held, so the order is the same for a topology without its held nodes.
        """
        pools: dict[str, list[Node]] = {}  # the workers that share a limit, by the role that sets it
        zones: dict[tuple[str, str], dict[str, dict[str, str]]] = {}
        for node in (*topology.listed_workers, *topology.workers):
            zones.setdefault(_zones_of(topology, node), {}).setdefault(_pool_of(topology, node), {})
        for node in topology.workers:
            pool = _pool_of(topology, node)
            pools.setdefault(pool, []).append(node)
            zones[_zones_of(topology, node)][pool][node.name] = node.role

        def limit(pool: str) -> int:
            own = topology.roles[pool].workers_at_once if pool else None
            return _count(own or topology.rollout.workers_at_once, sum(not node.hold for node in pools[pool]))

        groups = [Group({node.name: node.role for node in topology.controlplanes})]
        for (_, zone), parts in zones.items():
            groups += [Group(roles, limit(pool), zone) for pool, roles in parts.items() if roles]
        return cls(tuple(groups), topology.soak_seconds)

    @cached_property
    def positions(self) -> Mapping[str, int]:
        """The index of each node's group."""
        return {name: index for index, group in enumerate(self.groups) for name in group.roles}

    def group_of(self, name: str) -> Group:
        return self.groups[self.positions[name]]

    def peers_before(self, name: str) -> list[str]:
        names = list(self.group_of(name).roles)
        return names[: names.index(name)]

    def workers_before_group(self, name: str) -> list[str]:
        """Return the workers that must have finished before a node's group begins."""
        return [worker for group in self.groups[1 : self.positions[name]] for worker in group.roles]

    def batches(self, names: Collection[str]) -> Iterator[Batch]:
        """Yield the batches of a change to these nodes. With a soak, the first node of each role is alone."""
        soaked: set[str] = set()
        for group in self.groups:
            batch: list[str] = []
            for name in (name for name in group.roles if name in names):
                is_first = bool(self.soak) and group.roles[name] not in soaked
                if batch and (is_first or len(batch) == group.limit):
                    yield Batch(tuple(batch), group.zone)
                    batch = []
                if is_first:
                    soaked.add(group.roles[name])
                    yield Batch((name,), group.zone, self.soak)
                else:
                    batch.append(name)
            if batch:
                yield Batch(tuple(batch), group.zone)

    def needed_for_api(self, names: Collection[str]) -> list[str]:
        """Return those of the nodes without which the Kubernetes API is unavailable."""
        control_planes = self.groups[0].roles if self.groups else {}
        return [name for name in control_planes if name in names] if len(control_planes) < 3 else []

    def describe_workers(self, noun: str = "") -> str:
        """Describe the pace of the workers, such as ``2 at a time, zone by zone``. ``noun`` follows the number."""
        limits = {group.limit for group in self.groups[1:]} or {1}
        pace = f"{'up to ' if len(limits) > 1 else ''}{plural(max(limits), noun) if noun else max(limits)} at a time"
        return pace + (", zone by zone" if len({group.zone for group in self.groups[1:]}) > 1 else "")


def by_zone(topology: Topology, nodes: Iterable[Node]) -> list[str]:
    """Return the names of some nodes, which may be retiring: the control planes, then the workers zone by zone."""
    nodes = list(nodes)
    zones = list(dict.fromkeys(node.zone for node in (*topology.workers, *nodes)))
    return [
        node.name for node in sorted(nodes, key=lambda node: -1 if node.is_controlplane else zones.index(node.zone))
    ]


def _zones_of(topology: Topology, node: Node) -> tuple[str, str]:
    """Return a node's zone and that of its machine. If they differ, replicas may be spread by either."""
    return node.zone or "", topology.machine_zone_of(node)


def _pool_of(topology: Topology, node: Node) -> str:
    """Return the worker's role if that has its own limit, or else an empty string."""
    role = topology.roles.get(node.role)
    return node.role if role and role.workers_at_once else ""


def _count(at_once: int | str, workers: int) -> int:
    """Convert a percentage of the workers to a number, which is rounded down, but at least 1."""
    return at_once if isinstance(at_once, int) else max(1, int(at_once.removesuffix("%")) * workers // 100)


class TimeLimitReached(OperationError):  # noqa: N818 - nothing has failed
    """The update ends with work left. Only an error keeps Pulumi from taking the remaining steps."""

    def __init__(self, left: Collection[str], *, begun: Collection[str] = (), kubernetes: str = "") -> None:
        """Name the nodes that are ``left`` untouched, and those that have ``begun`` and have steps left.

        ``kubernetes`` is the version of the control plane if only the kubelets of the ``left`` nodes lack it.
        """
        names = join_names(left, limit=20)
        places = []
        if left:
            places.append(f"upgrading the kubelet on {names}" if kubernetes else f"changing {names}")
        if begun:
            places.append(f"the remaining steps of {join_names(begun, limit=20)}")
        detail = f"stopped before {', and before '.join(places)}"
        if kubernetes:
            detail = f"the control plane runs Kubernetes {kubernetes}, and the update {detail}"
        super().__init__(progress.time_limit(f"{detail}; run `talos-stacks up` to continue"))


@dataclass(frozen=True)
class Deadline:
    """A moment in seconds since the epoch, so that processes can share it."""

    at: float

    @classmethod
    def after(cls, duration: str, *, start: float, source: str) -> Self:
        """Return the end of a duration. Raises ValueError, whose message names the option or variable ``source``."""
        nanoseconds = parse_go_duration(duration)
        # Go accepts a bare 0, which many tools read as "no limit".
        if nanoseconds is None or not duration[0].isdigit() or duration == "0":
            raise ValueError(f"{source}: {duration!r} is not a duration; use the units h, m and s, as in 2h or 1h30m")
        return cls(start + nanoseconds / 10**9)

    @property
    def has_passed(self) -> bool:
        return time.time() >= self.at
