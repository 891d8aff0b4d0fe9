"""Take one etcd snapshot per update, before its first step that cannot be undone.

Upgrades and migrations take it in their gates. For every other step it is taken before the program registers a node's
resources, because a deletion has no hook, and a rotation precedes every gate.
"""

from collections.abc import Sequence

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.deployed.admin_credentials import admin_candidates
from talos_stacks.deployed.state import DeployedState
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.precaution import describe_missing_backup, snapshot_before
from talos_stacks.topology import Topology

from ..changes.irreversible_steps import KUBERNETES_UPGRADE, MIGRATION, TALOS_UPGRADE
from ..inputs.project_folder import project_folder
from ..runtime.registry import current_program
from .context import log_progress

_GATED_STEPS = frozenset((MIGRATION, TALOS_UPGRADE, KUBERNETES_UPGRADE))
_NEVER_REPAIRS = frozenset((MIGRATION, KUBERNETES_UPGRADE))
"""The steps that need a working etcd anyway."""


async def protect_steps(steps: Sequence[str], topology: Topology, state: DeployedState) -> None:
    """Warn about a missing ``backup``, also in a preview, or take the snapshot for the steps that have no gate.

    Raises ``pulumi.RunError`` if the snapshot cannot be stored.
    """
    if not steps:
        return
    description = " and the ".join(steps)
    if topology.backup is None:
        _warn_of_missing_backup(description)
    elif not _GATED_STEPS.issuperset(steps) and not pulumi.runtime.is_dry_run():
        try:
            current_program().is_snapshot_settled = await snapshot_before(
                description,
                topology,
                _control_planes(state),
                admin_candidates(state),
                project_folder(),
                _wait_options(topology),
            )
        except SnapshotError as error:
            raise pulumi.RunError(str(error)) from None


def kubernetes_snapshot_gate(
    steps: Sequence[str], topology: Topology, state: DeployedState, credentials: pulumi.Output[Credentials]
) -> pulumi.ResourceHookBinding | None:
    """Return the gate of the Kubernetes resource, or None if it needs no snapshot."""
    if topology.backup is None or KUBERNETES_UPGRADE not in steps:
        return None

    async def back_up(_: pulumi.ResourceHookArgs) -> None:
        admin = await credentials.future()
        assert admin is not None  # noqa: S101 - hooks run only in updates, where secrets are known
        await back_up_etcd(topology, _control_planes(state), admin, _wait_options(topology), before=KUBERNETES_UPGRADE)

    hook = pulumi.ResourceHook("etcd snapshot before Kubernetes upgrade", back_up)
    return pulumi.ResourceHookBinding(before_create=[hook], before_update=[hook])


async def back_up_etcd(
    topology: Topology,
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    wait_options: WaitOptions,
    *,
    before: str,
) -> None:
    """Save a snapshot, or warn that there is no ``backup``, unless this update has done so. Raises SnapshotError."""
    program = current_program()
    if program.is_snapshot_settled:
        return
    if topology.backup is None:  # The node runs another version than the state says.
        _warn_of_missing_backup(before)
        return
    program.is_snapshot_settled = await snapshot_before(
        before,
        topology,
        control_planes,
        [credentials],
        project_folder(),
        wait_options,
        can_repair=before not in _NEVER_REPAIRS,
    )


def _warn_of_missing_backup(step: str) -> None:
    pulumi.log.warn(describe_missing_backup(step))
    current_program().is_snapshot_settled = True


def _control_planes(state: DeployedState) -> list[NodeRef]:
    return [NodeRef(name, node.address) for name, node in sorted(state.nodes.items()) if node.is_controlplane]


def _wait_options(topology: Topology) -> WaitOptions:
    return WaitOptions(timeout=topology.rollout.timeout, report=log_progress)
