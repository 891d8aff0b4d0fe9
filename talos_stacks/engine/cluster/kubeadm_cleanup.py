"""Find what is left of kubeadm in a migrated cluster and on this computer, and clean up what is safe to remove."""

import hashlib
import os
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from pathlib import Path
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, unless_not_found
from talos_stacks.clients.talos import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster.context import ClusterContext
from talos_stacks.findings import plural
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE
from talos_stacks.lifecycle.manifests.apply import describe_rejection
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machineconfig.immutable_fields import ENCRYPTION_KEYS
from talos_stacks.machinery import Bundle, parse_configuration
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, provider_names
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.pem import convert_key, read_key
from talos_stacks.migration.kubeadm.leftovers import ADMINISTRATORS, KINDS, PROXY, TOKENS, Leftovers
from talos_stacks.migration.kubeadm.preflight.machines import BOOTSTRAP_TYPE
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

_KEYS: Mapping[str, str] = {
    "k8s": "the Kubernetes CA key",
    "k8s_aggregator": "the aggregator CA key",
    "etcd": "the etcd CA key",
    "k8s_service_account": "the service account key",
}
_SUFFIXES = (".key", ".conf")
"""The suffixes of kubeadm's files that contain keys."""


def find_key_copies(folders: Sequence[Path], bundle: Bundle) -> Iterator[tuple[Path, str]]:
    """Yield each file under the folders that has a key that the cluster still trusts, with a description.

    Hidden directories are skipped.
    """
    trusted = [(read_key(getattr(bundle, name).key).public_key(), label) for name, label in _KEYS.items()]
    for path in dict.fromkeys(file for folder in folders for file in _candidate_files(folder)):
        text = path.read_text(errors="replace", encoding="utf-8")
        try:
            key = None if path.suffix == ".conf" else read_key(convert_key(text)).public_key()
        except ValueError:  # some other kind of file
            continue
        if (
            description := next((label for public_key, label in trusted if public_key == key), "")
            if key
            else _describe_kubeconfig(text, bundle)
        ):
            yield path, description


def _candidate_files(folder: Path) -> Iterator[Path]:
    for root, folders, names in os.walk(folder):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        paths = (Path(root, name) for name in sorted(names) if name.endswith(_SUFFIXES))
        yield from (path for path in paths if path.is_file())  # excludes broken symlinks


def _describe_kubeconfig(text: str, bundle: Bundle) -> str:
    """Describe a kubeconfig if it is for this cluster and has not expired. Otherwise return an empty string."""
    try:
        identity = Identity.of(text)
        expiry = certificate_expiry(identity.crt.decode())
    except CredentialsError, ValueError:
        return ""
    if identity.ca.strip() != bundle.k8s.crt.strip().encode() or expiry < datetime.now(UTC):
        return ""
    return f"a kubeconfig that gives access to the cluster until {expiry:%Y-%m-%d}"


NAMESPACE = "/api/v1/namespaces/kube-system"
_KEY_ANNOTATION = "talos-stacks.dev/secrets-encrypted-with"
"""The annotation on kube-system that records the key that all Secrets were written with."""


def fingerprint(configurations: Iterable[str]) -> str | None:
    """Return the fingerprint of the control planes' encryption keys: "" if none has a key, None if they disagree."""
    keys = {_encryption_key(text) for text in configurations}
    if len(keys) > 1:
        return None
    return "".join(hashlib.sha256(key.encode()).hexdigest()[:16] for key in keys if key)


def _encryption_key(configuration: str) -> str:
    parsed = parse_configuration(configuration)
    writer = provider_names(parsed)[0]
    if writer == IDENTITY:
        return ""
    if writer != f"secretbox {SECRETBOX_KEY}" and parsed.of_kind(ENCRYPTION_KIND):
        return writer  # in a patch's own list, a new key needs a new name
    return "\0".join(filter(None, (parsed.find("cluster", key) for key in ENCRYPTION_KEYS)))


def recorded_fingerprint(namespace: Mapping[str, Any]) -> str:
    """Return the fingerprint of the key that all Secrets were written with, or "" if they were never rewritten."""
    return str((namespace["metadata"].get("annotations") or {}).get(_KEY_ANNOTATION, ""))


