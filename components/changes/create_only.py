"""Rules for settings that apply only when a cluster is created. Changing them later has no effect."""

import shlex
from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding

from .change import StackChange


def check_architecture(change: StackChange) -> Iterator[Finding]:
    """Warn that a different architecture changes no node."""
    old, new = change.state.architecture, change.topology.architecture
    if old not in ("", new):
        message = f"is not the architecture that the nodes were installed for ({old}), and has no effect on them"
        yield Finding.at(("architecture",), new, message, f"restore {old}")


def check_imported_secrets(change: StackChange) -> Iterator[Finding]:
    """Warn that the secrets of another cluster are not imported."""
    if change.state.started_rotations:  # The file still has the CAs from before the rotation.
        return
    imported = change.secrets_source.ca_certificates if change.secrets_source else frozenset()
    deployed = change.state.ca_certificates
    if not deployed or imported <= deployed:
        return
    message = "has different CAs than this cluster, which keeps its own secrets: nothing is imported"
    if name := change.topology.secrets.import_from:
        hint = "remove the key, or set it to the secrets that this cluster was created with"
        yield Finding.at(("secrets", "importFrom"), name, message, hint)
    else:
        yield Finding.at(("MachineSecretsArgs", "from_pki"), NOTHING, message, "pass None, or the cluster's own PKI")


def check_bootstrap_node(change: StackChange) -> Iterator[Finding]:
    """Warn that a different bootstrap node bootstraps nothing."""
    address, name = change.state.bootstrap_address, change.topology.bootstrap_node
    if name is None or not address:
        return
    deployed = change.state.nodes.get(name)
    if address != (deployed.address if deployed else str(change.topology.bootstrap.address)):
        message = f"applies only to a new cluster, and etcd was already bootstrapped on {address}: it has no effect"
        yield Finding.at(("bootstrapNode",), name, message, "remove the key")


def check_recover_from(change: StackChange) -> Iterator[Finding]:
    """Warn that a snapshot is not restored into a running cluster."""
    bootstrap = change.topology.bootstrap_given
    if bootstrap and bootstrap.recover_from != change.state.recover_from:
        message = "applies only to a new cluster, and this one is already bootstrapped: nothing is restored"
        hint = (
            "remove the key; if etcd has permanently lost quorum, run"
            f" `talos-stacks etcd restore {shlex.quote(bootstrap.recover_from)}`, which discards every later change"
            " and erases /var on the control planes; add `--lost NAME` for each one that is dead"
        )
        yield Finding.at(("bootstrap", "recoverFrom"), bootstrap.recover_from, message, hint)


def describe_kept_secrets(change: StackChange) -> Iterator[str]:
    """Note that removing ``secrets.importFrom`` generates no new secrets."""
    if change.state.import_from and not change.topology.secrets.import_from:
        yield "this cluster keeps its current machine secrets; no new ones are generated"
