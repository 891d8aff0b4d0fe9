"""Rules for nodes that are removed, renamed, held or given another role, and for scheduling on control planes."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

import pulumi

from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.lifecycle.health.quorum import majority
from talos_stacks.machineconfig.checks.waivers import WORKER_RENAME
from talos_stacks.machineconfig.firewall import RULE_KIND
from talos_stacks.machineconfig.pod_impact import runs_ordinary_pods
from talos_stacks.machinery.encryption import provider_names
from talos_stacks.machinery.releases.versions import image_version
from talos_stacks.platforms.bare_metal.servers import describe_boot
from talos_stacks.state import proxmox
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.state.resource import KINDS
from talos_stacks.state.update_records import ChangeRecord
from talos_stacks.topology import Node, Topology

from ..runtime.messages import PlanNote, name_list, node_list
from ..runtime.sdk import is_dry_run
from .change import StackChange
from .secrets import rejects_new_tokens

_IF_DEAD = "a dead machine is removed through the other nodes, without a drain or a reset"
_RETIRE_MANUAL = "docs/how-to/nodes.md#retire-a-node"
_OWN_MACHINE = ", and its machine is deleted unless the program keeps it"
_ROLE_IS_FIXED = "a node keeps its role until it is reset"
_HOLD_MANUAL = "docs/how-to/nodes.md#hold-a-node"
_RESTORE_MANUAL = "docs/how-to/etcd.md#restore-to-new-machines"
_SCHEDULING = "allowSchedulingOnControlPlanes"


def _describe_removal_steps(topology: Topology, *, voters: int | None) -> str:
    """Describe a removal's steps. ``voters`` is the number of remaining control planes, or None for a worker."""
    timeout = topology.rollout.drain.timeout
    without_drain = "its pods are not evicted" if voters is None else "Talos evicts its pods (up to 300 s)"
    drain = f"it is drained (up to {timeout} s)" if timeout else without_drain
    etcd = ""
    if voters is not None:
        etcd = f" it leaves etcd (control planes left in the stack: {voters}, quorum: {majority(voters)}),"
    return f"{drain},{etcd} the machine is reset, its Node is deleted"


def describe_replacement(topology: Topology, name: str) -> str:
    """Describe what happens before a new machine takes over a node's name and address."""
    node = topology.node(name)
    kubeadm_members = [old for old in topology.migration.left if old.is_controlplane] if topology.migration else []
    others = len(topology.controlplanes) - 1 + len(kubeadm_members)
    if node.is_controlplane and not others:
        return (
            f"{name} ({node.address}) is to be erased and replaced, but it is the only control plane; if it is still"
            " the last etcd member, the update fails before erasing it, so add a second control plane first"
        )
    steps = _describe_removal_steps(topology, voters=others if node.is_controlplane else None)
    steps = "; then ".join(filter(None, (steps, describe_boot(node))))
    return f"{name} ({node.address}) is removed, and rejoins as a new machine: {steps}; {_IF_DEAD}"


def replacement_hooks(topology: Topology, existing: Collection[str]) -> pulumi.ResourceHookBinding:
    """Return the hook that reports a replaced Membership in a preview. Only Pulumi knows of the replacement.

    ``existing`` names the Memberships in the state. An error in the hook is ignored.
    """

    async def report(args: pulumi.ResourceHookArgs) -> None:
        if args.name in existing and is_dry_run():
            pulumi.log.info(describe_replacement(topology, args.name))

    options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
    hook = pulumi.ResourceHook("report machine replacement", report, options)
    return pulumi.ResourceHookBinding(before_create=[hook])


def check_missing_nodes(change: StackChange) -> Iterator[Finding]:
    """Reject a node whose entry was deleted. That may be a mistake, and the machine would be wiped."""
    retiring = {node.name for node in change.topology.retiring}
    renamed = [old for old, _ in _renamed(change)]
    missing = [node for node in _absent(change) if node.name not in retiring and node not in renamed]
    control_planes = [node for node in missing if node.is_controlplane]
    total = sum(node.is_controlplane for node in change.state.nodes.values())
    if len(control_planes) == 1:
        yield _missing_control_plane(change, control_planes[0], total)
    elif control_planes:
        yield Finding.at(
            ("nodes",),
            NOTHING,
            f"{join_names(map(_label, control_planes))} are missing, but are {len(control_planes)} of the {total}"
            " control planes of this cluster and etcd members, and etcd stops without quorum",
            "restore their entries; retire control planes one at a time, with `retire: true`, which erases them"
            f" ({_RETIRE_MANUAL})",
        )
    if workers := [node for node in missing if not node.is_controlplane]:
        yield _missing(workers, "a worker of this cluster" if len(workers) == 1 else "workers of this cluster")