async def rewrite_secrets(api: Client, key: str) -> int:
    """Rewrite every Secret with the current key, record the key's fingerprint, and return the number of Secrets.

    This is safe to repeat, because the API server rewrites an unchanged object only if its stored form is outdated.
    Raises KubernetesError at the first Secret that is rejected.
    """
    paths = [path async for path in _secret_paths(api)]
    for path in paths:
        with unless_not_found():
            await api.merge(path, {})
    await api.merge(NAMESPACE, {"metadata": {"annotations": {_KEY_ANNOTATION: key}}})
    return len(paths)


async def _secret_paths(api: Client) -> AsyncIterator[str]:
    query = {"limit": "500"}
    while True:
        page = await api.get("/api/v1/secrets", **query)
        for secret in page["items"]:
            yield f"/api/v1/namespaces/{secret['metadata']['namespace']}/secrets/{secret['metadata']['name']}"
        if not (token := page["metadata"].get("continue")):
            return
        query["continue"] = token


@dataclass(frozen=True)
class MigrationProgress:
    """The observed state of a cluster at the end of a migration."""

    blockers: tuple[str, ...]
    leftovers: Leftovers
    key: str | None
    """The fingerprint of the encryption-at-rest key: empty without a key, None if the control planes disagree."""
    has_unencrypted_secrets: bool
    """Whether some Secrets may have been written before that key was in use."""


async def inspect_migration(context: ClusterContext) -> MigrationProgress:
    """Query etcd for its members, and Kubernetes for kubeadm's leftovers. Raises CliError and NotReady."""
    control_planes = context.topology.controlplanes
    async with COMMAND_PROBE.client_pool(context.credentials) as client_pool:
        members = EtcdCluster.of(await etcd.views(client_pool, control_planes))
        machines = [NodeRef(node.name, str(node.address)) for node in control_planes]
        try:
            api = await ready_api(client_pool, machines, machines[-1], COMMAND_PROBE)
            lists = {path: await _list_objects(api, path) for path in (*KINDS, PROXY)}
            namespace = await api.get(NAMESPACE)
        except KubernetesError as error:
            raise CliError(str(error)) from None
    return _evaluate(context, members, lists, namespace)


async def _list_objects(api: Client, path: str) -> list[dict[str, Any]]:
    if path != TOKENS:
        return list((await api.get(path))["items"])
    # Read only kubeadm's own Secrets.
    selectors = (f"type={BOOTSTRAP_TYPE}", "metadata.name=kubeadm-certs")
    return [item for selector in selectors for item in (await api.get(path, fieldSelector=selector))["items"]]


def _evaluate(
    context: ClusterContext, members: EtcdCluster, lists: dict[str, list[dict[str, Any]]], namespace: dict[str, Any]
) -> MigrationProgress:
    stack_state, topology = context.state, context.topology
    assert stack_state  # noqa: S101 - `finish` always reads the state
    rotated = topology.secrets.rotations.kubernetes and "kubernetes" not in stack_state.rotating
    token = stack_state.bundle.bootstrap_token.partition(".")[0]
    leftovers = Leftovers(lists, datetime.now(UTC), token, has_kubeadm_ca=not rotated)
    names = {node.name for node in topology.controlplanes}
    key = fingerprint(text for name, text in stack_state.configurations.items() if name in names)
    return MigrationProgress(
        tuple(_find_blockers(context, members, leftovers)),
        leftovers,
        key,
        bool(key) and recorded_fingerprint(namespace) != key,
    )


def _find_blockers(context: ClusterContext, members: EtcdCluster, leftovers: Leftovers) -> Iterator[str]:
    migration = context.topology.migration
    for node in migration.later if migration else ():
        yield f"{node.name} has not joined yet, because it comes after `kubeadm.upTo`"
    for name in leftovers.machines:
        yield f"Node {name} does not run Talos"
    for membership in members.unknown_members:
        yield f"{membership.name} is an etcd member, but not a control plane of the stack"
    if not members.members:
        yield "no control plane returned the etcd member list"
    if context.state and "token" in context.state.rotating:
        yield "the bootstrap token is being rotated, so nodes may still join with the old one; run `up` first"


async def clean_up(context: ClusterContext, progress: MigrationProgress) -> list[str]:
    """Delete the unused leftovers, encrypt existing Secrets, and return one line per action."""
    control_planes = [NodeRef(node.name, str(node.address)) for node in context.topology.controlplanes]
    wait_options = context.wait_options
    actions = []
    async with wait_options.client_pool(context.credentials) as client_pool:
        api = await ready_api(client_pool, control_planes, control_planes[-1], wait_options)
        try:
            for leftover in progress.leftovers.removable:
                await _delete(api, leftover.path, leftover.uid)
                actions.append(f"{leftover} was deleted")
            if progress.key and progress.has_unencrypted_secrets:
                actions.append(f"encrypted {plural(await rewrite_secrets(api, progress.key), 'Secret')}")
        except KubernetesError as error:
            reason = describe_rejection(error)
            raise CliError("\n".join([f"stopped: {reason}; run the same command again to resume", *actions])) from None
    return actions


