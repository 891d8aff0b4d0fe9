"""Find out that no control plane node has etcd's data anymore, and name the restore that brings the cluster back."""

import asyncio
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from talos_stacks.clients.talos import Credentials
from talos_stacks.core import tokens
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.polling import NO_RETRY, NODE_PROBE
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node_removal.spec import has_lost_machine
from talos_stacks.lifecycle.snapshots.settings import default_storage, storage_for
from talos_stacks.lifecycle.snapshots.storage import AUTOMATIC, PLAIN, S3, SnapshotError, SnapshotStorage, time_in
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

_PROBLEM = "all control plane nodes have lost their etcd data"
_GUIDE = "docs/how-to/etcd.md#restore-to-new-machines"
_PROBE = replace(NODE_PROBE, backoff=NO_RETRY)
_OCCASIONS = ("", "-without-quorum", "-before-destroy")
"""What follows the cluster's name in a snapshot's name. One from before a restore has the data that was discarded."""


@dataclass(frozen=True)
class TotalLoss:
    """The control plane nodes of a cluster without etcd data. Those in neither field run with their machine config."""

    nodes: Sequence[NodeRef]
    unconfigured: Sequence[str]
    """The nodes in maintenance mode."""
    gone: Sequence[str]
    """The nodes whose machines no longer exist."""

    def describe(self, topology: Topology, folder: Path) -> str:
        """Return the problem and its repair. This lists the snapshots of the project in ``folder``, which may block."""
        snapshot, search = _find_snapshot(topology, folder)
        repair = self._describe_restore(shlex.quote(snapshot) if snapshot else "SNAPSHOT")
        return f"{_PROBLEM}; {search}; `up` cannot bring the cluster back, so {repair} ({_GUIDE})"

    def _describe_restore(self, snapshot: str) -> str:
        unconfigured, gone, first_step = self.unconfigured, self.gone, ""
        if len(gone) == len(self.nodes):
            node = self.nodes[0]
            unconfigured = [node.name]
            gone = [name for name in gone if name != node.name]
            first_step = f"boot a machine into maintenance mode at {node.address}, and "
        elif unconfigured:
            first_step = f"check for maintenance mode on the console of {join_names(unconfigured)}, and "
        variable = f"{RECONFIGURE}={','.join(unconfigured)} " if unconfigured else ""
        lost = "".join(f" --lost {name}" for name in gone)
        return f"{first_step}run `{variable}talos-stacks etcd restore {snapshot}{lost}`"


def find_missing_machines(state: DeployedState, topology: Topology) -> set[str]:
    """Return the nodes whose machines a refresh has found deleted."""
    missing = {name for name, item in state.resources.recorded(tokens.MEMBERSHIP).items() if has_lost_machine(item)}
    if state.resources.recorded(tokens.CLUSTER):  # The state of a renamed cluster shows no VMs at all.
        created = (node.name for node in (*topology.nodes, *topology.retiring) if node.is_vm and not node.is_imported)
        missing.update(name for name in created if name in state.memberships and name not in state.machines)
    return missing


async def find_total_loss(state: DeployedState, topology: Topology, credentials: Credentials) -> TotalLoss | None:
    """Return the loss if a cluster has run, and each deployed control plane node is known to have no etcd data.

    A node that boots or does not respond may have data, unless its machine is missing.
    """
    names = sorted(name for name in state.locations if state.role_of(name) == "controlplane")
    if not (state.kubeconfig and names) or topology.migration:
        return None
    nodes = [NodeRef(name, state.locations[name]) for name in names]
    missing = find_missing_machines(state, topology)
    existence = await etcd.existence(nodes, credentials, wait_options=_PROBE, without_etcd=missing)
    if existence.exists is not False:
        return None
    async with _PROBE.client_pool(credentials) as client_pool:
        answers = await asyncio.gather(*(in_maintenance(client_pool, node) for node in nodes))
        unconfigured = [node.name for node, is_blank in zip(nodes, answers, strict=True) if is_blank]
        # A restore rejects --lost for a node that responds, as a machine does that the user has booted in its place.
        absent = [node for node in nodes if node.name in missing and node.name not in unconfigured]
        answers = await asyncio.gather(*(etcd.is_unreachable(client_pool, [node]) for node in absent))
    return TotalLoss(nodes, unconfigured, [node.name for node, is_gone in zip(absent, answers, strict=True) if is_gone])


def _find_snapshot(topology: Topology, folder: Path) -> tuple[str, str]:
    """Return the location of the newest snapshot or "", and the result of the search for a message.

    The stack's own folder has the snapshots from before the stack file set ``backup.to``.
    """
    storages = (storage_for(topology, folder), default_storage(topology.stack or topology.name, folder))
    places = {_locate(storage): storage for storage in storages}
    found, errors = {}, {}
    for place, storage in places.items():
        try:
            names = storage.names()
        except SnapshotError as error:
            errors[place] = str(error)
            continue
        for name in names:
            for occasion in _OCCASIONS:
                for suffix in (PLAIN, AUTOMATIC):
                    if time := time_in(name, topology.name + occasion, suffix):
                        found[time] = f"{place}/{name}"
    if not found:
        return "", _describe_no_snapshot([place for place in places if place not in errors], errors)
    newest = max(found)
    search = f"the newest snapshot is from {newest:%Y-%m-%d %H:%M} UTC"
    if errors:
        search += f", unless {join_names(errors)} has a newer one ({'; '.join(errors.values())})"
    return found[newest], search


def _describe_no_snapshot(listed: Sequence[str], errors: Mapping[str, str]) -> str:
    if errors:
        return f"the newest snapshot is unknown ({'; '.join(errors.values())})"
    return f"there is no snapshot in {join_names(listed, conjunction='or')}, and you need one from elsewhere"


def _locate(storage: SnapshotStorage) -> str:
    """Return a location that a command finds from any working directory."""
    return storage.to.rstrip("/") if storage.to.startswith(S3) else str((storage.base / storage.to).absolute())
