"""`talos-stacks etcd defragment`: give back the space that deleted values took, one member at a time."""

import argparse

from talos_stacks.cli.cluster_context import Living, answered, living
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, stack_option, talosconfig_option
from talos_stacks.cli.terminal import say, tell
from talos_stacks.clients.talos import etcd_maintenance as upkeep
from talos_stacks.clients.talos.etcd_maintenance import Upkeep
from talos_stacks.clients.talos.polling import label
from talos_stacks.topology import Node

_ABOUT = """Defragments the members of etcd one after the other, the leader last. A member answers nobody meanwhile, so
each waits until the quorum can spare it, and the next one until it is well again. After a kill, the same command begins
anew; that does no harm."""
_EPILOG = """examples:
  talos-stacks etcd defragment --stack prod
  talos-stacks etcd defragment --stack prod --disarm     # after NOSPACE: etcd takes writes again"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "defragment", run, summary="give free space back", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    parser.add_argument("--disarm", action="store_true", help="end the alarm NOSPACE when all members are done")


def run(options: argparse.Namespace) -> int:
    """Defragment all members."""
    found = living(options)
    answered(lambda: _defragment(found, disarm=options.disarm))
    return 0


async def _defragment(found: Living, *, disarm: bool) -> None:
    seen = await _look(found)
    planes, accept = found.topology.controlplanes, found.topology.rollout.accept_quorum_loss
    for node in _in_order(found, seen):
        tell(f"{label(node)}: defragmenting")
        before, after = await upkeep.defragment(
            node, planes, found.credentials, patience=found.patience, accept_loss=accept
        )
        say(f"{node.name}: {before} bytes before, {after} after")
    if disarm:
        await _disarm(found)


async def _look(found: Living) -> Upkeep:
    async with found.patience.fleet(found.credentials) as fleet:
        seen = await upkeep.look(fleet, found.topology.controlplanes)
    if seen.etcd.has_quorum is False:
        raise CliError("etcd has lost quorum, so nothing was defragmented; `talos-stacks etcd status` says what to do")
    if seen.alarms is None:
        raise CliError("no member of etcd says which alarms are raised; `talos-stacks etcd status` says more")
    if damaged := [alarm for alarm in seen.alarms if alarm.kind != "NOSPACE"]:
        names = ", ".join(_name(seen, alarm.member_id) for alarm in damaged)
        raise CliError(f"{names} raises {damaged[0].kind}: its data is damaged; replace that member first")
    return seen


def _in_order(found: Living, seen: Upkeep) -> list[Node]:
    """The control planes with a member, the leader last."""
    there = {seat.view.name: seat.member.id for seat in seen.etcd.seats if seat.view}
    nodes = [node for node in found.topology.controlplanes if node.name in there]
    return sorted(nodes, key=lambda node: there[node.name] == seen.leader)


def _name(seen: Upkeep, member: int) -> str:
    return next((seat.name for seat in seen.etcd.seats if seat.member.id == member), f"{member:016x}")


async def _disarm(found: Living) -> None:
    seen = await _look(found)
    if not seen.alarms:
        say("no alarm is raised")
        return
    async with found.patience.fleet(found.credentials) as fleet:
        await (await fleet.client(_in_order(found, seen)[0])).etcd_disarm()
    say("NOSPACE is disarmed: etcd takes writes again")
