"""The end of a move, asked of the living cluster, and what of it the program does itself."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any

from talos_stacks.cli.cluster_context import Living
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.kubeadm.encrypting import NAMESPACE, fingerprint, write_anew, written_with
from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import etcd
from talos_stacks.clients.talos.members import Etcd
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.manifests.errors import why
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.migration.kubeadm.leftovers import KINDS, PROXY, TOKENS, Leftovers
from talos_stacks.migration.kubeadm.preflight.token import TYPE

_LOOK = Patience(timeout=15)


@dataclass(frozen=True)
class Seen:
    """``stops`` says why the move is not over. ``key`` is the fingerprint of the key of encryption at rest.

    It is empty where there is none, and None where only some control planes have it.

    ``is_plain``: there are Secrets that were written without it.
    """

    stops: tuple[str, ...]
    leftovers: Leftovers
    key: str | None
    is_plain: bool


async def look(found: Living) -> Seen:
    """Ask etcd who its members are, and Kubernetes for what kubeadm may have left. Raises CliError and NotReady."""
    planes = found.topology.controlplanes
    async with _LOOK.fleet(found.credentials) as fleet:
        members = Etcd.of(await etcd.views(fleet, planes))
        machines = [Machine(plane.name, str(plane.address)) for plane in planes]
        try:
            api = await ready_api(fleet, machines, machines[-1], _LOOK)
            lists = {path: await _listed(api, path) for path in (*KINDS, PROXY)}
            namespace = await api.get(NAMESPACE)
        except KubernetesError as error:
            raise CliError(str(error)) from None
    return _seen(found, members, lists, namespace)


async def _listed(api: Client, path: str) -> list[dict[str, Any]]:
    if path != TOKENS:
        return list((await api.get(path))["items"])
    # No other Secrets than kubeadm's are read.
    selectors = (f"type={TYPE}", "metadata.name=kubeadm-certs")
    return [each for selector in selectors for each in (await api.get(path, fieldSelector=selector))["items"]]


def _seen(found: Living, members: Etcd, lists: dict[str, list[dict[str, Any]]], namespace: dict[str, Any]) -> Seen:
    known, topology = found.known, found.topology
    assert known  # noqa: S101 - the state is read
    rotated = topology.secrets.rotations.kubernetes and "kubernetes" not in known.rotating
    token = known.bundle.bootstrap_token.partition(".")[0]
    leftovers = Leftovers(lists, datetime.now(UTC), token, admits_old=not rotated)
    names = {plane.name for plane in topology.controlplanes}
    key = fingerprint(text for name, text in known.configurations.items() if name in names)
    return Seen(tuple(_stops(found, members, leftovers)), leftovers, key, bool(key) and written_with(namespace) != key)


def _stops(found: Living, members: Etcd, leftovers: Leftovers) -> Iterator[str]:
    move = found.topology.move
    for node in move.later if move else ():
        yield f"{node.name} has not joined yet: `kubeadm.upTo` is before it"
    for name in leftovers.machines:
        yield f"the machine of the Node {name} does not run Talos"
    for seat in members.strangers:
        yield f"{seat.name} is a member of etcd, and no control plane of the stack"
    if not members.seats:
        yield "no control plane says who the members of etcd are"
    if found.known and "token" in found.known.rotating:
        yield "the bootstrap token is being rotated, and machines may join with the old one: `up` ends that"


async def end(found: Living, seen: Seen) -> list[str]:
    """Delete what nobody uses any more, then have Secrets encrypted that are not; return what was done."""
    planes = [Machine(plane.name, str(plane.address)) for plane in found.topology.controlplanes]
    patience = found.patience
    said = []
    async with patience.fleet(found.credentials) as fleet:
        api = await ready_api(fleet, planes, planes[-1], patience)
        try:
            for each in seen.leftovers.removable:
                await _delete(api, each.path, each.uid)
                said.append(f"{each} was deleted")
            if seen.key and seen.is_plain:
                said.append(f"{await write_anew(api, seen.key)} Secrets are encrypted")
        except KubernetesError as error:
            reason = str(error) if error.status is None else why(error)
            raise CliError("\n".join([f"stopped, and the same command goes on: {reason}", *said])) from None
    return said


async def _delete(api: Client, path: str, uid: str) -> None:
    try:
        await api.delete(path, uid)
    except KubernetesError as error:
        if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):  # it is gone, or another one by its name
            raise
