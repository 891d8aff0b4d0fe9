"""`talos-stacks etcd defragment`: reclaim free space in the etcd database, one member at a time."""

import argparse

from talos_stacks.cli.deployed.cluster_context import ClusterContext, load_context, run_async
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, add_talosconfig_option
from talos_stacks.cli.output.terminal import print_progress, print_result
from talos_stacks.health import etcd_maintenance
from talos_stacks.health.etcd_maintenance import EtcdReport
from talos_stacks.health.polling import label
from talos_stacks.topology import Node

_ABOUT = """Defragment the etcd members one at a time, the leader last. A member serves no requests meanwhile, so
each starts only when etcd keeps quorum without it, and must be healthy again before the next starts.

Aborts if a member has a CORRUPT alarm. A NOSPACE alarm is only cleared with --disarm. After an
interruption, it is safe to run the same command again; it starts over."""
_EPILOG = """examples:
  talos-stacks etcd defragment --stack prod
  talos-stacks etcd defragment --stack prod --disarm     # after NOSPACE, so that etcd accepts writes again"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "defragment", run, summary="reclaim free space in the database", about=_ABOUT, epilog=_EPILOG
    )
    add_stack_option(parser, SINGLE_STACK)
    add_talosconfig_option(parser)
    parser.add_argument("--disarm", action="store_true", help="clear the NOSPACE alarm after all members are done")


def run(options: argparse.Namespace) -> int:
    """Defragment all members."""
    context = load_context(options)
    run_async(lambda: _defragment(context, disarm=options.disarm))
    return 0


async def _defragment(context: ClusterContext, *, disarm: bool) -> None:
    overview = await _inspect(context)
    control_planes, accept_loss = context.topology.controlplanes, context.topology.rollout.accept_quorum_loss
    for node in _leader_last(context, overview):
        print_progress(f"{label(node)}: defragmenting")
        before, after = await etcd_maintenance.defragment(
            node, control_planes, context.credentials, wait_options=context.wait_options, accept_loss=accept_loss
        )
        print_result(f"{node.name}: {before} bytes before, {after} after")
    if disarm:
        await _disarm(context)


async def _inspect(context: ClusterContext) -> EtcdReport:
    async with context.wait_options.client_pool(context.credentials) as client_pool:
        overview = await etcd_maintenance.collect_report(client_pool, context.topology.controlplanes)
    if overview.etcd.has_quorum is False:
        raise CliError("etcd has lost quorum, so nothing was defragmented; see `talos-stacks etcd status`")
    if overview.alarms is None:
        raise CliError("no etcd member returned the list of alarms; see `talos-stacks etcd status`")
    if damaged := [alarm for alarm in overview.alarms if alarm.kind != "NOSPACE"]:
        names = ", ".join(_member_name(overview, alarm.member_id) for alarm in damaged)
        raise CliError(f"{names} has a {damaged[0].kind} alarm: its data is damaged; replace that member first")
    return overview


def _leader_last(context: ClusterContext, overview: EtcdReport) -> list[Node]:
    """Return the control planes that have an etcd member, the leader last."""
    member_ids = {membership.view.name: membership.info.id for membership in overview.etcd.members if membership.view}
    nodes = [node for node in context.topology.controlplanes if node.name in member_ids]
    return sorted(nodes, key=lambda node: member_ids[node.name] == overview.leader)


def _member_name(overview: EtcdReport, member: int) -> str:
    return next(
        (membership.name for membership in overview.etcd.members if membership.info.id == member), f"{member:016x}"
    )


async def _disarm(context: ClusterContext) -> None:
    overview = await _inspect(context)
    if not overview.alarms:
        print_result("no alarm is active")
        return
    async with context.wait_options.client_pool(context.credentials) as client_pool:
        await (await client_pool.client(_leader_last(context, overview)[0])).etcd_disarm()
    print_result("cleared the NOSPACE alarm; etcd accepts writes again")
