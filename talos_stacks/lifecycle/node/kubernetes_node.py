"""Cordon, drain, annotate and delete a machine's Node, through any control plane whose API server is ready."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from talos_stacks.clients.kubernetes import Client, DrainError, KubernetesError, Node, drain, nodes
from talos_stacks.clients.kubernetes.drain import (
    NO_GUARD,
    DrainGuard,
    NoNodeError,
    ReplacementError,
    has_workload_pods,
    pods_to_evict,
)
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.placement import PlacementChange
from talos_stacks.clients.kubernetes.pods import delete_daemon_pods_at
from talos_stacks.clients.kubernetes.volumes import volumes_to_detach
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.cluster import explain_missing_api
from talos_stacks.lifecycle.health.polling import (
    BRIEF_OUTAGE,
    FAST_BACKOFF,
    NO_RETRY,
    QUICK_PROBE,
    Backoff,
    Report,
    WaitOptions,
    label,
    poll_until,
    warn,
)
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node import load_balancers
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, FOREIGN_CORDON, TALOSCTL_CORDON, Marker
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask
from talos_stacks.lifecycle.workload import casualties, copy_record, store
from talos_stacks.lifecycle.workload.longhorn import ErasedDiskWatch, find_last_replicas, moves_replicas_on_cordon
from talos_stacks.lifecycle.workload.presets import find_checks
from talos_stacks.lifecycle.workload.probe import Scope, WorkloadProbe
from talos_stacks.lifecycle.workload.record import RecoveryRecord
from talos_stacks.lifecycle.workload.spec import DEFAULT_TIMEOUT, LABELS, SKIP, TAINTS, Check, is_skipped
from talos_stacks.state.report import ProgramReport, send

_DRAINS = 3
"""How often to drain a Node that someone uncordons meanwhile, which lets pods return."""
_READYZ_TIMEOUT = 10.0
"""The most seconds to wait for one API server's /readyz."""
_READYZ_VALIDITY = 1.0
"""Seconds for which an API server that has passed /readyz gets a Node's next requests without another check."""
_TALOS_DRAIN = 300.0
"""Seconds for which Talos drains a Node itself, in the legacy Upgrade call and in a graceful reset."""
_DETACH_TIMEOUT = 120.0
"""The most seconds to wait for CSI volumes to detach after a drain."""
_NO_NODE_HINT = (
    "make room on another node, uncordon or add one, or correct the labels and taints that keep the pod away, and run"
    f" the command again; to accept the downtime, scale the workload to zero or set {SKIP}=1"
)
WORKLOAD_BACKOFF = Backoff(first=0.25, factor=1.2, longest=5.0)
"""A poll of the health checks can list thousands of objects."""


