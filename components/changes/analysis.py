"""What an edit of the stack file would do to a cluster that lives: refused, or said, before anything is changed."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import Node, Topology

from ..state.deployed import Applied, Record
from .create_only import Creation
from .disk_encryption import DiskEncryption
from .kubernetes_upgrade import KubernetesUpgrade
from .migration import Moving
from .node_removal import steps
from .rotation import Rotations
from .secrets_encryption import Encryption
from .talos_upgrade import Upgrades, few_of, listed

_RETIRING = "docs/operations.md, Retiring a node"


@dataclass(frozen=True)
class Words:
    """What a platform has to say of a machine: it leaves the stack file, or gets another address there."""

    leaves: str
    """What follows when it has left the cluster."""
    readdressed: str
    """Empty where the platform gives its machines their addresses."""
    made_anew: str = ""
    """Why a node cannot have the address of one that leaves; empty where it is the same machine."""
    renamed: str = ""
    """What moves when the cluster gets another name; empty where nothing does."""
    reboots: Mapping[str, str] = field(default_factory=dict)
    """The properties of its machines that they take with a reboot, each with the key of the stack file for it."""


@dataclass(frozen=True)
class Edits:
    """The stack file of now against the record of a living cluster; of a new one there is nothing to say."""

    record: Record
    plan: Plan
    words: Words
    imported: SecretsSource | None
    """What the stack file names for the machine secrets."""

    @property
    def refused(self) -> list[Finding]:
        """What cannot be done to a living cluster."""
        if not self.record.lives:
            return [*self._rotations.refused, *self._moving.refused]
        return [
            *self._rotations.refused,
            *self._moving.refused,
            *self._missing(),
            *self._unknown(),
            *self._other_roles(),
            *self._other_addresses(),
            *self._taken_addresses(),
            *self._contract(),
            *self._networks(),
            *self._encryption.refused,
            *DiskEncryption(self.record, self.plan).refused,
            *self._kubernetes.refused,
            *self._upgrades.refused,
        ]

    @property
    def warnings(self) -> list[Finding]:
        """What will not happen, or happens to something that the preview does not show."""
        if not self.record.lives:
            return []
        return [
            *self._another_name(),
            *self._new_names(),
            *self._upgrades.warnings,
            *self._kubeconfig(),
            *self._encryption.warnings,
            *self._creation.warnings,
        ]

    @property
    def notes(self) -> list[str]:
        """What will happen to machines, beside what the preview shows."""
        moving = self._moving.notes
        if not self.record.lives:
            return moving
        return [
            *moving,
            *self._rotations.notes,
            *self._encryption.notes,
            *self._upgrades.notes,
            *self._kubernetes.notes,
            *self._creation.notes,
            *self._ends(),
        ]

    @property
    def _creation(self) -> Creation:
        return Creation(self.record, self._topology, self.imported)

    @cached_property
    def _encryption(self) -> Encryption:
        return Encryption(self.record, self.plan)

    @property
    def _rotations(self) -> Rotations:
        return Rotations(self.record, self.plan)

    @property
    def _upgrades(self) -> Upgrades:
        return Upgrades(self.record, self.plan)

    @property
    def _kubernetes(self) -> KubernetesUpgrade:
        return KubernetesUpgrade(self.record, self.plan)

    @property
    def _moving(self) -> Moving:
        return Moving(self.record, self.plan)

    @property
    def _topology(self) -> Topology:
        return self.plan.topology

    @cached_property
    def _pairs(self) -> list[tuple[Applied, Node]]:
        return [(self.record.nodes[node.name], node) for node in self._topology.nodes if node.name in self.record.nodes]

    @cached_property
    def _gone(self) -> list[Applied]:
        later = self._topology.move.later if self._topology.move else ()
        names = {node.name for node in (*self._topology.nodes, *later)}
        return [node for name, node in sorted(self.record.nodes.items()) if name not in names]

    def _missing(self) -> Iterator[Finding]:
        """No machine leaves because its entry is gone: that may be a slip, and it would be wiped."""
        staying = [*self._leaving, *(old for old, _ in self._renamed)]
        gone = [node for node in self._gone if node not in staying]
        planes = [node for node in gone if node.is_controlplane]
        members = sum(node.is_controlplane for node in self.record.nodes.values())
        if len(planes) == 1:
            yield _is_missing(planes, f"one of the {members} control planes of this cluster and a member of its etcd")
        elif planes:
            yield Finding.at(
                ("nodes",),
                NOTHING,
                f"{listed([_one(node) for node in planes])} are missing, but are {len(planes)} of the {members} control"
                " planes of this cluster and members of its etcd, which ends without a majority",
                f"put them back; control planes are retired one at a time, with `retire: true` ({_RETIRING})",
            )
        if workers := [node for node in gone if not node.is_controlplane]:
            yield _is_missing(workers, "a worker of this cluster" if len(workers) == 1 else "workers of this cluster")

    def _unknown(self) -> Iterator[Finding]:
        """Nothing ends a membership that is not on record."""
        for node in self._topology.retiring:
            if node.name in self.record.nodes and node.name not in self.record.memberships:
                yield Finding.at(
                    (*self._place(node), "retire"),
                    True,
                    f"cannot be done yet: how {node.name} would leave is not on record",
                    "take it out, run `up` once, then retire the node",
                )

    def _other_roles(self) -> Iterator[Finding]:
        for old, node in self._pairs:
            if old.is_controlplane is not node.is_controlplane:
                was = "controlplane, and a member of etcd" if old.is_controlplane else "worker"
                yield Finding.at(
                    (*self._place(node), "role"),
                    node.role,
                    f"is not what {node.name} was installed as ({was}); a machine keeps its role until it is reset",
                    f"put it back; to change it, retire the node and add it as a new one ({_RETIRING})",
                )

    def _other_addresses(self) -> Iterator[Finding]:
        for old, node in self._pairs:
            if self.words.readdressed and old.address != str(node.address):
                yield Finding.at(
                    (*self._place(node), "address"),
                    str(node.address),
                    f"is not where {node.name} lives ({old.address}); a machine's address is its identity, and"
                    f" {self.words.readdressed}",
                    f"put {old.address} back; another address is another machine: retire this one, and then add the"
                    f" other ({_RETIRING})",
                )

    @property
    def _renamed(self) -> list[tuple[Applied, Node]]:
        """Workers that leave, each with the new node at its address."""
        leaving = {old.address: old for old in self._gone if not old.is_controlplane}
        new = [node for node in self._topology.nodes if node.name not in self.record.nodes]
        return [(leaving[str(node.address)], node) for node in new if str(node.address) in leaving]

    def _taken_addresses(self) -> Iterator[Finding]:
        """A machine that runs can get another name, and no other role; a VM that is made is another machine."""
        for old, node in self._renamed:
            why = self.words.made_anew or ("a machine keeps its role until it is reset" if node.is_controlplane else "")
            if why:
                yield Finding.at(
                    (*self._place(node), "address"),
                    str(node.address),
                    f"of {node.name} is where {old.name} lives, which leaves: {why}",
                    f"put {old.name} back; or let it leave first, and add {node.name} in the next run ({_RETIRING})",
                )

    def _new_names(self) -> Iterator[Finding]:
        for old, node in self._renamed:
            yield Finding.at(
                (*self._place(node), "name"),
                node.name,
                f"is another name for the machine of {old.name} ({old.address}), which runs on: its pods are restarted,"
                f" and not moved away before; the Node {old.name} is deleted",
                f"to have it emptied and reset, let {old.name} leave first, and add {node.name} in the next run",
            )

    def _contract(self) -> Iterator[Finding]:
        now, then = str(self._topology.versions.contract), self.record.contract
        if then not in ("", now):
            yield Finding.at(
                ("versions", "contract"),
                now,
                f"is not what this cluster was created with ({then}); it decides about defaults and never changes",
                f"put {then} back; the version that runs is versions.talos",
            )

    def _networks(self) -> Iterator[Finding]:
        """A cluster keeps the networks of its pods and services: one control plane stands for all machines."""
        network = self._topology.network
        now = {"podSubnets": network.pod_subnets, "serviceSubnets": network.service_subnets}
        for old, node in [pair for pair in self._pairs if pair[0].is_controlplane][:1]:
            for each in changed_bootstrap_fields(old.text, self._final(node)):
                within, _, key = each.path.rpartition(".")
                if within == "cluster.network" and key in now:
                    yield Finding.at(
                        ("network", key),
                        ", ".join(map(str, now[key])),
                        f"is not what this cluster was created with; {each.consequence}",
                        "put back what it was",
                    )

    def _another_name(self) -> Iterator[Finding]:
        """What the configuration says of the cluster's name is said of its field; this is what the platform names."""
        now, then = self._topology.name, next((old.cluster_name for old in self.record.nodes.values()), "")
        if self.words.renamed and then not in ("", now):
            message = f"is not the name that this cluster was created with ({then}): {self.words.renamed}"
            yield Finding.at(("name",), now, message, f"put {then} back, unless that is meant")

    def _ends(self) -> Iterator[str]:
        """What becomes of the machines that leave, in the order of the work."""
        for node in sorted(self._leaving, key=lambda node: node.is_controlplane):
            voters = len(self._topology.controlplanes) if node.is_controlplane else None
            done = steps(self._topology, voters=voters)
            yield f"{_one(node)} leaves, after everything else is done: {done}{self.words.leaves}"
        for retired in self._topology.retiring:
            if retired.name not in self.record.nodes.keys() | self.record.memberships:
                yield f"{retired.name} has retired: its entry can go"

    @property
    def _leaving(self) -> list[Applied]:
        retiring = {node.name for node in self._topology.retiring}
        return [node for node in self._gone if node.name in retiring]

    def _kubeconfig(self) -> Iterator[Finding]:
        urn, host = self.record.kubeconfig or ("", "")
        if host in ("", self._topology.endpoint.url):
            return
        final = self._final(self._topology.bootstrap)
        if f"endpoint: {host}\n" not in final:
            yield Finding.at(
                ("endpoint",),
                self._topology.endpoint.url,
                f"is not the endpoint in the output kubeconfig ({host}), which is made once",
                f"after the run `pulumi state delete --force '{urn}'` and `up` again make a new one",
            )

    def _final(self, node: Node) -> str:
        found = made(self._topology, node, self.plan.patches[node.name])
        return found.text if isinstance(found, Final) else ""

    def _place(self, node: Node) -> Path:
        return self._topology.place_of(node)


def _is_missing(nodes: Sequence[Applied], what: str) -> Finding:
    """Say of machines that may leave in one run how they do."""
    verb, them, each = ("is", "it", "it") if len(nodes) == 1 else ("are", "them", "each")
    return Finding.at(
        ("nodes",),
        NOTHING,
        f"{few_of([_one(node) for node in nodes])} {verb} missing, but {verb} {what}",
        f"put {them} back; to retire {them}, add `retire: true` to {each} and run `up` ({_RETIRING})",
    )


def _one(node: Applied) -> str:
    return f"{node.name} ({node.address})"
