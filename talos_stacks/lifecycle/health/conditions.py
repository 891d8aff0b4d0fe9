"""Health conditions of a node. A check returns None if its condition holds, and otherwise an Unmet."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus

from talos_stacks.clients.talos import Client, Code, CredentialsError, TalosError, address_map
from talos_stacks.clients.talos.errors import NO_RESPONSE, EndpointError, ProxiedError
from talos_stacks.clients.talos.models import EtcdMember, MachineStatus, Service, Stage
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.core.concurrency import hedged
from talos_stacks.lifecycle.health import (
    clocks,
    etcd_alarms,
    etcd_settings,
    installation,
    kubelet,
    pulling,
    static_pods,
)
from talos_stacks.lifecycle.health.installation import reconfigure_hint
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
lazy from talos_stacks.clients.kubernetes import Client as KubernetesClient
lazy from talos_stacks.clients.kubernetes import KubernetesError

_SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


async def is_missing_from_service(client_pool: ClientPool, machine: Addressable) -> bool:
    """Return whether the Service has none of the node's addresses. Raises TalosError and KubernetesError.

    No API server can add itself during an etcd alarm, so none counts as missing then.

    An API server adds itself to the Service ``kubernetes`` once its /readyz passes, and removes itself when it stops.
    Source: pkg/controlplane/controller/kubernetesservice in Kubernetes.
    """
    try:
        async with await KubernetesClient.of_node(client_pool, machine) as api:
            found = await api.get(_SLICE)
    except KubernetesError as error:
        if error.status == HTTPStatus.NOT_FOUND:  # with --endpoint-reconciler-type=none
            return False
        raise
    listed = {item for endpoint in found.get("endpoints") or () for item in endpoint["addresses"]}
    if str(machine.address) in listed:
        return False
    own = await (await client_pool.client(machine)).resources("network", "AddressStatuses.net.talos.dev")
    if not listed.isdisjoint(name.split("/")[1] for name in own):  # such as eth0/10.0.0.11/24
        return False
    return not await etcd_alarms.active_alarms(client_pool, [machine])


IN_MAINTENANCE = "the node is in maintenance mode"


@dataclass(frozen=True)
class Condition:
    """A health check. ``name`` completes "waiting for" in messages. A failed call in ``check`` counts as unmet."""

    name: str
    check: Callable[[ClientPool, Addressable], Awaitable[Unmet | None]]
    is_configured: bool = False
    """No later step configures the node, so maintenance mode ends the wait."""

    async def unmet(self, client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        """Check once. Raises CredentialsError."""
        try:
            unmet = await self.check(client_pool, machine)
        except TalosError as error:
            unmet = Unmet(error.message, error.hint or f"see `talosctl -n {machine.address} services`")
            if isinstance(error, EndpointError):
                unmet = replace(unmet, is_endpoint_failure=True)
            elif error.code is Code.UNAUTHENTICATED and await in_maintenance(client_pool, machine):
                unmet = Unmet(IN_MAINTENANCE, reconfigure_hint(machine.name))
                if self.is_configured:
                    unmet = installation.back_in_maintenance(machine.name)
            elif (
                error.code is Code.UNAUTHENTICATED
                and not isinstance(error, ProxiedError)
                and (times := await clocks.certificate_validity_problem(client_pool, machine))
            ):
                unmet = Unmet(f"{error.message}: {times}", clocks.TIME_HINT)
        return unmet and replace(unmet, waiting_for=unmet.waiting_for or self.name)


async def first_unmet(client_pool: ClientPool, machine: Addressable, conditions: Sequence[Condition]) -> Unmet | None:
    # One call at a time, because a lost connection fails every call that is in flight on it.
    for condition in conditions:
        if unmet := await condition.unmet(client_pool, machine):
            return unmet
    return None


async def in_maintenance(client_pool: ClientPool, machine: Addressable) -> bool:
    """Return whether the node is in maintenance mode, in which it accepts calls without credentials."""
    address = str(machine.address)

    async def call_anonymously() -> bool:
        try:
            await (await client_pool.anonymous(machine)).version()
        except TalosError:
            return False
        return True

    async def ask_endpoints() -> bool | None:
        """Without a direct route, the anonymous call would take its whole timeout."""
        if not (has_talos(machine) and address_map.talos_endpoints(address, client_pool.ports.talos)):
            return None
        try:
            await (await client_pool.client(machine)).version()
        except TalosError as error:
            return False if isinstance(error, ProxiedError) else None
        return False

    return await hedged(call_anonymously(), ask_endpoints)


def unless_in_maintenance(*conditions: Condition) -> Condition:
    """Return a condition that holds if all of these hold, or if the node is in maintenance mode."""

    async def check(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        unmet = await first_unmet(client_pool, machine, conditions)
        return None if unmet and await in_maintenance(client_pool, machine) else unmet

    return Condition("the Talos API to respond", check)


KEXEC_HINT = "if the machine hangs after kexec, power-cycle it and set `rollout.rebootMode: powercycle`"


def rebooted(boot_id: str) -> Condition:

    async def check(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        hint = f"check the node's console: it may still be shutting down, or fail to boot; {KEXEC_HINT}"
        try:
            has_rebooted = await (await client_pool.client(machine)).boot_id() != boot_id
        except TalosError as error:
            if error.code is Code.UNAUTHENTICATED:
                raise
            return Unmet(error.message, hint)
        return None if has_rebooted else Unmet("the boot ID has not changed", hint)

    return Condition("the node to come back from its reboot", check, is_configured=True)


async def _responds(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    await (await client_pool.client(machine)).version()
    return None


async def _installed(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    try:
        return await installation.unfinished_installation(await client_pool.client(machine), machine.name)
    except TalosError as error:
        if error.code not in NO_RESPONSE:
            raise
        return Unmet(error.message, f"{error.hint}; {installation.SILENT_HINT}; {KEXEC_HINT}")


async def _booted(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Check for the running stage, which a control plane reaches only with etcd, up to Talos 1.14."""
    try:
        status = await (await client_pool.client(machine)).machine_status()
    except TalosError as error:
        if error.code in {Code.UNIMPLEMENTED, Code.NOT_FOUND}:
            return None  # this Talos version lacks the resource, so rely on the other conditions
        raise
    if status.stage is Stage.RUNNING:
        return None
    stage = describe_stage(status)
    with contextlib.suppress(TalosError):
        if obstacle := await installation.boot_obstacle(await client_pool.client(machine)):
            return Unmet(f"{stage}; {obstacle.seen}", obstacle.hint)  # not final: this update may still repair it
    with contextlib.suppress(TalosError):
        client = await client_pool.client(machine)
        if failures := await pulling.failed_pulls(client, await client.services()):
            return failures[0]
    with contextlib.suppress(TalosError):
        if "etcd" in stage and (await (await client_pool.client(machine)).etcd_status()).is_learner:
            return Unmet(f"{stage}, and the etcd member is still a learner", _etcd_hint(machine))
    with contextlib.suppress(TalosError):
        if "kubelet" in stage and (crash := await _kubelet_crash(client_pool, machine)):
            return Unmet(f"{stage}; {crash.seen}", crash.hint)
    return Unmet(stage, f"see `talosctl -n {machine.address} services` and `talosctl -n {machine.address} dmesg`")