class MachineNode:
    """The Kubernetes Node of one machine. Methods raise NotReady, KubernetesError and OperationError."""

    def __init__(self, task: NodeTask, client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._task = task
        self._client_pool = client_pool
        self._wait_options = wait_options
        self._has_pods_left = False
        self._copies_at_stake: copy_record.Counts = {}
        self._checked_api: Client | None = None
        self._checked_at = 0.0
        self._runs_workload = not task.is_control_plane or task.health_checks.has_schedulable_control_planes

    async def read(self, wait_options: WaitOptions | None = None) -> Node | None:
        """Return the Node, or None if the machine has none."""
        return await self._with_retries(self._find, wait_options)

    async def try_read(self, wait_options: WaitOptions) -> Node | Unknown | None:
        """Like `read`, but return an Unknown if Kubernetes cannot tell."""
        try:
            return await self.read(wait_options)
        except (NotReady, KubernetesError) as error:
            return Unknown.from_error(error)

    async def last_heartbeat(self) -> float | Unknown:
        """Return when the kubelet last renewed its Lease, or 0 if it has none."""
        try:
            return await self._call_by_name(nodes.last_heartbeat, 0.0, QUICK_PROBE)
        except (NotReady, KubernetesError) as error:
            return Unknown.from_error(error)

    async def set_marker(self, marker: Marker) -> None:
        await self.annotate({ANNOTATION: marker.text})

    async def annotate(self, annotations: Mapping[str, str | None], wait_options: WaitOptions | None = None) -> None:
        """Set annotations on the Node. A value of None removes the annotation."""

        async def annotate(client: Client) -> None:
            node = await self._require_node(client)
            await nodes.annotate(client, node.name, annotations)

        await self._with_retries(annotate, wait_options)

    async def drain(self, *, is_repair: bool = False) -> None:
        """Cordon and drain the Node, and take it out of load balancers. Call this inside ``uncordon_on_error``.

        If pods remain after the timeout, raise DrainError unless the stack file says to continue. A repair evicts the
        last ready pod of a workload even if no other Node has room for it.
        """
        report = self._wait_options.report
        if not self._task.drain_timeout and not self._has_pods_left:
            warn(report, f"{label(self._task.machine)}: goes down without a drain, because rollout.drain.timeout is 0")
        self._has_pods_left = not self._task.drain_timeout
        try:
            await self._cordon_and_drain(is_repair=is_repair)
        except NoNodeError as error:
            raise OperationError(f"{error}; {_NO_NODE_HINT}") from None
        except ReplacementError as error:
            hint = f"fix the cause or revert the change, and run the command again; to evict the pod, set {SKIP}=1"
            raise OperationError(f"{error}; {hint}") from None
        except DrainError as error:
            if not self._task.go_on_undrained:
                raise
            warn(report, f"{error}; continuing anyway, as the stack file allows")
            self._has_pods_left = True
            await self._leave_load_balancers(await self.read())

    async def require_no_casualties(self) -> None:
        """Raise OperationError if a drain would end a pod or a VM permanently, unless that is allowed."""
        task, check = self._task, self._task.health_checks.workloads

        async def find(client: Client, name: str) -> list[Reference] | None:
            return await casualties.find_protected(client, await pods_to_evict(client, name), check)

        if check.guards_drain(task.drain_timeout) and (found := await self._call_by_name(find, None)):
            raise OperationError(
                f"{label(task.machine)}: was not drained, because it has {'; '.join(casualties.describe(found))};"
                f" {casualties.describe_fix(found)}"
            )

    async def require_other_replicas(self, *, before_drain: bool = False, kept: Collection[str] = ()) -> None:
        """Raise OperationError if erasing the machine would destroy a Longhorn volume.

        ``before_drain`` lets a volume pass if Longhorn is going to move it during the drain. ``kept`` has the mount
        points that the erasure does not touch.
        """

        async def find(client: Client) -> list[str]:
            node = await self._find(client)
            volumes = await find_last_replicas(client, [(node or self._task.machine).name], kept)
            return [] if volumes and before_drain and await moves_replicas_on_cordon(client) else volumes

        if volumes := await self._with_retries(find):
            raise OperationError(
                f"{label(self._task.machine)}: was not erased, because it has the last replica of these Longhorn"
                f" volumes: {join_names(volumes, limit=10)}; attach each volume until Longhorn has rebuilt it on"
                " another node, request this node's eviction in Longhorn, or delete a volume that you no longer need"
            )

    async def find_checks(self) -> tuple[Check, ...]:
        """Return the health checks that apply to the cluster as it is now."""
        settings = self._task.health_checks
        if not settings or is_skipped():
            return ()
        return await self._with_retries(partial(find_checks, settings=settings))

    async def find_workload_problem(self, checks: Sequence[Check]) -> Unmet | None:
        """Poll health checks once, however old the status is, and return what fails."""
        scope = Scope(excluded_namespaces=self._task.health_checks.workloads.excluded_namespaces)
        return await WorkloadProbe(checks, scope, needs_proof=False).poll(await self._api())

    async def wait_for_workload(self, *, before_drain: bool = False) -> None:
        """Wait for the health checks, if the node runs a workload. After its outage, the Node should be uncordoned."""
        checks = await self.find_checks()
        if not checks:
            return
        if before_drain:
            await self.release_cordon()  # After an interrupted drain, the evicted pods may need this Node.
        node = await self.read()
        is_schedulable = node is not None and all(effect != "NoSchedule" for _, _, effect in node.taints)
        # Remembered, because the pods are gone after the drain.
        self._runs_workload = self._runs_workload or is_schedulable or await self.has_workload_pods()
        if not self._runs_workload:
            return
        excluded = self._task.health_checks.workloads.excluded_namespaces
        probe = WorkloadProbe(checks, Scope((node or self._task.machine).name, before_drain, excluded))
        erased_disks = ErasedDiskWatch(checks, self._wait_options.report)

        async def poll() -> Unmet | None:
            client = await self._api()
            unmet = await probe.poll(client)
            if unmet is None:
                return None
            unmet = await erased_disks.explain(client, unmet)
            return replace(unmet, seen=unmet.seen + await describe_absent_nodes(client))

        timeout = self._task.health_checks.timeout or DEFAULT_TIMEOUT
        wait_options = replace(self._wait_options, timeout=timeout, backoff=WORKLOAD_BACKOFF)
        await poll_until(self._task.machine, poll, wait_options)
        self._copies_at_stake = probe.copies_at_stake if before_drain else {}

    async def has_workload_pods(self) -> bool:
        return await self._call_by_name(has_workload_pods, default=False)

    def allow_for_talos_drain(self, wait_options: WaitOptions) -> WaitOptions:
        """Extend the wait for a call in which Talos drains first, if our own drain has left pods on the Node."""
        return (
            replace(wait_options, timeout=wait_options.timeout + _TALOS_DRAIN) if self._has_pods_left else wait_options
        )

    @contextlib.asynccontextmanager
    async def uncordon_on_error(self) -> AsyncIterator[None]:
        """Uncordon the Node if the block fails, even if the cordon is from an earlier update."""
        try:
            yield
        except NotReady, TalosError, KubernetesError, DrainError, OperationError:
            try:
                await self.release_cordon(QUICK_PROBE)
            except (NotReady, KubernetesError) as error:
                warn(self._wait_options.report, self.describe_leftover_cordon(error))
            raise

    def describe_leftover_cordon(self, error: Exception) -> str:
        return f"{self._task.machine.name}: may still be cordoned ({error}); run `talos-stacks up`"

    async def _cordon_and_drain(self, *, is_repair: bool) -> None:
        async def cordon(client: Client) -> tuple[Client, Node]:
            node = await self._require_node(client)
            if not node.unschedulable:
                await nodes.cordon(client, node.name, CORDON)
            return client, node

        client, node = await self._with_retries(cordon)
        if self._copies_at_stake:  # after the cordon, which keeps the checks of other nodes from removing the entry
            await self._with_retries(partial(copy_record.add_entry, node=node.name, counts=self._copies_at_stake))
        if node.unschedulable and TALOSCTL_CORDON in node.annotations and CORDON not in node.annotations:
            send(ProgramReport(deviating=[self._task.machine.name]))
            warn(
                self._wait_options.report,
                f"{node.name}: talosctl has cordoned it, so it stays cordoned; if that command is no longer running,"
                f" run `kubectl uncordon {node.name}` afterward",
            )
        if not self._task.drain_timeout:
            await self._leave_load_balancers(node)
            return
        for _ in range(_DRAINS):
            timeout, report = self._task.drain_timeout, self._wait_options.report
            guard = await self._read_guard(is_repair=is_repair)
            await drain(client, node.name, timeout=timeout, report=report, guard=guard)
            await self._leave_load_balancers(node)
            await self._wait_for_detach(client, node.name)
            client, node = await self._with_retries(cordon)
            if node.unschedulable:
                return
        raise OperationError(f"{node.name}: something uncordons the Node during each drain; stop that, and try again")

    async def _leave_load_balancers(self, node: Node | None) -> None:
        """Label the Node, and give the cloud time to react, because no API reports when it has.

        A later drain of the same outage, or the repetition of an interrupted one, waits only for the rest of that time.
        """
        machine, delay = self._task.machine, self._task.load_balancer_delay
        if not (delay and node and node.provider_id):
            return

        async def exclude(client: Client) -> int | None:
            return await load_balancers.exclude(client, await self._require_node(client))

        try:
            since = await self._with_retries(exclude)
        except KubernetesError as error:  # For example, an admission policy may protect the labels of Nodes.
            warn(self._wait_options.report, f"{label(machine)}: stays in the cloud's load balancers: {error}")
            return
        remaining = 0.0 if since is None else min(delay, since + delay - time.time())
        if remaining > 0:
            self._wait_options.report(progress.wait(machine, f"the load balancers to remove it ({remaining:.0f} s)"))
            await asyncio.sleep(remaining)

    async def _read_guard(self, *, is_repair: bool) -> DrainGuard:
        """The workload check has just written this node's record, possibly in another process."""
        if is_skipped() or not self._task.health_checks.workloads.is_enabled:
            return NO_GUARD
        records = await self._with_retries(store.read)
        if (record := records.get(self._task.machine.name)) is None:
            return NO_GUARD
        workloads = {baseline.controller: baseline.ready for baseline in record.baselines}
        # While a workload has failed, the check lets a node go only if that may be the repair.
        if is_repair or any(other.has_failed for other in records.values()):
            return DrainGuard(workloads, record.nodes_changed_before)
        labels, taints = record.changed_keys(LABELS), record.changed_keys(TAINTS)
        change = PlacementChange(labels=labels, taints=taints, is_final=record.machine is None, cordon=CORDON)
        return DrainGuard(workloads, record.nodes_changed_before, change)

    async def _wait_for_detach(self, client: Client, name: str) -> None:
        """Let the CSI volumes detach, so that their pods can start elsewhere while the node is down.

        A timeout is no error: the volumes are unmounted, and the drain may have evicted the only CSI controller.
        """

        async def probe() -> Unmet | None:
            try:
                seen = join_names(await volumes_to_detach(client, name), limit=3)
            except KubernetesError as error:
                seen = str(error)
            return Unmet(seen, "see `kubectl get volumeattachments`", "its CSI volumes to detach") if seen else None

        timeout = min(self._task.drain_timeout, _DETACH_TIMEOUT)
        try:
            await poll_until(
                self._task.machine, probe, replace(self._wait_options, timeout=timeout, backoff=WORKLOAD_BACKOFF)
            )
        except NotReady as error:
            warn(self._wait_options.report, f"{error}; continuing")

    async def finish(self) -> None:
        """Remove the upgrade marker, and the cordon if this provider set it."""

        async def clean_up(client: Client) -> None:
            node = await self._require_node(client)
            if CORDON in node.annotations:
                await lift_own_cordon(client, node, ANNOTATION)
            elif ANNOTATION in node.annotations:
                await nodes.annotate(client, node.name, {ANNOTATION: None})

        await self._with_retries(clean_up)

    async def release_cordon(self, wait_options: WaitOptions | None = None, *, is_starting: bool = False) -> bool:
        """Uncordon the Node if this provider cordoned it, and return whether that cordon is gone.

        While a node ``is_starting``, it stays cordoned if we have taken it out of the load balancers. They would send
        it requests at once, although Kubernetes schedules no pods on it before it is ready.
        """

        async def uncordon(client: Client) -> bool:
            node = await self._find(client)
            if node and CORDON in node.annotations:
                if is_starting and load_balancers.excluded_since(node) is not None:
                    return False
                await lift_own_cordon(client, node)
            return True

        return await self._with_retries(uncordon, wait_options)

    async def delete(self) -> None:
        """Delete the Node. If the machine joins again, it registers a new one."""
        client = await self._api()
        if node := await self._find(client):
            await nodes.delete(client, node.name)

    async def hand_over_workloads(self, successor: NodeRef | None) -> None:
        """Pass the record of an earlier change on to the successor, for a node that is removed without a drain.

        Without a successor, the record goes: the user retires a dead node to continue without it.
        """

        def hand_over(record: RecoveryRecord | None) -> RecoveryRecord | None:
            if record is None or record.deletes_node:
                return record
            return replace(record, machine=successor, deletes_node=True) if successor else None

        try:
            await self._with_retries(partial(store.update, name=self._task.machine.name, change=hand_over))
        except KubernetesError as error:
            if not error.is_etcd_alarm:  # The removal may be a part of its repair.
                raise

    async def replace_daemon_pods(self, old_address: str) -> None:
        """Have the DaemonSets recreate their pods that still have the machine's old address."""
        await self._call_by_name(lambda client, name: delete_daemon_pods_at(client, name, old_address), None)

    async def delete_old_name(self) -> None:
        """Delete the Node with the machine's old name, if it has registered another under a new name."""
        machine, client = self._task.machine, await self._api()
        names = {node.name for node in await nodes.nodes(client) if machine.address in node.addresses}
        if machine.name in names and len(names) > 1:
            await nodes.delete(client, machine.name)

    async def _find(self, client: Client) -> Node | None:
        return await nodes.node_at(client, self._task.machine.address, self._task.machine.name)

    async def _call_by_name[T](
        self, call: Callable[[Client, str], Awaitable[T]], default: T, wait_options: WaitOptions | None = None
    ) -> T:
        """Make a call with the name of the Node, or return ``default`` if the machine has none."""

        async def work(client: Client) -> T:
            node = await self._find(client)
            return await call(client, node.name) if node else default

        return await self._with_retries(work, wait_options)

    async def _require_node(self, client: Client) -> Node:
        node = await self._find(client)
        if node is None:
            name = self._task.machine.name
            raise OperationError(f"{name}: cannot drain, because its Node is not registered; see `kubectl get nodes`")
        return node

    async def _with_retries[T](
        self, work: Callable[[Client], Awaitable[T]], wait_options: WaitOptions | None = None
    ) -> T:
        task = self._task
        wait_options = wait_options or self._wait_options
        checked = self._checked_api
        if time.monotonic() - self._checked_at > _READYZ_VALIDITY or wait_options.backoff is NO_RETRY:
            checked = None
        self._checked_api = None

        async def work_and_remember(client: Client) -> T:
            if client is not checked:
                self._checked_at = time.monotonic()
            result = await work(client)
            self._checked_api = client
            return result

        return await poll_api(
            self._client_pool, task.control_planes, task.machine, wait_options, work_and_remember, first=checked
        )

    async def _api(self) -> Client:
        return await ready_api(self._client_pool, self._task.control_planes, self._task.machine, self._wait_options)


@contextlib.asynccontextmanager
async def operation_context(
    timeout: float, credentials: Credentials, report: Report
) -> AsyncIterator[tuple[ClientPool, WaitOptions]]:
    """Yield the client pool and the wait options for one operation. Client errors are raised as OperationError."""
    wait_options = WaitOptions(timeout=timeout, backoff=FAST_BACKOFF, report=report)
    try:
        async with wait_options.client_pool(credentials) as client_pool:
            yield client_pool, wait_options
    except (NotReady, TalosError, CredentialsError, KubernetesError, DrainError) as error:
        raise OperationError(str(error)) from None


@contextlib.asynccontextmanager
async def any_api(
    control_planes: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions = QUICK_PROBE
) -> AsyncIterator[Client]:
    """Yield the client of any API server that is ready within seconds. Raises NotReady."""
    async with wait_options.client_pool(credentials) as client_pool:
        yield await ready_api(client_pool, control_planes, control_planes[-1], wait_options)


async def poll_api[T](
    client_pool: ClientPool,
    control_planes: Sequence[Addressable],
    machine: Addressable,
    wait_options: WaitOptions,
    work: Callable[[Client], Awaitable[T | Unmet]],
    describe: Callable[[KubernetesError], str] = str,
    *,
    first: Client | None = None,
) -> T:
    """Call idempotent ``work`` with a ready API server, and again after an Unmet or a transient error.

    A server that has just passed /readyz can still fail a request, for example during an etcd leader election.
    ``first`` is such a server, which gets the first attempt without another check.
    The timeout never cancels ``work``, because a canceled write could still take effect later.
    Raises NotReady after the timeout, and KubernetesError at once if that is not transient.
    """
    one_silent_poll = replace(wait_options, backoff=NO_RETRY, report=lambda _: None)
    latest: asyncio.Task[T | Unmet] | None = None

    async def attempt(api: Client) -> T | Unmet:
        try:
            return await work(api)
        except KubernetesError as error:
            if error.is_etcd_alarm or not error.is_transient:
                raise
            return Unmet(describe(error), "see `talosctl health`, and try again", "Kubernetes to accept a request")

    async def probe() -> T | Unmet:
        nonlocal latest, first
        latest = None
        try:
            api = first or await ready_api(client_pool, control_planes, machine, one_silent_poll)
        except NotReady as error:
            return await explain_missing_api(error, client_pool, control_planes, wait_options)
        first = None
        latest = asyncio.create_task(attempt(api))
        return await asyncio.shield(latest)

    try:
        return await poll_until(machine, probe, wait_options)
    except NotReady as error:
        if latest is None:
            raise
        result = await latest
        if isinstance(result, Unmet):
            raise NotReady(error.node, result.waiting_for, result.seen, result.hint, waited=error.waited) from None
        return result
    finally:
        if latest:
            latest.cancel()


async def ready_api(
    client_pool: ClientPool, control_planes: Sequence[Addressable], machine: Addressable, wait_options: WaitOptions
) -> Client:
    """Wait for a ready API server and return its client. ``machine`` is tried last, because it is about to go down."""
    within = min(_READYZ_TIMEOUT, wait_options.timeout / (len(control_planes) + 1))  # leaves time to try them all

    async def probe() -> Client | Unmet:
        problems = []
        for node in sorted(map(NodeRef.of, control_planes), key=lambda node: node == NodeRef.of(machine)):
            result = await client_if_ready(client_pool, node, within)
            if not isinstance(result, str):
                return result
            problems.append(result)
        return Unmet("; ".join(problems), "see `talosctl health`", "a ready Kubernetes API server")

    return await poll_until(machine, probe, wait_options)


async def query_api[T](
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    wait_options: WaitOptions,
    work: Callable[[Client], Awaitable[T]],
) -> T | Unknown:
    """Like `poll_api`, with a connection of its own, and with an Unknown in place of an error."""
    try:
        async with wait_options.client_pool(credentials) as client_pool:
            return await poll_api(client_pool, control_planes, control_planes[-1], wait_options, work)
    except (NotReady, KubernetesError) as error:
        return Unknown.from_error(error)


async def has_ready_node(
    machine: Addressable, control_planes: Sequence[Addressable], credentials: Credentials
) -> bool | Unknown:
    """Return whether the machine's Node is ready. This waits only seconds for Kubernetes."""
    own_last = sorted(control_planes, key=lambda node: node.name == machine.name)
    find = partial(nodes.node_at, address=str(machine.address), name=machine.name)
    node = await query_api(own_last, credentials, QUICK_PROBE, find)
    return node if isinstance(node, Unknown) else bool(node and node.ready)


async def is_api_down(client_pool: ClientPool, control_planes: Sequence[NodeRef], wait_options: WaitOptions) -> bool:
    """Return whether no API server is ready for longer than a brief outage. The next change may then be the repair."""
    briefly = replace(wait_options, timeout=min(wait_options.timeout, BRIEF_OUTAGE))
    try:
        await ready_api(client_pool, control_planes, control_planes[-1], briefly)
    except NotReady:
        return True
    return False


async def client_if_ready(client_pool: ClientPool, node: NodeRef, within: float = _READYZ_TIMEOUT) -> Client | str:
    """Return a client if a control plane's API server is ready within the timeout, and otherwise why it is not."""
    try:
        async with asyncio.timeout(within):
            endpoint = client_pool.kubernetes_url(node), await client_pool.kubernetes_context(node)
            client = await client_pool.cached_client(endpoint, lambda: Client(*endpoint))
            return client if await client.ready() else f"the API server on {node.name} is not ready"
    except TimeoutError:
        return f"{node.name} does not respond"
    except (TalosError, CredentialsError, KubernetesError) as error:
        client_pool.forget_kubernetes(node)
        return str(error)


async def describe_absent_nodes(client: Client) -> str:
    """Name the Nodes that may be what a failing health check is missing."""
    with contextlib.suppress(KubernetesError):
        if names := [node.name for node in await nodes.nodes(client) if node.unschedulable or not node.ready]:
            return f"; cordoned or not ready: {join_names(names, limit=3)}"
    return ""


async def lift_own_cordon(client: Client, node: Node, *annotations: str) -> bool:
    """Remove our cordon annotation and the given ones. Uncordon the Node, and return True, if its cordon is ours.

    `kubectl uncordon` leaves our annotation, and the user may have cordoned the Node again since. In either case, the
    same request returns the Node to the load balancers, if we have taken it out.
    """
    is_foreign = node.annotations.get(CORDON) == FOREIGN_CORDON or node.has_foreign_cordon(CORDON)
    is_ours = node.unschedulable and not is_foreign
    labels = [] if load_balancers.excluded_since(node) is None else [load_balancers.EXCLUDED]
    if is_ours:
        await nodes.uncordon(client, node.name, CORDON, *annotations, labels=labels)
    else:
        await nodes.annotate(client, node.name, dict.fromkeys((CORDON, *annotations)), labels=dict.fromkeys(labels))
    return is_ours
