"""Answer "is anything unfinished?" from one list of the Nodes, for the updates and for the reports.

A record is an annotation that precedes some work on a node, and stays until that work was seen to be done.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from talos_stacks.clients.kubernetes import KubernetesError, Node, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.findings import join_names
from talos_stacks.health.polling import WaitOptions
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.health.unmet import Unknown
from talos_stacks.lifecycle.node.annotations import (
    COMMAND,
    CORDON,
    SOAK,
    UNVERIFIED,
    command_marker_in,
    marker_in,
    recorded_disks_in,
)
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.recovery_record import records_on
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.program_report.model import OpenRecord
from talos_stacks.topology import Topology


class Work(StrEnum):
    """What a record is about. The values are the names of the annotations, and appear in JSON output."""

    UPGRADE = "release"
    DRAIN = "cordoned"
    HEALTH_GATE = "unverified"
    WORKLOADS = "workloads"
    SOAK = "soak"
    COMMAND = "command"


_STEPS = (Work.UPGRADE, Work.DRAIN, Work.HEALTH_GATE)
_FIX_AND_UPDATE = "fix the cause or revert the change, and run `talos-stacks up`"
_FAILED_JOIN = "the update that added it did not finish, and it has no Node"
_FIX_OR_RETIRE = "fix the cause or set `retire: true`, and run `talos-stacks up`"


@dataclass(frozen=True)
class OpenRecords:
    """The records of a cluster, and the Node of each machine that has one."""

    records: Sequence[OpenRecord]
    nodes: Mapping[str, Node]

    @classmethod
    def of(cls, machines: Iterable[Addressable], listed: Sequence[Node]) -> "OpenRecords":
        """Find the records of these machines. A kubeadm machine can have its successor's address, and is left out."""
        addresses = {machine.name: str(machine.address) for machine in machines}
        matched = nodes.match(addresses, [node for node in listed if not node.is_foreign])
        records = [record for name, node in matched.items() for record in _own_records(name, node)]
        records += [record for node in listed for record in _workload_records(node)]
        return cls(records, matched)

    def names_with(self, *kinds: Work) -> set[str]:
        """Return the nodes that have a record of any of these kinds."""
        return {record.node for record in self.records if record.kind in kinds}

    def due_in(self, topology: Topology, joined: Collection[str] = ()) -> list[OpenRecord]:
        """Return the records to report. No update looks at those of a check that the stack file has turned off.

        ``joined`` names the nodes that got their first config in an unfinished update. They may have no Node yet.
        """
        failed_joins = [
            OpenRecord(node.name, Work.HEALTH_GATE, _FAILED_JOIN, _FIX_OR_RETIRE)
            for node in topology.nodes
            if node.name in joined and node.name not in self.nodes
        ]
        is_on = {Work.SOAK: bool(topology.soak_seconds), Work.WORKLOADS: topology.rollout.workload_check.enabled}
        held = {node.name for node in topology.held}
        due = []
        for record in (*self.records, *failed_joins):
            if not is_on.get(Work(record.kind), True):
                continue
            if record.node in held:
                record = replace(record, way_out="`up` continues with that once the node's hold ends", is_held=True)
            due.append(record)
        return due


async def read_open_records(
    machines: Iterable[Addressable], control_planes: Sequence[Addressable], credentials: Credentials
) -> OpenRecords | Unknown:
    """List the Nodes once, and return their records. This waits only seconds for Kubernetes."""
    listed = await _list_nodes([NodeRef.of(node) for node in control_planes], credentials, QUICK_PROBE)
    return listed if isinstance(listed, Unknown) else OpenRecords.of(machines, listed)


async def read_deployed_records(
    topology: Topology, addresses: Mapping[str, str], credentials: Credentials, joining: Collection[str] = ()
) -> list[OpenRecord] | Unknown:
    """Return the records to report before an update. ``addresses`` has each deployed node, which may yet move.

    ``joining`` names the nodes that an unfinished update set out to add.
    """
    deployed = {name: NodeRef(name, address) for name, address in addresses.items()}
    listed = (node.name for node in (*topology.retiring, *topology.nodes) if node.is_controlplane)
    control_planes: list[Addressable] = [deployed[name] for name in listed if name in deployed]
    if topology.migration:
        control_planes += topology.migration.control_planes
    records = await read_open_records(deployed.values(), control_planes or topology.members, credentials)
    return records if isinstance(records, Unknown) else records.due_in(topology, deployed.keys() & joining)


async def nodes_by_address(
    control_planes: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions = QUICK_PROBE
) -> dict[str, Node] | Unknown:
    """Return all Nodes by address, for a caller that does not know yet which address a node has."""
    listed = await _list_nodes(control_planes, credentials, wait_options)
    if isinstance(listed, Unknown):
        return listed
    return {address: node for node in listed for address in node.addresses}


def has_unfinished_step(node: Node | None) -> bool:
    """Return whether a run has begun a step that may have taken this node down, and has not seen it return."""
    return node is not None and any(record.kind in _STEPS for record in _own_records(node.name, node))


async def _list_nodes(
    control_planes: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions
) -> list[Node] | Unknown:
    try:
        async with wait_options.client_pool(credentials) as client_pool:
            return list(await poll_api(client_pool, control_planes, control_planes[-1], wait_options, nodes.nodes))
    except (NotReady, KubernetesError) as error:
        return Unknown.from_error(error)


def _own_records(name: str, node: Node) -> Iterator[OpenRecord]:
    annotations = node.annotations
    if marker_in(annotations):
        yield OpenRecord(name, Work.UPGRADE, "a Talos upgrade is unfinished", "`talos-stacks up --refresh` finishes it")
    if CORDON in annotations:
        cause = "it is still cordoned since an earlier run" if node.unschedulable else "its drain did not finish"
        yield OpenRecord(name, Work.DRAIN, cause, "`talos-stacks up` returns it to service")
    if UNVERIFIED in annotations:
        way_out = f"{_FIX_AND_UPDATE}; if the change is not the cause, run {describe_removal(node.name, UNVERIFIED)}"
        yield OpenRecord(name, Work.HEALTH_GATE, "it has not passed its health gate since its last change", way_out)
    if SOAK in annotations:
        yield OpenRecord(name, Work.SOAK, "it has not passed the soak of its last change", _FIX_AND_UPDATE)
    if recorded_disks_in(annotations):
        way_out = f"run that `talos-stacks wipe` again, or forget it with {describe_removal(node.name, COMMAND)}"
        yield OpenRecord(name, Work.COMMAND, "a wipe of its disks did not finish", way_out)
    elif marker := command_marker_in(annotations):
        cause = f"`talos-stacks {marker.command.removesuffix(f' {name}')}` was interrupted on it"
        yield OpenRecord(name, Work.COMMAND, cause, "run that command again to finish it")


def _workload_records(holder: Node) -> Iterator[OpenRecord]:
    for record in records_on(holder):
        workloads = join_names([str(baseline.controller) for baseline in record.baselines], limit=3)
        cause = f"{workloads or 'its workloads'} had not come back after its last change, so rollouts wait for that"
        fix = _FIX_AND_UPDATE if record.machine else "scale the workload down or make room, and run `talos-stacks up`"
        way_out = f"{fix}; if you accept the loss, run {describe_removal(record.holder, record.key)}"
        yield OpenRecord(record.machine.name if record.machine else record.name, Work.WORKLOADS, cause, way_out)


def describe_removal(node_name: str, annotation: str) -> str:
    """Return the command that deletes a record."""
    return f"`kubectl annotate node {node_name} {annotation}-`"
