"""Read an imported PKI, and keep its nodes out of a kubeadm cluster that the stack does not describe.

A control plane node joins whichever etcd it finds through the endpoint, and only the ``kubeadm`` section turns on the
preflight, the snapshot and the order of a migration.
"""

import os
from collections.abc import Mapping, Set
from dataclasses import replace
from functools import partial
from os.path import isdir
from pathlib import Path
from typing import Any

import pulumi

from talos_stacks.core import limits, tokens
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.lifecycle.health.installation import may_reconfigure
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.pem import certificate_problem, key_problem
from talos_stacks.machinery.pki import is_talos_kubernetes_ca
from talos_stacks.machinery.secrets import from_properties
from talos_stacks.migration.kubeadm.pki import FILES
from talos_stacks.migration.secrets_source import SecretsSource, pki_files, pki_source
from talos_stacks.state import StateIndex
from talos_stacks.state.blank_machines import blank_machines
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology
lazy from talos_stacks.migration.running_cluster import RunningCluster, find_running_cluster

from ..runtime.sdk import is_dry_run, run_blocking
from .plan import validation_error
from .project_folder import project_folder

PkiInput = str | Path | pulumi.Input[Mapping[str, pulumi.Input[str]]] | None
"""The path of a folder, or the PEM text of each file by its name there, such as ``etcd/ca.key``."""

# No finding shows the argument, which may be a key that was passed by mistake.
_pki_finding = partial(Finding.at, ("MachineSecretsArgs", "from_pki"), NOTHING)
_UNREAD = SecretsSource(Path(), is_pki=True)
_PKI_MANUAL = "docs/how-to/existing-pki.md"
NO_KUBEADM = "TALOS_STACKS_NO_KUBEADM"
"""The environment variable that confirms that an endpoint whose Nodes cannot be listed is no kubeadm cluster."""
_MANUAL = "docs/how-to/migrate-from-kubeadm.md#the-endpoint-check"
_SECONDS = 2.0
_FIRST_SECONDS = 6.0  # A resolver tries its second nameserver after 5 s.


def read_pki(pki: PkiInput) -> SecretsSource:
    """Wait for the PKI, and validate it. The result has no secrets while a preview does not know a file."""
    if isinstance(pki, str | Path):
        return _read_folder(project_folder() / pki)
    value: Any = dict(pki) if isinstance(pki, Mapping) else pki  # Pulumi waits only for the values of a dict.
    output = pulumi.Output.from_input(value)
    if not run_blocking(output.is_known()):
        if not is_dry_run():
            hint = "run an update that includes the resources that provide the files"
            return replace(_UNREAD, missing=(_pki_finding("has unknown values, but a new cluster needs them", hint),))
        pulumi.log.info("the PKI is not known yet, so the update validates it and checks the endpoint")
        return _UNREAD
    files = run_blocking(output.future())
    if files is None:
        return _missing("has no files")
    if not isinstance(files, Mapping) or not files:
        return _unreadable("is not a mapping from file names to PEM texts")
    given = {name: files[name] for name in FILES if files.get(name) is not None}
    if others := [name for name, text in given.items() if not isinstance(text, str)]:
        return _unreadable(f"has no text for {', '.join(others)}")
    return pki_source(Path(), given, None, _pki_finding)


def _read_folder(folder: Path) -> SecretsSource:
    if not isdir(folder):  # noqa: PTH112 - Path.is_dir raises an error that quotes a name that is too long
        return _missing("names no folder")
    try:
        return pki_source(folder, pki_files(folder), None, _pki_finding)
    except OSError as error:
        return replace(
            _UNREAD, errors=(_pki_finding(f"cannot read {error.filename}: {error.strerror}", limits.read_hint(error)),)
        )


def _missing(problem: str) -> SecretsSource:
    """The state has the keys after the first update, so the user may delete them."""
    finding = _pki_finding(
        f"{problem}, but a new cluster needs the PKI", f"provide it for the first update ({_PKI_MANUAL})"
    )
    return replace(_UNREAD, missing=(finding,))


def _unreadable(problem: str) -> SecretsSource:
    hint = (
        f"pass strings; a StackReference returns {{}} for a secret of a stack with another passphrase ({_PKI_MANUAL})"
    )
    return replace(_UNREAD, errors=(_pki_finding(problem, hint),))


def kubernetes_ca(source: SecretsSource | None, deployed: DeployedState, state: StateIndex) -> KeyPair | None:
    """Return the CA that the nodes get, unless it has yet to be generated. The state overrides the source."""
    for node in deployed.nodes.values():
        ca = node.configuration.key_pair("cluster", "ca") if node.is_controlplane else None
        # A patch may have broken the CA, and this update may be the repair.
        if ca and not certificate_problem(ca.crt) and not key_problem(ca.key):
            return ca
    secrets = state.only(tokens.SECRETS)
    if stored := secrets.output("machineSecrets") if secrets else None:
        return from_properties(stored).k8s
    return source.kubernetes_ca if source else None


def require_stored_pki(source: SecretsSource | None, deployed: DeployedState, state: StateIndex) -> None:
    """Raise ``pulumi.RunError`` if a failed first update has stored another CA, with which the cluster would start."""
    if not (source and source.kubernetes_ca and deployed.is_from_pki) or deployed.is_bootstrapped:
        return
    stored = kubernetes_ca(None, DeployedState(), state)
    if stored and stored.crt != source.kubernetes_ca.crt:
        message = "the PKI has another ca.crt than the secrets that an unfinished first update has stored"
        hint = "to start over with this PKI, run `talos-stacks destroy`; to keep the stored secrets, remove the PKI"
        raise validation_error([f"{message}; {hint}"])