def check_retiring_nodes(change: StackChange) -> Iterator[Finding]:
    """Reject retiring a node without a Membership, because deleting that resource is what removes the node."""
    for node in change.topology.retiring:
        # An imported VM is a running node, even if its update failed before the state had a config for it.
        is_imported = node.is_imported and node.name in change.state.protected_machines
        if (node.name in change.state.nodes or is_imported) and node.name not in change.state.memberships:
            message = f"cannot be applied yet: the state has no Membership resource for {node.name}"
            hint = "remove `retire: true`, run `up`, then set it again"
            yield Finding.at((*change.topology.place_of(node), "retire"), True, message, hint)


def check_retiring_before_import(change: StackChange) -> Iterator[Finding]:
    """Warn that an import does not retire a node that it has not configured."""
    if not change.state.is_import_unfinished:
        return
    for node in change.topology.retiring:
        if node.name not in change.state.nodes:
            message = f"has no effect: {node.name} is not imported, so its machine is left as it is"
            hint = "if it still runs, remove `retire: true`, run `up`, then set it again"
            yield Finding.at((*change.topology.place_of(node), "retire"), True, message, hint)


def check_roles(change: StackChange) -> Iterator[Finding]:
    """Reject turning a worker into a control plane, or the reverse."""
    for old, node in change.existing_nodes:
        if old.is_controlplane is not node.is_controlplane:
            role = "controlplane, and an etcd member" if old.is_controlplane else "worker"
            yield Finding.at(
                (*change.topology.place_of(node), "role"),
                node.role,
                f"is not the role that {node.name} was installed with ({role}); {_ROLE_IS_FIXED}",
                f"restore the role; to change it, retire the node, which erases it, and add it as a new one"
                f" ({_RETIRE_MANUAL})",
            )


def check_reused_addresses(change: StackChange) -> Iterator[Finding]:
    """Reject a new node at a removed worker's address, unless it is the same machine with the same role."""
    for old, node in _renamed(change):
        if change.platform.creates_machines or node.is_controlplane:
            reason = change.platform.messages.address_reuse if change.platform.creates_machines else _ROLE_IS_FIXED
            yield Finding.at(
                (*change.topology.place_of(node), "address"),
                str(node.address),
                f"of {node.name} still belongs to {old.name}, which is being removed: {reason}",
                f"restore {old.name}, or retire it first, which erases it, and add {node.name} in the next update"
                f" ({_RETIRE_MANUAL})",
            )


def check_renamed_workers(change: StackChange) -> Iterator[Finding]:
    """Reject renaming a worker, because it is not drained."""
    for old, node in _new_names(change):
        finding = Finding.at(
            (*change.topology.place_of(node), "name"),
            node.name,
            f"renames {_label(old)}, which keeps running: its pods restart without a drain, and the Node {old.name} is"
            " deleted",
            f"run `kubectl drain {old.name}` and waive this for one update; or retire {old.name}, which erases it, and"
            f" add {node.name} in the next update",
        )
        yield replace(finding, location=replace(finding.location, nodes=(node.name,)), check=WORKER_RENAME)


def remember_names(change: StackChange, record: ChangeRecord) -> ChangeRecord:
    """Return the record with the name that each renamed worker may get back."""
    for old, _ in _new_names(change):
        record = record.with_earlier(_name_subject(old), old.name)
    return record


def _new_names(change: StackChange) -> Iterator[tuple[AppliedConfig, Node]]:
    """Yield the renames that have not reached their machine, and are no reverts. Other rules reject the rest."""
    state = change.state
    for old, node in () if change.platform.creates_machines else _renamed(change):
        has_had_name = node.name in state.nodes or state.record.can_return_to(_name_subject(old), node.name)
        if not (has_had_name or node.is_controlplane):
            yield old, node


def _name_subject(node: AppliedConfig) -> str:
    return f"name of {node.address}"


def describe_removals(change: StackChange) -> Iterator[str]:
    topology, state = change.topology, change.state
    # After a failed removal, the state has only the node's Membership.
    deployed = state.nodes.keys() | (state.memberships - state.unclaimed)
    removed = [state.nodes.get(node.name) or node for node in topology.retiring if node.name in deployed]
    for old in sorted(removed, key=lambda node: (node.is_controlplane, node.name)):
        steps = _describe_removal_steps(topology, voters=len(topology.controlplanes) if old.is_controlplane else None)
        after = _OWN_MACHINE if old.name in state.own_machines else change.platform.messages.after_removal
        yield f"{_label(old)} is removed at the end of the update: {steps}{after}"
    for node in topology.retiring:
        if node.name in deployed:
            continue
        if node.name in state.machines:
            yield f"{node.name} is not in the cluster, but still has a VM: keep its entry until that is deleted"
        elif not state.is_import_unfinished:
            yield f"{node.name} is retired: you can delete its entry"


