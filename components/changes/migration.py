"""What the stack file makes of a kubeadm cluster that is being taken over: refused, or said, at preview."""

from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.clients.talos.kubernetes_images import tag
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig import Plan
from talos_stacks.topology import Move, Node

from ..state.deployed import Record
from .talos_upgrade import few

_GOING_BACK = "docs/kubeadm.md, Going back"


@dataclass(frozen=True)
class Moving:
    """The stack file of now against what has moved; nothing to say where there was no kubeadm cluster."""

    record: Record
    plan: Plan

    @property
    def refused(self) -> list[Finding]:
        """What cannot be done while machines of both kinds are one cluster."""
        move = self.plan.topology.move
        return [*self._back(move), *self._upgrades(move), *self._vip(move)] if move else [*self._too_early()]

    @property
    def notes(self) -> list[str]:
        """Who joins and who goes, in the order of the work."""
        move = self.plan.topology.move
        return [*self._pairs(move), *self._end(move)] if move else []

    def _too_early(self) -> Iterator[Finding]:
        """Without the section the old control planes would be strangers in etcd."""
        if left := sorted(self.record.kubeadm - self.record.departures):
            message = f"is missing, and {', '.join(left)} of it still {'votes' if len(left) == 1 else 'vote'} in etcd"
            yield Finding.at(("kubeadm",), NOTHING, message, "put it back until its last control plane has gone")

    def _back(self, move: Move) -> Iterator[Finding]:
        """A node that has joined is not taken out by an earlier end of the move."""
        if moved := [node for node in move.later if node.name in self.record.joined]:
            message = f"is before {few(moved)}, which {'has' if len(moved) == 1 else 'have'} joined already"
            last = [node.name for node in move.order if node.name in self.record.joined][-1]
            cure = f"write {last}, or a later node; after you went back, `up --refresh` sees that"
            yield Finding.at(("kubeadm", "upTo"), move.kubeadm.up_to, message, cure)

    def _upgrades(self, move: Move) -> Iterator[Finding]:
        """Machines of kubeadm's would stay behind, and the next that joins would meet two versions."""
        if not any(node.name not in self.record.departures for node in move.kubeadm.nodes):
            return
        versions = self.plan.topology.versions
        running = {each.version for each in self.record.releases.values() if each.version}
        tags = {tag(image) for name in self.record.nodes for image in self.record.runs(name).values()}
        for key, wanted, found in (
            ("talos", str(versions.talos), running),
            ("kubernetes", str(versions.kubernetes), tags),
        ):
            if found and wanted not in found:
                message = f"is not what the nodes run that have joined ({', '.join(sorted(found))})"
                yield Finding.at(("versions", key), wanted, message, "put it back until the move is over")

    def _vip(self, move: Move) -> Iterator[Finding]:
        """The nodes get the address in the run in which the last of kubeadm's goes, so that run is for that alone."""
        vip = self.plan.topology.network.vip
        if vip is None or any(old.is_controlplane for old in move.left):
            return
        before = [node for node in move.order[:-1] if node.name not in self.record.joined]
        if before:
            message = f"is keepalived's while control planes of kubeadm's live, and {few(before)} did not join yet"
            cure = f"write `upTo: {move.order[-2].name}` under kubeadm, run `up`, then take that out"
            yield Finding.at(("network", "vip"), vip, message, cure)

    def _pairs(self, move: Move) -> Iterator[str]:
        going = [(node, old) for node in move.now if (old := move.replaced_by(node))]
        going = [(node, old) for node, old in going if old.name not in self.record.departures]
        for node, old in going:
            if old.address == node.address:
                yield f"{old.name} ({old.address}) goes, then {node.name} joins at its address"
            else:
                yield f"{node.name} joins, then {old.name} ({old.address}) goes"
        if going and not self.record.nodes:
            yield (
                "the first machine moves only after a clean preflight: `talos-stacks kubeadm preflight` says now what"
                " it will find; what is right all the same is written under kubeadm.waivers"
            )
        if going:
            by_hand = "asks you to switch it off"
            has_server = any(old.server for _, old in going)
            then = f"stops its server, or {by_hand} where the stack file names none" if has_server else by_hand
            yield (
                f"each machine of kubeadm's that goes is emptied first; then the run {then}, and waits for that at most"
                f" {self.plan.topology.rollout.timeout} s"
            )

    def _end(self, move: Move) -> Iterator[str]:
        """Say with whom the way back goes."""
        planes = {old.name for old in move.control_planes}
        left = {old.name for old in move.left}
        last = [node for node in move.now if self._is_last(node, move)]
        if last and not planes & left and not planes <= self.record.departures:
            yield f"until {last[0].replaces} goes you can go back; afterwards not ({_GOING_BACK})"

    def _is_last(self, node: Node, move: Move) -> bool:
        return node.is_controlplane and node == next(each for each in reversed(move.order) if each.replaces)
