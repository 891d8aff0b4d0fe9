"""Return kubeadm machines to service from a command, because no update may follow."""

from dataclasses import replace

from talos_stacks.cli.deployed.cluster_context import ClusterContext, run_async
from talos_stacks.lifecycle.health.polling import Report
from talos_stacks.lifecycle.kubeadm_removal.revert import RemovalRevert
from talos_stacks.platforms.clients import pool_login
from talos_stacks.topology import Node


def revert_removals(context: ClusterContext, report: Report, resetting: Node | None = None) -> None:
    """Undo the unfinished removals of a migration. The machine that ``resetting`` replaces is going to stay."""
    migration = context.topology.migration
    if migration is None:
        return
    revert = RemovalRevert(context.topology, context.credentials, report)
    state = context.state
    if state and state.resources:
        cloud = pool_login(context.topology, state.config.get("openstackSecret"))
        revert = replace(revert, cloud=cloud, state=state.resources)
    staying = list(migration.left)
    if resetting and (replaced := migration.replaced_by(resetting)) and replaced not in staying:
        staying.append(replaced)
    resumable = [old for old in migration.kubeadm.nodes if old not in staying]
    run_async(lambda: revert.run(staying, resumable))


def forget_workloads(context: ClusterContext, report: Report, reset: Node) -> None:
    """Remove what Nodes have recorded about the workloads of a reset node, if it is a step of a migration."""
    migration = context.topology.migration
    if migration and reset in migration.now:
        revert = RemovalRevert(context.topology, context.credentials, report)
        run_async(lambda: revert.forget_workloads(reset.name))
