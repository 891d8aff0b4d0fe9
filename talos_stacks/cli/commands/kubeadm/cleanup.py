"""Inspect a migrated cluster for kubeadm's leftovers, and clean up those that are safe to remove."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any

from talos_stacks.cli.commands.kubeadm.secrets_encryption import (
    NAMESPACE,
    fingerprint,
    recorded_fingerprint,
    rewrite_secrets,
)
from talos_stacks.cli.deployed.cluster_context import ClusterContext
from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.core.errors import CliError
from talos_stacks.findings import plural
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE
from talos_stacks.lifecycle.manifests.apply import describe_rejection
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.migration.kubeadm.leftovers import KINDS, PROXY, TOKENS, Leftovers
from talos_stacks.migration.kubeadm.preflight.token import TYPE


@dataclass(frozen=True)
class MigrationProgress:
    """The observed state of a cluster at the end of a migration."""

    blockers: tuple[str, ...]
    """The reasons why the migration is not complete."""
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
    selectors = (f"type={TYPE}", "metadata.name=kubeadm-certs")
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
