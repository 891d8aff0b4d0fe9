"""What a stack file makes of each machine, what the state says was applied, and how far a machine is from both."""

from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime

from talos_stacks.cli.cluster_context import Living
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.rendered_configs import Prepared, prepare_by
from talos_stacks.cli.state import State
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.clients.talos.node_status import Report
from talos_stacks.findings import Finding
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.diff import alike
from talos_stacks.machineconfig.plan import checked_plan
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.identity import end_of
from talos_stacks.topology import Node, Topology

IN_STEP, STAGED, DIFFERS = "in step", "staged", "differs"


@dataclass(frozen=True)
class Wanted:
    """``state`` is None where credentials come from a talosconfig: nothing is known then of what was applied.

    ``topology`` has the nodes that are to retire too, as long as their machines are on record. ``finals`` are the
    configurations by node; none where the files have faults: a cluster can be looked at all the same.
    """

    topology: Topology
    state: State | None = field(repr=False)
    finals: Mapping[str, str] = field(repr=False)
    faults: str = ""

    @classmethod
    def of(cls, found: Living, unchecked: Plan, faults: tuple[Finding, ...]) -> "Wanted":
        """Make the configurations; ``unchecked`` is what the files render to, but for their ``faults``."""
        topology = _with_leaving(found.topology, found.known.configurations if found.known else ())
        try:
            return cls(topology, found.known, _finals(found, unchecked, faults))
        except CliError as error:
            return cls(topology, found.known, {}, str(error).splitlines()[0])

    def configuration(self, node: Node, report: Report) -> str | None:
        """Tell whether a machine runs what was applied last; None where that is not known."""
        applied = self.state.configurations.get(node.name) if self.state else None
        if not applied or report.active is None or report.persistent is None:
            return None
        if self.state and self.state.rotating:  # what is on record follows at the end
            return None
        if not self._same(node, report.persistent, applied):
            return DIFFERS
        return IN_STEP if self._same(node, report.active, applied) else STAGED

    @property
    def leaving(self) -> list[str]:
        """The machines on record that are to leave."""
        retiring = {node.name for node in self.topology.retiring}
        return [name for name in self._recorded if name in retiring]

    @property
    def missing(self) -> list[str]:
        """The machines on record that the stack file does not name."""
        named = {node.name for node in self.topology.nodes}
        return [name for name in self._recorded if name not in named]

    def todo(self, node: Node, report: Report) -> Iterator[str]:
        """Yield what `up` would still do to a machine that stays, as far as it can be known without a run."""
        topology = self.topology
        wanted = (str(topology.talos_of(node)), Schematic.of(topology.image_of(node)).id)
        runs = (report.version, report.schematic)
        if report.version and runs != wanted and topology.installs(node):
            yield f"install {wanted[0]}" if runs[0] != wanted[0] else f"install schematic {wanted[1][:8]}"
        if self.state is None or self.faults:
            return
        final = self.finals[node.name]
        if report.active and report.active != final and images(report.active) != images(final):
            yield f"move its Kubernetes to {topology.versions.kubernetes}"
        if node.name not in self.state.configurations:
            yield "give it its first configuration"
        elif report.maintenance:
            yield "give it its configuration again, with --refresh"
        elif not self._same(node, final, self.state.configurations[node.name]):
            yield "change its configuration"

    def certificates(self) -> dict[str, datetime]:
        """The ends of what does not renew itself: the cluster's CAs, and the identities in the state."""
        if self.state is None:
            return {}
        bundle = self.state.bundle
        pairs = {"talosCA": bundle.os, "kubernetesCA": bundle.k8s, "aggregatorCA": bundle.k8s_aggregator}
        ends = {name: _end(pair.crt) for name, pair in {**pairs, "etcdCA": bundle.etcd}.items()}
        ends["talosClient"] = _end(self.state.client.decode())
        if self.state.kubeconfig:
            with suppress(CredentialsError):  # a state that was made otherwise may have none
                ends["kubeconfig"] = _end(Identity.of(self.state.kubeconfig).crt.decode())
        return ends

    @property
    def _recorded(self) -> Iterable[str]:
        return self.state.configurations if self.state else ()

    def _same(self, node: Node, one: str, other: str) -> bool:
        if one == other:
            return True
        left, right = alike([one, other], str(self.topology.talos_of(node)))
        return left == right


def _finals(found: Living, unchecked: Plan, faults: tuple[Finding, ...]) -> dict[str, str]:
    """Return the configuration of each node; raises CliError with the faults of the files.

    The checks take longer than all the rest. They are left out where each is exactly what was checked and applied.
    """
    stack, known = found.stack, found.known
    if known and not faults:
        with suppress(CliError, ConfigError):
            finals = Prepared(stack, unchecked, known.bundle).with_secrets(known).finals()
            if finals == known.configurations:
                return finals
    return prepare_by(lambda: checked_plan(unchecked, faults, stack.patches), stack, known).finals()


def _with_leaving(topology: Topology, recorded: Container[str]) -> Topology:
    leaving = [node.model_copy(update={"retire": False}) for node in topology.retiring if node.name in recorded]
    return topology.model_copy(update={"nodes": (*topology.nodes, *leaving)})


def _end(crt: str) -> datetime:
    try:
        return end_of(crt)
    except ValueError:
        raise CliError("a certificate in the state cannot be read") from None
