"""What the stack file says of the creation of a cluster. It was done once: for one that lives, an edit does nothing."""

from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.findings import Finding
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import Topology

from ..state.deployed import Record


@dataclass(frozen=True)
class Creation:
    """The stack file of now against a cluster that lives; ``imported`` is what it names for the secrets."""

    record: Record
    topology: Topology
    imported: SecretsSource | None

    @property
    def warnings(self) -> list[Finding]:
        """What will not happen."""
        return [*self._architecture(), *self._other_secrets(), *self._bootstrap_node(), *self._recovery()]

    @property
    def notes(self) -> list[str]:
        """The same, where it may well be known."""
        if self.topology.secrets.import_from or not self.record.import_from:
            return []
        return ["this cluster keeps the machine secrets that it has; none are generated"]

    def _architecture(self) -> Iterator[Finding]:
        then, now = self.record.architecture, self.topology.architecture
        if then not in ("", now):
            message = f"is not what the machines of this cluster were installed for ({then}), and changes none of them"
            yield Finding.at(("architecture",), now, message, f"put {then} back")

    def _other_secrets(self) -> Iterator[Finding]:
        if self.record.rotations:  # the file has the CAs of before
            return
        given, own = self.imported.authorities if self.imported else frozenset(), self.record.authorities
        if own and not given <= own:
            message = "has other CAs than this cluster, which keeps its own secrets: nothing is imported"
            yield Finding.at(
                ("secrets", "importFrom"),
                self.topology.secrets.import_from,
                message,
                "take it out, or name what this cluster was made with",
            )

    def _bootstrap_node(self) -> Iterator[Finding]:
        began, given = self.record.bootstrapped, self.topology.bootstrap_node
        if given is None or not began:
            return
        known = self.record.nodes.get(given)
        if began != (known.address if known else str(self.topology.bootstrap.address)):
            message = f"is for a new cluster, and the etcd of this one was started at {began}: nothing is started"
            yield Finding.at(("bootstrapNode",), given, message, "take it out")

    def _recovery(self) -> Iterator[Finding]:
        given = self.topology.bootstrap_given
        if given and given.recover_from != self.record.recover_from:
            message = "is for a new cluster, and this one lives: nothing is restored"
            cure = "take it out; `talos-stacks etcd restore` is for a cluster whose etcd has lost its majority for good"
            yield Finding.at(("bootstrap", "recoverFrom"), given.recover_from, message, cure)