async def _ready(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    status = await (await client_pool.client(machine)).machine_status()
    if status.stage is Stage.RUNNING and status.ready:
        return None
    return Unmet(describe_stage(status), f"see `talosctl -n {machine.address} dmesg`")


def describe_stage(status: MachineStatus) -> str:
    reasons = "; ".join(f"{name}: {reason}" for name, reason in status.unmet)
    return f"the machine stage is {status.stage.name.lower().replace('_', ' ')}" + (f" ({reasons})" if reasons else "")


async def _time_synchronized(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    client = await client_pool.client(machine)
    try:
        if await client.time_synchronised():
            return None
    except TalosError as error:
        if error.code in {Code.UNIMPLEMENTED, Code.NOT_FOUND}:
            return None
        raise
    return Unmet(
        f"the clock is not synchronized: {clocks.describe_times(await clocks.node_time(client))}", clocks.TIME_HINT
    )


async def _unhealthy(client: Client, name: str, service: Service | None) -> Unmet | None:
    if service and service.up:
        return None
    if service and (failures := await pulling.failed_pulls(client, {name: service})):
        return failures[0]
    state = f"{name} is {service.state}" if service else f"the node has no {name} service"
    if service and service.state == "Running":
        state = f"{name} is running but not healthy"
    if service and service.message:
        state += f": {service.message}"
    has_log = service is not None and pulling.has_started(service)
    return Unmet(state, f"see `talosctl -n {client.address} {f'logs {name}' if has_log else 'dmesg'}`")


async def _etcd_healthy(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    client = await client_pool.client(machine)
    local = await read_local_etcd(client)
    if local.is_before_launch:
        return Unmet(str(local), local.hint)
    service = local.service
    unmet = await _unhealthy(client, "etcd", service)
    if unmet and service and service.state != "Running" and service.has_crashed:
        error = await kubelet.last_error(client, service.id)
        return replace(unmet, seen=f"{unmet.seen}; its last error: {error}") if error else unmet
    if unmet and service and "not supported for learner" in service.message:  # From 1.15, such a node has booted.
        return replace(unmet, seen=f"{unmet.seen}, so the etcd member is still a learner")
    return unmet


async def _has_service_images(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    client = await client_pool.client(machine)
    services = await client.services()
    for name in pulling.SERVICES:
        service = services.get(name)
        if name == "etcd" and service is None and (local := await read_local_etcd(client)).membership:
            return Unmet(str(local), local.hint) if local.is_waiting_for_boot else await pulling.pull_etcd(client)
        is_stopped_kubelet = name == "kubelet" and service is not None and service.state == "Failed"
        if service is None or is_stopped_kubelet or not await pulling.has_image(client, service):
            return await _booted(client_pool, machine) or await _unhealthy(client, name, service)
    return None


async def _kubelet_healthy(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    client = await client_pool.client(machine)
    service = (await client.services()).get("kubelet")
    unmet = await _unhealthy(client, "kubelet", service)
    if service is None:
        return unmet
    if outdated := await kubelet.outdated(client, service):
        return outdated
    return unmet and await kubelet.with_last_error(client, service, unmet)


async def _kubelet_crash(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    client = await client_pool.client(machine)
    service = (await client.services()).get("kubelet")
    if service and service.has_crashed and (unmet := await _unhealthy(client, "kubelet", service)):
        return await kubelet.with_last_error(client, service, unmet)
    return None


def etcd_voter(peers: Sequence[Addressable]) -> Condition:
    """Return the condition that the node is an etcd voter, in its own member list and in that of every peer."""

    async def check(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        status = await (await client_pool.client(machine)).etcd_status()
        if not status.leader:
            return Unmet(f"etcd on {machine.name} has no leader", _etcd_hint(machine))
        lists = await asyncio.gather(*(_member_list(client_pool, peer) for peer in (machine, *peers)))
        for peer, members in zip((machine, *peers), lists, strict=True):
            if isinstance(members, TalosError):
                return Unmet(f"cannot list the etcd members on {peer.name}: {members.message}", members.hint)
            member = next((member for member in members if member.id == status.member_id), None)
            if member is None:
                return Unmet(f"{peer.name} does not list {machine.name} as a member", _etcd_hint(peer))
            if member.is_learner:
                return Unmet(f"{peer.name} still lists {machine.name} as a learner", _etcd_hint(peer))
        return None

    return Condition("the node to be a voting etcd member", check)


async def is_api_server_failing(client_pool: ClientPool, machine: Addressable) -> bool | Unknown:
    """Return whether a control plane's API server answers that it is not ready, which makes the node unhealthy."""
    try:
        async with await KubernetesClient.of_node(client_pool, machine) as api:
            return not await api.ready()
    except (TalosError, CredentialsError, KubernetesError) as error:
        return Unknown.from_error(error)


async def _kubernetes_ready(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Query /readyz at the node's own address. If another API server answers in its place, ask that one."""
    hint = f"see `talosctl -n {machine.address} containers -k` and the kube-apiserver logs"
    try:
        async with await KubernetesClient.of_node(client_pool, machine) as api:
            readiness = await api.readiness()
        is_shared = address_map.shared_api_server(str(machine.address), client_pool.ports.kubernetes)
        if readiness.ready and is_shared and await is_missing_from_service(client_pool, machine):
            return Unmet("the node's API server is not an endpoint of the Service kubernetes", hint)
    except CredentialsError as error:
        return Unmet(str(error), hint)
    except KubernetesError as error:
        client_pool.forget_kubernetes(machine)
        return Unmet(str(error), hint)
    if readiness.ready:
        return None
    if readiness.status == HTTPStatus.UNAUTHORIZED:
        client_pool.forget_kubernetes(machine)
    failing = f", failing: {', '.join(readiness.failing)}" if readiness.failing else ""
    return Unmet(f"/readyz returned status {readiness.status}{failing}", hint)


async def _member_list(client_pool: ClientPool, machine: Addressable) -> tuple[EtcdMember, ...] | TalosError:
    """Return the member list of this node's etcd, or the error from querying it."""
    try:
        return await (await client_pool.client(machine)).etcd_members(local=True)
    except TalosError as error:
        return error


def _etcd_hint(machine: Addressable) -> str:
    return f"see `talosctl -n {machine.address} etcd members` and `talosctl -n {machine.address} logs etcd`"


API_RESPONDS = Condition("the Talos API to respond with the cluster's certificate", _responds)
INSTALLED = Condition("the node to boot its installed system", _installed, is_configured=True)
BOOTED = Condition("the node to finish booting", _booted)
READY = Condition("the node to be running and ready", _ready)
TIME = Condition("the clock to be synchronized", _time_synchronized)
SERVICE_IMAGES = Condition("the images of etcd and the kubelet", _has_service_images)
ETCD_SETTINGS = Condition("etcd to run with its current settings", etcd_settings.unmet)
"""It comes before ETCD, because the old process is healthy too."""
ETCD = Condition("etcd to be healthy", _etcd_healthy)
KUBERNETES = Condition("the node's Kubernetes API to be ready", _kubernetes_ready)
KUBELET = Condition("kubelet to be healthy", _kubelet_healthy)
STATIC_PODS = Condition("the static pods to be ready", static_pods.unmet)
USER_PODS = Condition("the changed static pods to run", static_pods.user_pods_unmet)

RUNS_KUBERNETES = (KUBELET, USER_PODS, STATIC_PODS, KUBERNETES)
"""A control plane runs Kubernetes with its current configuration. The order matters: /readyz is queried last, when
the old API server is known to be gone."""

WORKER = (API_RESPONDS, TIME, BOOTED, KUBELET, USER_PODS)


def control_plane(peers: Sequence[Addressable] = ()) -> tuple[Condition, ...]:
    """Return the conditions of a healthy control plane. Each of ``peers`` must list it as an etcd voter."""
    return (API_RESPONDS, TIME, BOOTED, ETCD_SETTINGS, ETCD, etcd_voter(peers), *RUNS_KUBERNETES)


def healthy_node(*, is_control_plane: bool) -> tuple[Condition, ...]:
    return control_plane() if is_control_plane else WORKER


def control_plane_checks(control_planes: Sequence[Addressable]) -> list[tuple[Addressable, tuple[Condition, ...]]]:
    """Pair each control plane with its health conditions, using all the others as its peers."""
    return [(node, control_plane([peer for peer in control_planes if peer is not node])) for node in control_planes]
