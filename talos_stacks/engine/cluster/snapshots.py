"""Where the etcd snapshots of a running cluster go, and the snapshot that precedes a risky command."""

from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.cluster.context import ClusterContext, run_async
lazy from talos_stacks.engine.cluster.running_configs import fetch_configs
lazy from talos_stacks.lifecycle.snapshots.precaution import Precaution
lazy from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget
lazy from talos_stacks.machinery import parse_configuration
lazy from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY


def own_keys(context: ClusterContext) -> OwnKeys:
    """Read the keys from the state. Without one, only the role os:admin can read the etcd CA from a node."""
    if state := context.state:
        return OwnKeys(state.bundle.etcd, state.config.get(SNAPSHOT_IDENTITY_KEY, ""), state.former_etcd_cas)
    for answer in fetch_configs(context.topology.controlplanes, context.credentials):
        if answer.text:
            ca = parse_configuration(answer.text).key_pair("cluster", "etcd", "ca")
            return OwnKeys(ca if ca.key else None)
    return OwnKeys()


def snapshot_target(context: ClusterContext) -> SnapshotTarget:
    """Return where a snapshot goes. Raises CliError if there is no key to encrypt it to."""
    target = SnapshotTarget.of(context.topology, context.stack.folder, own_keys(context))
    if not target.recipients:
        raise CliError(
            "backup.recipients: is missing, and the stack's own key needs the Pulumi state or the role os:admin; add"
            f" the recipient that `talos-stacks etcd key --stack {context.stack.name}` prints"
        )
    return target


def back_up_before(step: str, context: ClusterContext) -> None:
    """Take the etcd snapshot that precedes a step, unless the stack opts out. Raises CliError."""
    if context.topology.backup is not False:
        target = snapshot_target(context)
        run_async(Precaution(step, target, context.members, [context.credentials], context.wait_options).take)