def _absent(change: StackChange) -> list[AppliedConfig]:
    later = change.topology.migration.later if change.topology.migration else ()
    names = {node.name for node in (*change.topology.nodes, *later)}
    return [node for name, node in sorted(change.state.nodes.items()) if name not in names]


def _renamed(change: StackChange) -> list[tuple[AppliedConfig, Node]]:
    """Return each absent worker with the node that has its address. After an unfinished rename, the state has both."""
    workers = {old.address: old for old in _absent(change) if not old.is_controlplane}
    pairs = []
    for node in change.topology.nodes:
        address = str(node.address)
        if address in workers and change.state.addresses.get(node.name, address) == address:
            pairs.append((workers[address], node))
    return pairs


def _missing_control_plane(change: StackChange, old: AppliedConfig, total: int) -> Finding:
    steps = f"add a control plane on another machine, then retire {old.name}, which erases it ({_RETIRE_MANUAL})"
    for node in change.topology.nodes:
        if str(node.address) == old.address and node.name not in change.state.nodes:
            message = (
                f"{_label(old)} is missing, and {node.name} has its address, but a control plane cannot be renamed,"
                " because its etcd member has its name"
            )
            if total > 1:
                steps = f"retire {old.name}, which erases it, then add {node.name} ({_RETIRE_MANUAL})"
            return Finding.at(("nodes",), NOTHING, message, f"restore the name {old.name}; for another name, {steps}")
    if total == 1:
        message = f"{_label(old)} is missing, but is the only control plane of this cluster and has all etcd data"
        return Finding.at(("nodes",), NOTHING, message, f"restore its entry; to remove it, {steps}")
    return _missing([old], f"one of the {total} control planes of this cluster and an etcd member")


def _missing(nodes: Sequence[AppliedConfig], description: str) -> Finding:
    verb, entries, them = ("is", "its entry", "it") if len(nodes) == 1 else ("are", "their entries", "them")
    return Finding.at(
        ("nodes",),
        NOTHING,
        f"{name_list(map(_label, nodes))} {verb} missing, but {verb} {description}",
        f"restore {entries}; to retire {them}, set `retire: true` there and run `up`, which erases {them}"
        f" ({_RETIRE_MANUAL})",
    )


def _label(node: AppliedConfig | Node) -> str:
    return f"{node.name} ({node.address})"


def check_held_nodes_run(change: StackChange) -> Iterator[Finding]:
    """Reject holding a node that is not part of a running cluster."""
    state = change.state
    for node in change.topology.held:
        if node.name not in state.configured & state.memberships:
            hint = "remove `hold`, or leave the node's entry out until its machine is ready"
            if node.name in {*state.nodes, *state.memberships, *state.machines}:  # Without its entry, it is removed.
                hint = "remove `hold`, and run `up` to let it join"
            yield _hold_finding(change, node, f"cannot be applied: {node.name} has not joined the cluster", hint)
        elif change.platform.creates_machines and node.name not in state.machines:
            hint = "remove `hold` to create a new one; to delete the node and its volumes, also set `retire: true`"
            if change.topology.controlplanes == (node,):
                hint = f"remove `hold`, and restore etcd from a snapshot ({_RESTORE_MANUAL})"
            yield _hold_finding(change, node, f"cannot be applied: the VM of {node.name} is gone", hint)


def check_held_lockout(change: StackChange) -> Iterator[Finding]:
    """Reject the changes after which a held node could not work in the cluster."""
    for node in change.topology.held:
        if node.name in change.state.nodes:
            for step in _needs_of(change, node):
                hint = f"make that change once {node.name} is no longer held ({_HOLD_MANUAL})"
                yield _hold_finding(change, node, f"keeps {node.name} out of {step}, which needs it", hint)


def check_held_replacements(change: StackChange, replaced: Collection[str]) -> Iterator[Finding]:
    for node in change.topology.held:
        if node.name in replaced:
            hint = "remove `hold` to replace it, or undo the change that replaces its machine"
            yield _hold_finding(change, node, f"leaves {node.name} as it is, but this update would replace it", hint)