async def _delete(api: Client, path: str, uid: str) -> None:
    try:
        await api.delete(path, uid)
    except KubernetesError as error:
        if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):  # already deleted, or recreated since
            raise


@dataclass(frozen=True)
class RemainingStep:
    """Something left over from kubeadm, and its fix. ``may_stay`` means that the fix is optional."""

    problem: str
    hint: str
    may_stay: bool = False


def remaining_steps(
    context: ClusterContext, progress: MigrationProgress, folders: Sequence[Path]
) -> list[RemainingStep]:
    """Return the steps in order. ``folders`` are searched for copies of kubeadm's keys, besides the project."""
    return [*_cluster_steps(context, progress), *_credential_steps(context, progress, folders)]


def _cluster_steps(context: ClusterContext, progress: MigrationProgress) -> Iterator[RemainingStep]:
    stack, topology = context.stack, context.topology
    yield from (
        RemainingStep(blocker, "continue the migration: docs/how-to/migrate-from-kubeadm.md#5-migrate-in-steps")
        for blocker in progress.blockers
    )
    if topology.kubeadm and not progress.blockers:
        problem = f"{stack.path.name} has `kubeadm` and `replaces`"
        yield RemainingStep(
            problem, f"remove them, then run `talos-stacks up --stack {stack.name}`, which changes no node"
        )
    finish = f"`talos-stacks kubeadm finish --stack {stack.name} --yes`"
    if progress.leftovers.needs_token:
        problem = "new nodes still join with kubeadm's bootstrap token"
        if not progress.leftovers.has_token:
            problem = "no new node can join: the bootstrap token in the machine configs is not in Kubernetes"
        yield RemainingStep(problem, f"{finish} replaces it on all nodes")
    if removable := list(progress.leftovers.removable):
        yield RemainingStep(f"only kubeadm needs {', '.join(map(str, removable))}", f"{finish} deletes these")
    if progress.leftovers.has_kube_proxy and not topology.network.kube_proxy:
        problem = "kubeadm's kube-proxy keeps its version when Kubernetes is upgraded"
        hint = "update its image yourself, or see docs/how-to/migrate-from-kubeadm.md#afterward"
        yield RemainingStep(problem, hint, may_stay=True)
    if progress.has_unencrypted_secrets:
        yield RemainingStep("Secrets created before encryption at rest are not encrypted", f"{finish} rewrites them")
    if progress.key is None:
        problem = "some control planes encrypt Secrets, and others do not"
        yield RemainingStep(
            problem, f"`talos-stacks up --stack {stack.name}` resumes the rollout; do not remove the key again"
        )
    elif not progress.key:
        hint = "see docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest to enable it"
        yield RemainingStep("Secrets are not encrypted at rest", hint, may_stay=True)


def _credential_steps(
    context: ClusterContext, progress: MigrationProgress, folders: Sequence[Path]
) -> Iterator[RemainingStep]:
    """Yield the credentials outside the cluster that still give access to it."""
    assert context.state  # noqa: S101 - `finish` always reads the state
    stack, imported = context.stack, context.stack.folder / (context.topology.secrets.import_from or "")
    if imported.is_file():
        yield RemainingStep(f"{imported} has the machine secrets in plaintext", "delete it; they are in the state")
    for name in sorted({MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY} & context.state.config.keys()):
        yield RemainingStep(
            f"{name} is still in the stack's config",
            f"run `talos-stacks pulumi config rm {name} --stack {stack.name}`; it is in the state",
        )
    for path, problem in find_key_copies([stack.folder, imported, *folders], context.state.bundle):
        yield RemainingStep(f"{path} is {problem}", "delete it, or move it to a secret store")
    if progress.leftovers.has_kubeadm_ca:
        hint = f"`talos-stacks rotate-ca kubernetes --stack {stack.name}` revokes them all"
        if progress.leftovers.is_admin_conf_valid:
            hint += f"; `kubectl delete clusterrolebinding {ADMINISTRATORS}` revokes only admin.conf"
        problem = (
            "copies of admin.conf and other certificates from kubeadm give access to the cluster until they expire"
        )
        yield RemainingStep(problem, hint, may_stay=True)
