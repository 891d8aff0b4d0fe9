"""`talos-stacks etcd disarm`: clear the alarms with which etcd rejects writes."""

from talos_stacks.cli.decorators import SINGLE_STACK, command, stack_option, talosconfig_option, yes_option
lazy from talos_stacks.cli.options import Options, load_context
lazy from talos_stacks.cli.output.confirm import confirm
lazy from talos_stacks.clients.talos.pool import has_talos
lazy from talos_stacks.core.console.terminal import print_result
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.cluster.context import ClusterContext, run_async
lazy from talos_stacks.lifecycle.health import etcd_maintenance
lazy from talos_stacks.lifecycle.health.etcd_alarms import CORRUPT, NOSPACE
lazy from talos_stacks.lifecycle.health.etcd_maintenance import EtcdReport
lazy from talos_stacks.lifecycle.health.members import UNREACHABLE, UNREACHABLE_HINT

_ABOUT = """Clear all etcd alarms. Use this after you have raised the quota of a database with a NOSPACE alarm.

Clearing a CORRUPT alarm needs a confirmation, because it repairs nothing and lets the damage spread."""
_EPILOG = """examples:
  talos-stacks etcd disarm --stack prod"""


@command("disarm", short_help="clear the alarms", help=_ABOUT, epilog=_EPILOG, resumes=True)
@stack_option(SINGLE_STACK)
@talosconfig_option
@yes_option
def run(options: Options) -> int:
    context = load_context(options)
    overview = run_async(lambda: report_with_alarms(context))
    if damage := [overview.describe(alarm) for alarm in overview.damage]:
        confirm(options, "\n".join([*damage, f"clearing a {CORRUPT} alarm repairs nothing"]), context.name)
        if set(run_async(lambda: report_with_alarms(context)).damage) - set(overview.damage):
            raise CliError(f"no alarm was cleared, because etcd has raised another {CORRUPT} alarm since the question")
    run_async(lambda: clear_alarms(context, overview))
    return 0


async def report_with_alarms(context: ClusterContext) -> EtcdReport:
    """Query the members. Raises CliError unless they have a leader and list their alarms."""
    async with context.wait_options.client_pool(context.credentials) as client_pool:
        overview = await etcd_maintenance.collect_report(client_pool, list(filter(has_talos, context.members)))
    if overview.etcd.is_unreachable:
        raise CliError(f"{UNREACHABLE}; {UNREACHABLE_HINT}")
    if overview.etcd.has_quorum is False:
        raise CliError("etcd has lost quorum; see `talos-stacks etcd status`")
    if not etcd_maintenance.serving_members(overview.etcd):
        raise CliError("no etcd member returned the list of alarms; see `talos-stacks etcd status`")
    return overview


async def clear_alarms(context: ClusterContext, overview: EtcdReport) -> None:
    """Clear the alarms in the report. Raises CliError if one is back at once."""
    if not overview.alarms:
        print_result("no alarm is active")
        return
    async with context.wait_options.client_pool(context.credentials) as client_pool:
        client = await client_pool.client(etcd_maintenance.serving_members(overview.etcd)[0])
        await client.etcd_disarm()
        if remaining := await client.etcd_alarms():
            raise CliError(f"etcd has raised an alarm again: {overview.describe(remaining[0])}")
    for kind in sorted({alarm.kind for alarm in overview.alarms}):
        limit = "; etcd accepts writes again while its database is below the quota" if kind == NOSPACE else ""
        print_result(f"cleared the {kind} alarm{limit}")