def describe_holds(change: StackChange) -> Iterator[str]:
    """Name the held nodes, for which Pulumi shows no change."""
    for node in change.topology.held:
        yield PlanNote(f"{node.name} is held, and gets no change; `talos-stacks preview` shows what it misses")


def _needs_of(change: StackChange, node: Node) -> Iterator[str]:
    applied = change.state.nodes[node.name]
    for kind in change.pending.rotations:
        yield f"the rotation of the {KINDS[kind]}"
    if change.pending.raises_contract:
        yield "the contract raise"
    if not change.platform.assigns_addresses and applied.address != str(node.address):
        yield "the change of its address"
    final = change.render(node)
    if final and applied.configuration.endpoint != final.configuration.endpoint:
        yield "the change of the Kubernetes endpoint"
    if node.is_controlplane:
        yield from _needs_of_control_plane(change, node)


def _needs_of_control_plane(change: StackChange, node: Node) -> Iterator[str]:
    topology, state = change.topology, change.state
    applied, final = state.nodes[node.name], change.render(node)
    if final and provider_names(applied.configuration) != provider_names(final.configuration):
        yield "the change of the encryption at rest"
    if rejects_new_tokens(change, node.name):
        yield "the change of the service account issuer"
    running = image_version(state.kubernetes_images_of(node.name).get("kube-apiserver", ""))
    desired, is_last = topology.versions.kubernetes, all(peer.hold for peer in topology.controlplanes)
    if running and (running.contract < desired.contract or (is_last and running != desired)):
        yield f"the upgrade to Kubernetes {desired}"  # No kubelet may be a minor version ahead of an API server.
    addresses = {other.address for other in state.nodes.values()}
    for peer in topology.controlplanes:
        if applied.configuration.of_kind(RULE_KIND) and str(peer.address) not in addresses:
            yield f"the firewall change for {peer.name}"


def _hold_finding(change: StackChange, node: Node, problem: str, hint: str) -> Finding:
    if host := change.offline_hosts.get(node.name):
        problem = f"is held while its host {host} is offline, and the hold {problem}"
        keys = "another `host` and a free `vmId`" + (", and without `adopt`" if node.is_imported else "")
        hint = change.rebuild_obstacles.get(node.name) or (
            f"wait for {host}, retire the node, or rebuild it with {keys}; the last two give up all data on its disks"
            f" ({proxmox.MANUAL})"
        )
        return Finding.at(change.topology.place_of(node), node.name, problem, hint)
    return Finding.at((*change.topology.place_of(node), "hold"), True, problem, hint)


def check_default_scheduling(change: StackChange) -> Iterator[Finding]:
    """Reject the first worker, or the removal of the last, if that would change where ordinary pods may run."""
    topology, state = change.topology, change.state
    is_allowed = topology.allow_scheduling_on_control_planes
    workers = {name for name, node in state.nodes.items() if not node.is_controlplane} - state.begun.joining
    if "allow_scheduling_on_control_planes" in topology.model_fields_set or is_allowed != bool(workers):
        return
    if nodes := _changing_nodes(change):
        if is_allowed:
            message = f"is not set, so without workers, ordinary pods would start to run on {node_list(nodes)}"
            hint = f"set `{_SCHEDULING}: true` to allow that, or false to leave the pods without a node"
        else:
            message = f"is not set, so the first worker {_describe_taint(nodes)}"
            hint = f"set `{_SCHEDULING}: true` to keep the nodes as they are, or false to taint them"
        yield Finding.at((_SCHEDULING,), NOTHING, message, hint)


def check_control_plane_scheduling(change: StackChange) -> Iterator[Finding]:
    """Warn when the user stops control plane nodes from taking ordinary pods."""
    nodes = [node for node in _changing_nodes(change) if not node.hold]
    if nodes and not change.topology.allow_scheduling_on_control_planes:
        hint = f"to keep them as they are, set `{_SCHEDULING}: true`"
        yield Finding.at((_SCHEDULING,), NOTHING, f"is now false, which {_describe_taint(nodes)}", hint)


def _changing_nodes(change: StackChange) -> list[Node]:
    is_allowed = change.topology.allow_scheduling_on_control_planes
    nodes = []
    for old, node in change.control_planes:
        final = change.render(node)
        if final and runs_ordinary_pods(old.configuration) != is_allowed == runs_ordinary_pods(final.configuration):
            nodes.append(node)
    return nodes


def _describe_taint(nodes: list[Node]) -> str:
    return (
        f"taints {node_list(nodes)} and takes them out of load balancers; their pods keep running, but after a drain"
        " they must fit on the workers, and those with local volumes stay Pending"
    )
