"""The steps of a kubeadm migration that need the login to the cloud, such as returning a machine to service."""

from typing import Any

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.program_report import ProgramReport, send
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology import OpenStackSettings

from ..rollout.context import log_progress
from .checks import CheckedChange


async def revert_removals(change: CheckedChange, admin: pulumi.Output[Credentials]) -> None:
    """Undo those removals. Call this early in an update, because its drains may need the machines."""
    topology = change.plan.topology
    staying = topology.migration.left if topology.migration else ()
    state = StateIndex(change.previous.resources)
    if not staying or not state.only(tokens.SECRETS):  # The first update has nothing to undo.
        return
    from talos_stacks.clients.openstack import Cloud  # these are slow to import
    from talos_stacks.lifecycle.kubeadm_removal.revert import RemovalRevert

    credentials = await admin.future()
    assert credentials is not None  # noqa: S101 - secrets are known in an update
    login = await pulumi.Output.from_input(change.module.cloud(topology, change.plan.config)).future()
    cloud = Cloud.of(login) if login else None
    revert = RemovalRevert(topology, credentials, log_progress, cloud=cloud, state=state)
    if problems := await revert.run(staying):
        send(ProgramReport(unverified=problems))


async def read_security_groups(change: CheckedChange) -> list[dict[str, Any]]:
    """Return the groups in ``platform.securityGroups`` with their rules. Warn about each that cannot be read."""
    topology = change.plan.topology
    if not isinstance(topology.platform, OpenStackSettings) or not topology.platform.security_groups:
        return []
    from talos_stacks.clients.openstack import Cloud, CloudError  # these are slow to import
    from talos_stacks.platform_clients import platform_client

    login = await pulumi.Output.from_input(change.module.cloud(topology, change.plan.config)).future()
    session = platform_client(Cloud.of(str(login)), StateIndex(change.previous.resources))
    groups = []
    for group in topology.platform.security_groups:
        try:
            shown = await session.get("network", f"/v2.0/security-groups/{group}", f"show the security group {group}")
            groups.append(shown["security_group"])
        except CloudError as error:
            pulumi.log.warn(str(error))
    return groups
