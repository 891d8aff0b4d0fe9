"""Check a stack that takes over a running cluster: a kubeadm migration, or the nodes of an import."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.layers import is_imported_patch
from talos_stacks.machineconfig.link_settings import LINK_KINDS
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machinery.releases.compatibility import kubeadm_etcd_error
from talos_stacks.topology import Node, Topology

UNLIKE_PEERS = "unlike-peers"
_MIN_PEERS = 2
"""A patch of a single peer is as likely to be its exception as the rule."""


def check_etcd_version(final: FinalConfig) -> Iterator[Finding]:
    """Reject a migration unless Talos's etcd has the same minor version as kubeadm's etcd, or the next one."""
    topology, talos = final.topology, final.talos
    if topology.kubeadm is None or not final.node.is_controlplane or final.find("cluster", "etcd", "image"):
        return
    if problem := kubeadm_etcd_error(talos, topology.versions.kubernetes):
        yield Finding.at(topology.place_of_talos(final.node), talos, *problem)


def check_etcd_backup(final: FinalConfig) -> Iterator[Finding]:
    """Reject a kubeadm migration with `backup: false`."""
    topology = final.topology
    # Stack files of earlier releases have this waiver without `backup`, and a waiver that matches nothing is an error.
    is_waived = topology.backup is None and any(waiver.check == "kubeadm-snapshot" for waiver in topology.waivers)
    if topology.kubeadm and (topology.backup is False or is_waived):
        message = "is false, and without an etcd snapshot a failed migration cannot be recovered"
        hint = "remove it, or waive this check if you take your own snapshots"
        yield Finding.at(("backup",), NOTHING, message, hint)


def check_setup_of_peers(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Warn when a node of an imported stack lacks the customLinks or the imported patches of all its peers.

    A node that is added after the import would otherwise start without the bond or VLAN of the others.
    """
    patches = {final.node.name: final.patches for final in finals}
    for final in finals:
        topology, node = final.topology, final.node
        if not topology.is_taken_over:
            return
        peers = [peer for peer in peers_of(topology, node) if peer.name in patches]
        if not peers:
            continue
        if lacks_custom_links(topology, node):
            yield _about_links(final, peers[0], patches[peers[0].name])
        elif len(peers) >= _MIN_PEERS and node.machine_type == peers[0].machine_type:
            yield from _about_patches(final, peers, [patches[peer.name] for peer in peers])


def lacks_custom_links(topology: Topology, node: Node) -> bool:
    """Return whether all peers of a node have ``customLinks``, and its own entry does not mention the key."""
    peers = peers_of(topology, node)
    return bool(peers) and all(peer.custom_links for peer in peers) and "custom_links" not in node.model_fields_set


def peers_of(topology: Topology, node: Node) -> list[Node]:
    """Return the other nodes of the same type, or all others if there are none."""
    others = [other for other in topology.nodes if other.name != node.name]
    return [other for other in others if other.machine_type == node.machine_type] or others


def _topics(topology: Topology, patches: Sequence[Patch]) -> dict[str, str]:
    """Return the imported patches by their name without folder and number."""
    files = (patch.file for patch in patches if is_imported_patch(topology, patch.file))
    return {file.rpartition("/")[2].partition("-")[2]: file for file in files}


def _link_files(topology: Topology, node: Node, patches: Sequence[Patch]) -> set[str]:
    own = NodePatches(topology, node, patches)
    parts = [*own.of_kind(*LINK_KINDS), *(part for part, _ in own.v1alpha1_fields("machine", "network", "interfaces"))]
    return {part.patch.file for part in parts}


def _about_links(final: FinalConfig, peer: Node, patches: Sequence[Patch]) -> Finding:
    node = final.node
    keys = ["customLinks: true"]
    if peer.interface and not node.interface:
        keys.append(f"interface: {peer.interface}")
    keys += [f"its own data.{key}" for key in peer.data if key not in node.data]
    hint = f"give it {join_names(keys)}, like {peer.name}"
    if any(file.startswith("patches/node/") for file in _link_files(final.topology, peer, patches)):
        hint += f", and copy the links in patches/node/{peer.name}/"
    message = f"{node.name} does not get the network links that its peers have from patches"
    return _peer_finding(final, message, f"{hint}; if it differs on purpose, set customLinks: false")


def _about_patches(final: FinalConfig, peers: Sequence[Node], patches: Sequence[Sequence[Patch]]) -> Iterator[Finding]:
    node = final.node
    topics = [_topics(final.topology, own) for own in patches]
    own = _topics(final.topology, final.patches)
    shared = {patch.file for patch in final.patches}
    missing = []
    for topic, file in topics[0].items():
        is_same_file = all(other.get(topic) == file for other in topics)
        if all(topic in other for other in topics) and (topic not in own or (is_same_file and file not in shared)):
            missing.append(file)
    if missing and node.custom_links != peers[0].custom_links:  # Its links differ on purpose.
        links = _link_files(final.topology, peers[0], patches[0])
        missing = [file for file in missing if file not in links]
    if not missing:
        return
    keys = [f"data.{key}" for key in peers[0].data if key not in node.data]
    fix = "add it to the first line of a shared patch, or copy one"
    if keys:
        fix = f"give it its own {join_names(keys)}; if a patch selects nodes by name, add it to that patch's first line"
    message = f"{node.name} lacks imported patches that all its peers have, such as {join_names(missing)}"
    yield _peer_finding(final, message, f"{fix}; if it differs on purpose, waive this check for it")


def _peer_finding(final: FinalConfig, message: str, hint: str) -> Finding:
    finding = Finding.at(final.topology.place_of(final.node), NOTHING, message, hint)
    return replace(finding, location=replace(finding.location, nodes=(final.node.name,)))
