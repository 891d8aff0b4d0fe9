"""Return the kubeadm machines to service that an earlier update began to remove, and that this one keeps."""

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.core import tokens
from talos_stacks.state.report import ProgramReport, send

from ..rollout.context import log_progress, resolve_credentials
from .checks import CheckedChange


async def revert_removals(change: CheckedChange, admin: pulumi.Output[Credentials]) -> None:
    """Undo those removals. Call this early in an update, because its drains may need the machines."""
    topology = change.plan.topology
    staying = topology.migration.left if topology.migration else ()
    state = change.deployed.resources
    if not staying or not state.only(tokens.SECRETS):  # The first update has nothing to undo.
        return
    from talos_stacks.clients.openstack import Cloud  # these are slow to import
    from talos_stacks.lifecycle.kubeadm_removal.revert import RemovalRevert

    credentials = await resolve_credentials(admin)
    login = await pulumi.Output.from_input(change.module.cloud(topology, change.plan.config)).future()
    cloud = Cloud.of(login) if login else None
    revert = RemovalRevert(topology, credentials, log_progress, cloud=cloud, state=state)
    if problems := await revert.run(staying):
        send(ProgramReport(unverified=problems))
