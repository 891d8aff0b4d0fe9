"""What an update stores beside its resources: its release, earlier changes, and what it sets out to do.

These are outputs of components, because an input or a new resource would be a change in the preview. Pulumi takes the
outputs of a component once in each update. So what an update stores before it changes a machine is an output of
``MachineSecrets`` or ``Foundation``, and its end is an output of ``Cluster``. Pulumi keeps these outputs until it gets
new ones, so an interrupted update never leaves a state without them.
"""

import base64
import hashlib
import json
import zlib
from collections.abc import Callable, Collection, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import StateResource

WRITTEN_BY = "writtenBy"
"""The output with the version. It is no secret, so it can be read without the stack's key."""


def stored_releases(state: StateIndex) -> tuple[str, ...]:
    """Return the release of the cluster and that of the foundation. A release before 0.8.0 has stored neither."""
    holders = (resource for resource in state if resource.type in (tokens.MACHINE_SECRETS, tokens.FOUNDATION))
    return tuple(str(holder.output(WRITTEN_BY)) for holder in holders if WRITTEN_BY in holder.outputs)


_EARLIER, _IS_COMPLETE, _KEPT = "earlierValues", "knowsEarlierValues", "keptBehavior"


@dataclass(frozen=True, kw_only=True)
class ChangeRecord:
    """The values that a revert may restore, and the behavior of earlier Talos versions that nodes keep."""

    earlier: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The digests of the values that each subject may return to."""
    is_complete: bool = False
    """False for a cluster from a release without this record, which has applied breaking changes with a warning."""
    kept: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The nodes that keep the old behavior, by the id of a Talos version's change."""

    @classmethod
    def of(cls, state: StateIndex) -> ChangeRecord:
        """Read a state. Without its key, there are no earlier values."""
        outputs = state.cluster.outputs(tokens.MACHINE_SECRETS)
        return cls(
            earlier=outputs.get(_EARLIER) or {},
            is_complete=outputs.get(_IS_COMPLETE) is True,
            kept=outputs.get(_KEPT) or {},
        )

    def outputs(self, encrypt: Callable[[Any], Any]) -> dict[str, Any]:
        """Return the outputs that store the record, if any. A digest would confirm the guess of a weak secret."""
        outputs = {_EARLIER: self.earlier and encrypt(self.earlier), _IS_COMPLETE: self.is_complete, _KEPT: self.kept}
        return {name: value for name, value in outputs.items() if value}

    def can_return_to(self, subject: str, value: object) -> bool:
        """Return whether a change of a subject to this value is a revert."""
        return _digest(value) in self.earlier.get(subject, ())

    def with_earlier(self, subject: str, value: object) -> ChangeRecord:
        digests = sorted({*self.earlier.get(subject, ()), _digest(value)})
        return replace(self, earlier={**self.earlier, subject: digests})

    def without(self, subject: str) -> ChangeRecord:
        """Return a record in which a subject has no way back."""
        return replace(self, earlier={name: digests for name, digests in self.earlier.items() if name != subject})


def _digest(value: object) -> str:
    """A value can be a private key."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:16]


BEGUN, TARGETS, FINISHED = "begunUpdate", "begunTargets", "finishedUpdate"
"""The outputs. Only ``TARGETS`` is a secret, so the other two can be read without the stack's key."""
HAD_ENTRIES = "hadManifestEntries"
"""The key in ``FINISHED`` that says that workloads were still to be awaited, after Pulumi had stored that output."""
KNOWN_FINDINGS = "knownFindings"
"""The output beside ``BEGUN`` that has the keys of the findings that the cluster has run with."""
LAST_HOOKS = "lastHooks"
"""The secret output beside ``BEGUN`` with the `Supplies` of the hooks, for one that is owed after a change."""


@dataclass(frozen=True)
class Targets:
    """What updates have set out to give one node, the oldest first."""

    configs: Sequence[str] = field(default=(), repr=False)
    addresses: Sequence[str] = ()
    is_leaving: bool = False

    @property
    def is_join(self) -> bool:
        """A new node has empty targets, because nothing of its first config can be undone."""
        return not (self.configs or self.is_leaving)

    def adding(self, config: str, address: str = "") -> Targets:
        configs = [*(earlier for earlier in self.configs if earlier != config), config]
        addresses = list(self.addresses)
        if address and address not in addresses:
            addresses.append(address)
        return replace(self, configs=configs, addresses=addresses)


@dataclass(frozen=True)
class ChangedNodes:
    """The nodes that got a config in an update that did not finish. Pulumi stores it even if their gates fail."""

    names: Set[str] = frozenset()
    new: Set[str] = frozenset()
    """Those for which that config was the first."""


NONE_CHANGED = ChangedNodes()


