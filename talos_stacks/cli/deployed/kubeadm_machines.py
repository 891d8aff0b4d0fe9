"""Return kubeadm machines to service from a command, because no update may follow."""

from dataclasses import replace

from talos_stacks.cli.deployed.cluster_context import ClusterContext, run_async
from talos_stacks.health.polling import Report
from talos_stacks.lifecycle.kubeadm_removal.revert import RemovalRevert
from talos_stacks.platform_clients import openstack_login
from talos_stacks.topology import Node, OpenStackSettings


def revert_removals(context: ClusterContext, report: Report, resetting: Node | None = None) -> None:
    """Undo the unfinished removals of a migration. The machine that ``resetting`` replaces is going to stay."""
    migration = context.topology.migration
    if migration is None:
        return
    revert = RemovalRevert(context.topology, context.credentials, report)
    settings, state = context.topology.platform, context.state
    secret = state.config.get("openstackSecret") if state else None
    if isinstance(settings, OpenStackSettings) and secret and state and state.resources is not None:
        cloud = replace(openstack_login(settings, secret), pool=settings.load_balancer_pool or "")
        revert = replace(revert, cloud=cloud, state=state.resources)
    staying = list(migration.left)
    if resetting and (replaced := migration.replaced_by(resetting)):
        staying.append(replaced)
    resumable = [old for old in migration.kubeadm.nodes if old not in staying]
    run_async(lambda: revert.run(staying, resumable))
