"""Take one etcd snapshot per update, before its first step that cannot be undone.

Upgrades and migrations take it in their gates. For every other step it is taken before the program registers a node's
resources, because a deletion has no hook, and a rotation precedes every gate.
"""

from collections.abc import Sequence

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.core import tokens
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots.precaution import Precaution
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.secrets import from_properties
from talos_stacks.state import StateIndex, reveal
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_secrets import RotationState
from talos_stacks.topology import Topology
from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY

from ..changes.operations import KUBERNETES_UPGRADE, MIGRATION, TALOS_UPGRADE
from ..inputs.plan import RenderedStack
from ..inputs.project_folder import project_folder
from ..runtime.messages import as_run_error
from ..runtime.registry import current_program
from ..runtime.sdk import is_dry_run
from ..runtime.unknown import await_known
from .context import log_progress

_GATED_STEPS = frozenset((MIGRATION, TALOS_UPGRADE, KUBERNETES_UPGRADE))
_NEVER_REPAIRS = frozenset((MIGRATION, KUBERNETES_UPGRADE))
"""The steps that need a working etcd anyway."""


def snapshot_keys(plan: RenderedStack, state: StateIndex, corrected: Bundle | None = None) -> OwnKeys:
    """Use the secrets that the state will have after this update. ``corrected`` replaces the stored ones.

    An update that rotates the etcd CA still uses the old one, which the state keeps.
    """
    stored_identity = plan.config.get(SNAPSHOT_IDENTITY_KEY) or ""
    rotated = state.only(tokens.ROTATED_SECRETS)
    if cas := RotationState(reveal(rotated.outputs) if rotated else {}, {}).etcd_cas:
        return OwnKeys(cas[-1], stored_identity, tuple(cas[:-1]))
    etcd_ca = plan.secrets_source.etcd_ca if plan.secrets_source else None
    secrets = state.only(tokens.SECRETS)
    if corrected:
        etcd_ca = corrected.etcd
    elif stored := secrets.output("machineSecrets") if secrets else None:
        etcd_ca = from_properties(stored).etcd
    return OwnKeys(etcd_ca, stored_identity)


async def protect_steps(steps: Sequence[str], topology: Topology, state: DeployedState, own: OwnKeys) -> None:
    """Check the storage, also in a preview, and take the snapshot for the steps that have no gate.

    Raises ``pulumi.RunError`` if the snapshot cannot be stored, or would be lost with a pipeline's job.
    """
    program = current_program()
    program.snapshot_keys = own
    target = _target(topology) if steps else None
    if target is None or program.instructions.is_deletion_check:
        return
    is_due = not _GATED_STEPS.issuperset(steps) and not is_dry_run()
    if not (is_due or target.storage.is_lost_with_job):
        return
    precaution = Precaution(
        step=" and the ".join(steps),
        target=target,
        control_planes=_control_planes(state),
        candidates=admin_candidates(state),
        wait_options=_wait_options(topology),
        needs_etcd=_NEVER_REPAIRS.issuperset(steps),
    )
    with as_run_error(SnapshotError):
        await precaution.require_lasting_storage()
        if is_due:
            program.has_snapshot = await precaution.take()


def kubernetes_snapshot_gate(
    steps: Sequence[str], topology: Topology, state: DeployedState, credentials: pulumi.Output[Credentials]
) -> pulumi.ResourceHookBinding | None:
    """Return the gate of the Kubernetes resource, or None if it needs no snapshot."""
    if topology.backup is False or KUBERNETES_UPGRADE not in steps:
        return None

    async def back_up(_: pulumi.ResourceHookArgs) -> None:
        admin = await await_known(credentials)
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
    """Save a snapshot, unless this update has done so. Raises SnapshotError."""
    program = current_program()
    if not program.has_snapshot and (target := _target(topology)):
        precaution = Precaution(
            step=before,
            target=target,
            control_planes=control_planes,
            candidates=[credentials],
            wait_options=wait_options,
            needs_etcd=before in _NEVER_REPAIRS,
        )
        program.has_snapshot = await precaution.take()


def _target(topology: Topology) -> SnapshotTarget | None:
    """Return None if the stack opts out, or has no key yet because this update creates its cluster."""
    if topology.backup is False:
        return None
    target = SnapshotTarget.of(topology, project_folder(), current_program().snapshot_keys or OwnKeys())
    return target if target.recipients else None


def _control_planes(state: DeployedState) -> list[NodeRef]:
    return [NodeRef(name, node.address) for name, node in sorted(state.nodes.items()) if node.is_controlplane]


def _wait_options(topology: Topology) -> WaitOptions:
    return WaitOptions(timeout=topology.rollout.timeout, report=log_progress)