@dataclass(frozen=True)
class BegunUpdate:
    """The nodes that may have more than the state says."""

    targets: Mapping[str, Targets] = field(default_factory=dict)
    is_unfinished: bool = False
    """False if the last update has succeeded. ``targets`` then has only the nodes that it could not query."""
    growing: Collection[str] = ()
    """The nodes whose volumes an unfinished update set out to grow."""
    had_manifest_entries: bool = False
    """Whether the last update may have failed for a manifest's workload, after it had stored its end."""

    @classmethod
    def of(cls, state: StateIndex) -> BegunUpdate:
        """Read a state. Without its key, there are no targets."""
        stored = state.cluster.outputs(tokens.MACHINE_SECRETS).get(TARGETS)
        unchecked = _finished(state).get("unchecked") or ()
        is_unfinished = has_unfinished_update(state)
        begun = state.cluster.outputs(tokens.MACHINE_SECRETS).get(BEGUN) if is_unfinished else None
        growing = tuple((begun or {}).get("growing") or ())
        targets = _unpack(stored) if isinstance(stored, str) and (is_unfinished or unchecked) else {}
        update = cls(targets, is_unfinished, growing, had_manifest_entries=HAD_ENTRIES in _finished(state))
        return update if is_unfinished else update.only(unchecked)

    def only(self, names: Collection[str]) -> BegunUpdate:
        return replace(self, targets={name: targets for name, targets in self.targets.items() if name in names})

    @property
    def joining(self) -> set[str]:
        """The nodes that an unfinished update set out to add."""
        return {name for name, targets in self.targets.items() if self.is_unfinished and targets.is_join}

    def find_changed(self, applied: Mapping[str, str]) -> ChangedNodes:
        """Return the nodes that have got one of their targets. ``applied`` has the config of each node in the state."""
        configured = self.only(applied).targets
        new = {name for name, targets in configured.items() if targets.is_join}
        return ChangedNodes(new | {name for name in configured if applied[name] in configured[name].configs}, new)

    @property
    def packed(self) -> str:
        """The value of ``TARGETS``. The configs of a cluster are much alike, so it is little larger than one."""
        values = {name: vars(targets) for name, targets in self.targets.items()}
        return base64.b64encode(zlib.compress(json.dumps(values).encode())).decode()


def begun_output(update_id: str, leaving: Collection[str], growing: Collection[str] = ()) -> dict[str, Any]:
    """Return the value of ``BEGUN``. ``leaving`` names the nodes that the update removes."""
    output: dict[str, Any] = {"id": update_id, "leaving": sorted(leaving)}
    if growing:
        output["growing"] = sorted(growing)
    return output


def finished_output(update_id: str, unchecked: Collection[str]) -> dict[str, Any]:
    """Return the value of ``FINISHED``. ``unchecked`` names the nodes whose targets the next update still needs."""
    return {"id": update_id, "unchecked": sorted(unchecked)}


def last_update_id(state: StateIndex) -> str:
    """Return the ID of the last update that began, or "" if the state has none."""
    begun = state.cluster.outputs(tokens.MACHINE_SECRETS).get(BEGUN)
    return str(begun["id"]) if begun else ""


def has_unfinished_update(state: StateIndex) -> bool:
    """Return whether the last update that began has failed, was interrupted, or still runs."""
    begun = state.cluster.outputs(tokens.MACHINE_SECRETS).get(BEGUN)
    if not begun:
        return False
    if _finished(state).get("id") != begun["id"]:
        return True
    # Pulumi deletes resources after the program has ended.
    return any(name in state.recorded(tokens.MEMBERSHIP) for name in begun["leaving"])


def has_ended(state: StateIndex) -> bool:
    """Return whether the last update that set out to change the cluster has come to its end.

    A first update stores no beginning, because it has no way back. It has ended once ``Cluster`` has its outputs, which
    is evidence only from the releases on that store their version.
    """
    has_begun = bool(state.recorded(tokens.CLUSTER) and state.cluster.outputs(tokens.MACHINE_SECRETS).get(WRITTEN_BY))
    is_in_first_update = has_begun and not state.outputs(tokens.CLUSTER)
    return not (is_in_first_update or has_unfinished_update(state))


def reset_memberships(state: StateIndex) -> dict[str, StateResource]:
    """Return the Memberships of the nodes that a refresh found reset or reverted to kubeadm."""
    return {name: item for name, item in state.cluster.recorded(tokens.MEMBERSHIP).items() if item.outputs.get("stage")}


def needs_refresh(state: StateIndex) -> bool:
    """Return whether an earlier update may have changed more, or less, than it has stored."""
    return state.needs_refresh or has_unfinished_update(state)


def needs_nodes_for_preview(state: StateIndex) -> bool:
    """Return whether a preview matches the next update only if it can query the nodes."""
    return needs_refresh(state) or bool(_finished(state).get("unchecked"))


def _finished(state: StateIndex) -> Mapping[str, Any]:
    return state.outputs(tokens.CLUSTER).get(FINISHED) or {}


def _unpack(packed: str) -> dict[str, Targets]:
    values = json.loads(zlib.decompress(base64.b64decode(packed)))
    return {name: Targets(**targets) for name, targets in values.items()}
