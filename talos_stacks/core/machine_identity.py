"""Which machine a node is. An address or a certificate does not say: stacks can share both."""

import json
import os
from collections.abc import Collection, Iterator, Mapping
from dataclasses import astuple, dataclass, field

MANUAL = "docs/how-to/failed-update.md#another-machine"
ACCEPT_MACHINE = "TALOS_STACKS_ACCEPT_MACHINE"
"""The environment variable that names, separated by commas, the nodes whose machines an update may reconfigure whatever
they report. No error suggests it, because pasting it would defeat the check."""


@dataclass(frozen=True)
class MachineIdentity:
    """The cluster name, static hostname and machine type in a machine config. Each is empty if it is unknown."""

    cluster: str = ""
    hostname: str = ""
    role: str = ""

    def contradictions(self, expected: MachineIdentity) -> Iterator[str]:
        """Yield each value that both identities know, and that differs."""
        if self.cluster and expected.cluster and self.cluster != expected.cluster:
            yield f"its cluster is {self.cluster}, not {expected.cluster}"
        if self.hostname and expected.hostname and not is_same_host(self.hostname, expected.hostname):
            yield f"its hostname is {self.hostname}, not {expected.hostname}"
        if self.role and expected.role and self.role != expected.role:
            yield f"its type is {self.role}, not {expected.role}"


def accepted_nodes() -> list[str]:
    return os.environ.get(ACCEPT_MACHINE, "").replace(",", " ").split()


def is_same_host(one: str, other: str) -> bool:
    """Return whether two hostnames are equal, apart from their case and a domain that only one of them has."""
    shorter, longer = sorted((one.lower(), other.lower()), key=len)
    return shorter in (longer, longer.partition(".")[0])


@dataclass(frozen=True)
class Roster:
    """What the machines of a stack must report before they are changed."""

    identities: Mapping[str, tuple[MachineIdentity, ...]] = field(default_factory=dict)
    """By node name. A node has several while an update renames it or its cluster."""
    unclaimed: frozenset[str] = frozenset()
    """The nodes that an import has not configured. Their removal leaves their machines alone."""

    @classmethod
    def parse(cls, text: str) -> Roster:
        """Read the result of ``text``. An empty string is an empty roster."""
        values = json.loads(text or "{}")
        identities = {}
        for name, entries in values.get("identities", {}).items():
            identities[name] = tuple(MachineIdentity(*entry) for entry in entries)
        return cls(identities, frozenset(values.get("unclaimed", ())))

    @property
    def text(self) -> str:
        """The roster as JSON, for the provider. Users' states hold it, so keys are only added."""
        identities = {name: list(map(astuple, entries)) for name, entries in self.identities.items()}
        return json.dumps({"identities": identities, "unclaimed": sorted(self.unclaimed)}, sort_keys=True)

    def only(self, names: Collection[str]) -> Roster:
        """Return the part about these nodes."""
        identities = {name: self.identities[name] for name in names if name in self.identities}
        return Roster(identities, self.unclaimed.intersection(names))

    def without(self, names: Collection[str]) -> Roster:
        identities = {name: entries for name, entries in self.identities.items() if name not in names}
        return Roster(identities, self.unclaimed)

    def for_updates(self) -> Roster:
        """Return the roster without the nodes whose machines the user has accepted. It is never used for a reset."""
        return self.without(accepted_nodes())

    def __or__(self, other: Roster) -> Roster:
        """Return a roster that accepts what either accepts."""
        identities = dict(self.identities)
        for name, entries in other.identities.items():
            identities[name] = tuple(dict.fromkeys((*identities.get(name, ()), *entries)))
        return Roster(identities, self.unclaimed | other.unclaimed)

    def contradictions(self, name: str, reported: MachineIdentity) -> list[str]:
        """Return why a machine is not the named node. It is empty if one of the node's identities fits."""
        results = [list(reported.contradictions(expected)) for expected in self.identities.get(name, ())]
        return min(results, key=len, default=[])

    def other_node(self, name: str, hostname: str) -> str:
        """Return the node that has this hostname, unless the named node may have it. Otherwise return ""."""
        own = [name, *(identity.hostname for identity in self.identities.get(name, ()))]
        if not hostname or any(is_same_host(hostname, candidate) for candidate in own):
            return ""
        return next((other for other in self.identities if is_same_host(hostname, other)), "")
