"""Give a plain `pulumi destroy` the checks and the open ports of `talos-stacks destroy`.

No program runs, so the lifecycle provider calls this when it is configured. Pulumi configures the providers of all
resources that it will delete before it deletes the first, also in its preview (``GenerateDeletes`` in
pkg/resource/deploy/step_generator.go). Deleting a node's machine always includes the node's Membership.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from talos_stacks.core.errors import OperationError, PulumiError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.engine.destroy import checks
from talos_stacks.engine.destroy.resets import require_resets
from talos_stacks.engine.destroy.snapshot import DestroySnapshot, is_only_opt_out
from talos_stacks.engine.engine import Engine
from talos_stacks.engine.invocation import is_enabled, is_partial_update
from talos_stacks.engine.ports import port_forwards
from talos_stacks.engine.ports.port_keeper import PortKeeper
from talos_stacks.engine.stack import PulumiStack, parse_json
from talos_stacks.findings import FindingsError, join_names
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.state import StateIndex
from talos_stacks.state.own_program import cluster_urns, stored_topology
from talos_stacks.state.proxmox import marked_vms
from talos_stacks.topology import Topology, load

_WITHOUT_TOPOLOGY = (
    "the stack's config has no talos-stacks:cluster, so no gateway port is opened, and the routes to the nodes and the"
    " locks of their machines were not checked; an etcd snapshot goes to the default folder"
)


class SharedPorts:
    """The gateway's ports, which are open while any node is being reset.

    The last reset closes them before it returns, because OpenStack needs the forwards gone before their ports.
    """

    def __init__(self, open_ports: Callable[[], Awaitable[PortKeeper]] | None = None) -> None:
        self._open_ports = open_ports
        self._keeper: PortKeeper | None = None
        self._users = 0
        self._lock = asyncio.Lock()

    @contextlib.asynccontextmanager
    async def opened(self) -> AsyncIterator[None]:
        """Keep the ports open during the block. Raises OperationError."""
        try:
            await self._acquire()
            try:
                yield
            finally:
                await self._release()
        except PortForwardError as error:
            raise OperationError(str(error)) from None

    async def _acquire(self) -> None:
        async with self._lock:
            if self._open_ports and not self._users:
                self._keeper = await self._open_ports()
            self._users += 1

    async def _release(self) -> None:
        async with self._lock:
            self._users -= 1
            if self._keeper and not self._users:
                await asyncio.to_thread(self._keeper.close)


@dataclass(frozen=True)
class CheckedDestroy:
    """A destroy that will delete the whole cluster."""

    roster: Roster
    ports: SharedPorts
    warnings: Sequence[str]
    answering: Sequence[str]
    """The bare-metal nodes that have answered the check."""
    environment: Mapping[str, str] = frozendict()
    """The variables that `talos-stacks destroy` would set for the resets."""
    snapshot: DestroySnapshot | None = None
    """What the first deletion must save. The check cannot, because it also runs in a preview."""


def check_destroy(name: str, provider_id: str) -> CheckedDestroy:
    """Raise OperationError unless the running command can destroy the whole cluster of the stack ``name``.

    This removes Pulumi's options from the environment, because they are not meant for the commands that it runs.
    """
    if is_partial_update(name):
        raise OperationError(
            "nothing was destroyed: --target or --exclude would leave a part of the cluster; to remove a node, set"
            " `retire: true` for it and run `talos-stacks up`, and to destroy the whole cluster, omit the option"
        )
    ignores_protection = is_enabled("--ignore-protect")
    skips_protected = is_enabled("--exclude-protected")
    try:
        engine = Engine.of_stack(name)
        for option in os.environ.keys() - engine.environment.keys():
            del os.environ[option]
        os.environ.update(engine.environment)
        resources = _read_state(engine.stack, provider_id)
        if not ignores_protection:
            _require_unprotected(resources, skips_protected=skips_protected)
        return _check_cluster(engine, resources)
    except (PortForwardError, FindingsError, SnapshotError) as error:
        raise OperationError(f"nothing was destroyed: {error}") from None
    except PulumiError as error:
        raise OperationError(str(error)) from None


def _read_state(stack: PulumiStack, provider_id: str) -> StateIndex:
    result = stack.run("stack", "export", "--show-secrets")
    if result.returncode:  # Its stdout may contain secrets.
        raise PulumiError(
            f"nothing was destroyed: the checks cannot read the state of {stack.name}. They cannot ask for a"
            " passphrase, so if you typed one, set PULUMI_CONFIG_PASSPHRASE_FILE and run the command again."
            f"\n{result.stderr.strip()}"
        )
    resources = StateIndex.of_deployment(parse_json(result.stdout).get("deployment") or {})
    if not any(item.id == provider_id for item in resources):
        raise PulumiError(f"nothing was destroyed: {stack.name} is another stack; pass the full name with --stack")
    return resources


def _require_unprotected(resources: StateIndex, *, skips_protected: bool) -> None:
    """Without its preview, Pulumi notices a protected resource only after it has deleted those that depend on it."""
    protected = [item for item in resources if item.is_protected and not item.is_superseded]
    if skips_protected:
        holders = _cluster_and_dependents(resources)
        protected = [item for item in protected if item.urn in holders]
    if protected:
        names = join_names([f"{item.kind} {item.name}" for item in protected], limit=5)
        raise PulumiError(
            f"nothing was destroyed, because these resources are protected: {names}. To erase all nodes and everything"
            " else in the stack, add --ignore-protect to the command, or set PULUMI_OPTION_IGNORE_PROTECT=true for it"
        )


def _cluster_and_dependents(resources: StateIndex) -> set[str]:
    """Return the URNs whose exclusion keeps a part of the cluster. A state lists a resource after its dependencies."""
    urns = cluster_urns(resources)
    for item in resources:
        needed = (item.parent, item.provider.rpartition("::")[0], *item.dependencies, *item.input_sources)
        if not urns.isdisjoint((*needed, *item.replace_with, item.deleted_with)):
            urns.add(item.urn)
    return urns


def _check_cluster(engine: Engine, resources: StateIndex) -> CheckedDestroy:
    stack = engine.stack
    cluster = stored_topology(resources.cluster) or port_forwards.configured_cluster(stack)
    topology = load(cluster, stack=stack.short_name) if cluster is not None and not is_only_opt_out(cluster) else None
    warnings = [] if topology else [_WITHOUT_TOPOLOGY]
    checks.reject_migration(topology)
    deployed = checks.require_own_cluster(stack, topology, resources)
    if topology:
        use_routes(topology, state=resources)
    warnings += _check_machines(stack, topology, resources)
    resets = require_resets(stack, topology, resources, deployed, warnings.append)
    ports = SharedPorts()
    gateway = port_forwards.gateway_type(topology) if topology else None
    if topology and gateway:
        secret = port_forwards.configured_secret(stack, gateway)
        # This may be the preview, so it only tries the credential.
        asyncio.run(port_forwards.open_since(topology, {gateway.secret_name: secret}, resources))
        ports = SharedPorts(partial(PortKeeper.open, engine, cluster, secret, is_update=False))
    if snapshot := DestroySnapshot.of(stack, topology, resources, deployed):
        asyncio.run(snapshot.check(can_reach_nodes=gateway is None))
    resets.record(stack, warnings.append)
    roster = checks.expected_machines(resources, deployed)
    return CheckedDestroy(roster, ports, warnings, resets.answering, resets.environment, snapshot)


def _check_machines(stack: PulumiStack, topology: Topology | None, resources: StateIndex) -> list[str]:
    """Raise PulumiError if a machine would stay, or is not the stack's. Return the warnings."""
    warnings: list[str] = []
    outage = checks.require_removable(stack, topology, resources, warn=warnings.append)
    if outage.urns or marked_vms(resources):
        raise PulumiError(
            "nothing was destroyed: a Proxmox VE host is or was offline, and Pulumi cannot decide whether to give up"
            " its VMs; run `talos-stacks destroy`"
        )
    checks.require_own_vms(resources, outage, may_be_unchecked=False)
    return [*warnings, *outage.cautions]
