"""Encryption at rest that an edit changes for a cluster that lives: refused, or said, at preview."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.compatibility import ENCRYPTION_IN_STEPS
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machinery.encryption import IDENTITY, providers
from talos_stacks.topology import Node
from talos_stacks.versions import read_version

from ..state.deployed import Record
from .talos_upgrade import few

_SETTING = ("apiServer", "encryption")
_ACCEPTED = ("rollout", "acceptUnreadableSecrets")
_MANUAL = "docs/kubeadm.md, Encryption at rest"


@dataclass(frozen=True)
class Change:
    """What a control plane reads Secrets with, on record and from now on; it writes with the first."""

    node: Node
    before: tuple[str, ...]
    after: tuple[str, ...]

    @property
    def loses(self) -> bool:
        """Whether it could not read what it writes now."""
        return self.before[0] not in self.after

    @property
    def is_blind(self) -> bool:
        """Whether it cannot read now what the others write as soon as they have changed."""
        return self.after[0] not in self.before

    @property
    def begins(self) -> bool:
        """Whether it encrypts from now on."""
        return self.before[0] == IDENTITY != self.after[0]


@dataclass(frozen=True)
class Encryption:
    """The control planes of now against those on record: they change one after the other, and share one etcd."""

    record: Record
    plan: Plan

    @property
    def refused(self) -> Iterator[Finding]:
        """What makes Secrets unreadable, for a while or for good."""
        if plain := [each.node for each in self._changes if self._is_stranded(each)]:
            topology, first = self.plan.topology, plain[0]
            message = f"does not start with the configuration of {few(plain)}, which has no encryption at rest"
            cure = f"turn it on with the Talos that runs, then upgrade ({_MANUAL})"
            yield Finding.at(topology.place_of_talos(first), topology.talos_of(first), message, cure)
        elif losing := [each for each in self._changes if each.loses]:
            message = f"{few([each.node for each in losing])} could no longer read the Secrets that they write now"
            yield self._finding(message, self._between(losing[0]))
        elif blind := [each for each in self._changes if each.is_blind]:
            yield from self._turned_on(blind)

    @property
    def warnings(self) -> Iterator[Finding]:
        """What was for one run, and what only some Secrets need."""
        if self.plan.topology.rollout.accept_unreadable_secrets and not any(each.is_blind for each in self._changes):
            yield Finding.at(_ACCEPTED, True, "is for the run that turns encryption at rest on", "take it out")
        if gone := {name for each in self._changes for name in each.before[1:] if name not in each.after}:
            message = f"takes {', '.join(sorted(gone))} away: nobody can read Secrets that were written with it"
            yield self._finding(message, f"put back what it was, unless all were written anew since ({_MANUAL})")

    @property
    def notes(self) -> Iterator[str]:
        """What is left to do after the run."""
        if any(each.begins for each in self._changes):
            yield (
                "Secrets are encrypted at rest from now on, those that are there when they are written anew:"
                " `talos-stacks kubeadm finish --yes` does that after the run"
            )
        elif any(len(each.after) > len(each.before) for each in self._changes):
            yield "API servers can read encrypted Secrets after this run: then `apiServer.encryption` can be `writes`"

    def _turned_on(self, blind: list[Change]) -> Iterator[Finding]:
        topology = self.plan.topology
        if len(topology.controlplanes) == 1:
            return
        message = (
            f"encryption at rest is turned on ({', '.join(each.node.name for each in blind)}), and control planes get"
            " the key one after the other: until all have it, those without cannot read Secrets that are written, nor"
            " check tokens of services"
        )
        has_begun = any(each.before[0] == each.after[0] for each in self._changes)
        if topology.kubeadm:
            cure = f"write `apiServer: {{ encryption: {topology.versions.plain} }}` until it is gone"
            yield Finding.at(("kubeadm",), NOTHING, f"{message}; kubeadm's never get it", cure)
        elif has_begun:  # a run that ended early: the way back would make Secrets unreadable
            return
        elif topology.versions.encryption_in_steps:
            yield self._finding(message, self._between(blind[0]))
        elif not topology.rollout.accept_unreadable_secrets:
            cure = (
                "write `apiServer: { encryption: none }`; or choose a quiet time and set it to true for this run"
                f" ({_MANUAL})"
            )
            yield Finding.at(_ACCEPTED, NOTHING, message, cure)

    def _finding(self, message: str, cure: str) -> Finding:
        return Finding.at(_SETTING, self.plan.topology.api_server.encryption or NOTHING, message, cure)

    def _between(self, change: Change) -> str:
        """The step that has to come first, or is to be stayed at."""
        if not self.plan.topology.versions.encryption_in_steps:
            return "put the key back"
        word = "reads" if change.is_blind or change.after[0] == IDENTITY else "writes"
        return f"write `{word}` and run `up` before anything else ({_MANUAL})"

    @cached_property
    def _changes(self) -> list[Change]:
        """Of all control planes that are there, also where nothing changes."""
        return list(self._compared())

    def _compared(self) -> Iterator[Change]:
        for node in self.plan.topology.controlplanes:
            before = self.record.nodes.get(node.name)
            final = made(self.plan.topology, node, self.plan.patches[node.name])
            if before and before.is_controlplane and isinstance(final, Final):
                yield Change(node, providers(before.configuration), providers(final.configuration))

    def _is_stranded(self, change: Change) -> bool:
        """Whether Talos is upgraded to one that takes no configuration without encryption, which the older one has."""
        running = self.record.releases.get(change.node.name)
        version = read_version(running.version) if running else None
        is_older = version is not None and version.contract < ENCRYPTION_IN_STEPS
        is_newer = self.plan.topology.talos_of(change.node).contract >= ENCRYPTION_IN_STEPS
        return is_older and is_newer and change.before == (IDENTITY,)