async def check_endpoint(
    topology: Topology, ca: KeyPair | None, deployed: DeployedState, replaced: Set[str] = frozenset()
) -> None:
    """Raise ``pulumi.RunError`` if the endpoint has kubeadm nodes that the stack lacks, or may have them.

    A migration that has not begun also fails if the cluster rejects the CA.
    """
    servers = (topology.endpoint, *topology.api_server.load_balancers, *topology.talosconfig_endpoints)
    if ca is None or not ca.key or any(map(topology.unknown.is_in, servers)):
        return
    is_from_talos = is_talos_kubernetes_ca(ca)
    if is_from_talos and not (deployed.has_imported_secrets or deployed.is_from_pki):
        return
    is_new = not deployed.is_bootstrapped
    has_joins = is_new or bool(replaced) or any(node.name not in deployed.joined for node in topology.nodes)
    if not has_joins and (is_from_talos or deployed.is_migrated):
        return
    # Later, a failing API is the stack's own, and must not block its repair.
    needs_proof = is_new and not is_from_talos
    cluster = await find_running_cluster(topology, ca, within=_FIRST_SECONDS if needs_proof else _SECONDS)
    if cluster and not cluster.problem:
        _check_nodes(topology, cluster, deployed)
    elif topology.kubeadm:
        has_begun = not is_new or deployed.nodes or deployed.removed_kubeadm_nodes
        if cluster and not has_begun:  # Later, the gates of the migration wait for the cluster.
            _reject_secrets(topology, cluster)
    elif cluster:
        _report_unchecked(topology, cluster.problem, is_error=needs_proof and os.environ.get(NO_KUBEADM) != "1")
    elif is_new and topology.bootstrap_given is None:
        _announce_empty_cluster(topology, deployed)


def _check_nodes(topology: Topology, cluster: RunningCluster, deployed: DeployedState) -> None:
    # The kubelets of the stack's own control planes may be down, and this update may be their repair.
    is_talos_cluster = cluster.has_talos_control_plane or (deployed.is_bootstrapped and bool(deployed.nodes))
    described = topology.kubeadm.nodes if topology.kubeadm else ()
    missing = []
    for node in cluster.kubeadm_nodes(is_talos_cluster=is_talos_cluster):
        candidates = (old for old in described if old.is_controlplane or not node.is_control_plane)
        if not any(node.is_at(str(old.address), old.name) for old in candidates):
            missing.append(node)
    if not missing:
        return
    names = join_names([f"{node.name} ({'controlplane' if node.is_control_plane else 'worker'})" for node in missing])
    has_only_workers = not any(node.is_control_plane for node in missing)
    if has_only_workers and is_talos_cluster:
        pulumi.log.warn(f"the cluster has nodes without Talos, which this stack does not manage: {names}")
        return
    if topology.kubeadm:
        message = f"lacks kubeadm nodes that run at {cluster.url}: {names}"
        hint = "list every machine with its role, also those that no node replaces"
        raise validation_error([Finding.at(("kubeadm", "nodes"), NOTHING, message, hint)])
    message = (
        f"is missing, but a kubeadm cluster with the imported CAs runs at {cluster.url}, with {names}, and"
        " Talos nodes would join it without a preflight or an etcd snapshot"
    )
    hint = f"to migrate that cluster, add the `kubeadm` section; for a separate one, use another endpoint ({_MANUAL})"
    raise validation_error([Finding.at(("kubeadm",), NOTHING, message, hint)])


def _reject_secrets(topology: Topology, cluster: RunningCluster) -> None:
    message = f"gives no access to the cluster at {cluster.url}: {cluster.problem}"
    hint = (
        "import the PKI of that cluster, and check that its API is healthy; until the first node has joined, an update"
        f" replaces the secrets in the state with the imported ones ({_MANUAL})"
    )
    raise validation_error([Finding.at(("secrets", "importFrom"), topology.secrets.import_from, message, hint)])


def _report_unchecked(topology: Topology, problem: str, *, is_error: bool) -> None:
    message = f"answers, but cannot be checked for kubeadm nodes with the imported CA: {problem}"
    hint = "check that server, the endpoint and the imported secrets"
    if is_error:
        hint += f"; to migrate a cluster, add the `kubeadm` section; if no kubeadm node runs there, set {NO_KUBEADM}=1"
        raise validation_error([Finding.at(("endpoint",), topology.endpoint, message, hint)])
    pulumi.log.warn(str(Finding.at(("endpoint",), topology.endpoint, message, hint)))


def _announce_empty_cluster(topology: Topology, deployed: DeployedState) -> None:
    message = "does not answer, so this update will create an empty cluster with the imported CAs"
    hint = f"to migrate a kubeadm cluster instead, add the `kubeadm` section first ({_MANUAL})"
    if deployed.is_from_pki:
        pulumi.log.info(str(Finding.at(("endpoint",), topology.endpoint, message, hint)))
        return
    message += ", unless the nodes already run as a Talos cluster"
    known = {*blank_machines(topology, ()), *deployed.configured}
    if names := [node.name for node in topology.nodes if node.name not in known and not may_reconfigure(node.name)]:
        hint = f"if their consoles show maintenance mode, confirm that with {RECONFIGURE}={','.join(names)}; {hint}"
    pulumi.log.warn(str(Finding.at(("endpoint",), topology.endpoint, message, hint)))
