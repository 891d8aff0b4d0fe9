"""`talos-stacks etcd status`: the members as they say themselves."""

import argparse
from collections.abc import Iterator
from typing import Any

from talos_stacks.cli.cluster_context import Living, answered, living
from talos_stacks.cli.options import Parsers, command, output_option, stack_option, talosconfig_option
from talos_stacks.cli.table import table
from talos_stacks.cli.terminal import paint, say, say_json
from talos_stacks.clients.talos import etcd_maintenance as upkeep
from talos_stacks.clients.talos.etcd_maintenance import Upkeep
from talos_stacks.clients.talos.polling import Patience

_ABOUT = """Shows every member of etcd: who leads, who votes, how large its database is and how much of it is in use,
where it is in the raft log, its version and its alarms; then what is wrong. A database that is much larger than what is
in use gives it back with `talos-stacks etcd defragment`.

Without a leader, etcd does not list its members. The table then has one row for each control plane of the stack file,
and the raft term and index show which member has the newest log."""
_EPILOG = """examples:
  talos-stacks etcd status --stack prod
  talos-stacks etcd status --stack prod --output json

exit codes:
  0  every control plane of the stack file votes, all members agree, no alarm
  1  an error: no member of etcd is known to run
  2  something is wrong, which the last lines say"""
_LOOK = Patience(timeout=20, attempts=2)


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "status", run, summary="how the members are", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Ask every control plane, once."""
    found = living(options)
    seen = answered(lambda: _look(found))
    wrong = list(_wrong(seen))
    rows = _rows(seen)
    if options.output == "json":
        say_json({"stack": found.stack.name, "members": rows, "findings": wrong})
    else:
        for line in table([{name: _told(name, value) for name, value in row.items()} for row in rows]):
            say(line)
        for line in wrong:
            say(paint(line, "yellow"))
    if not rows:
        return 1
    return 2 if wrong else 0


async def _look(found: Living) -> Upkeep:
    async with _LOOK.fleet(found.credentials) as fleet:
        return await upkeep.look(fleet, found.topology.members)


def _rows(seen: Upkeep) -> list[dict[str, Any]]:
    """Return a row for each member, or for each control plane if members run but none returns the member list."""
    if seen.etcd.seats or seen.etcd.has_quorum is None:
        return [_row(seat.name, seat.member.id, seen.role_of(seat), seen) for seat in seen.etcd.seats]
    return [_row(view.name, view.member_id, seen.role_on(view.name), seen) for view in seen.etcd.views]


def _row(member: str, member_id: int, role: str | None, seen: Upkeep) -> dict[str, Any]:
    status = seen.statuses.get(member)
    row: dict[str, Any] = {"member": member, "id": f"{member_id:016x}" if member_id else None, "role": role}
    known = (
        {
            "dbSize": status.db_size,
            "dbSizeInUse": status.db_size_in_use,
            "raftTerm": status.raft_term,
            "raftIndex": status.raft_index,
            "raftAppliedIndex": status.raft_applied_index,
            "version": status.version,
            "storageVersion": status.storage_version,
            "errors": list(status.errors),
        }
        if status
        else {}
    )
    names = ("dbSize", "dbSizeInUse", "raftTerm", "raftIndex", "raftAppliedIndex", "version", "storageVersion")
    alarms = None if seen.alarms is None else seen.alarms_of(member_id)
    return row | dict.fromkeys((*names, "errors")) | known | {"alarms": alarms}


def _told(name: str, value: Any) -> str:
    if value is None:
        return "unknown"
    if name.startswith("dbSize"):
        return f"{value / (1 << 20):.1f} MiB"
    return ", ".join(value) if isinstance(value, list) else str(value)


def _wrong(seen: Upkeep) -> Iterator[str]:
    for reason in seen.etcd.doubts():
        yield f"{reason.words}; {reason.cure}"
    for view in seen.etcd.not_voting:
        if view.up is not None:
            yield f"{view.name} does not vote: {view.said or 'it is no member'}"
    for seat in seen.etcd.voters:
        if seat.view and seat.up is False:
            yield f"{seat.name} is not up: {seat.view.said}"
    if seen.alarms is None and seen.etcd.seats:
        yield "no member says which alarms are raised"
    for alarm in seen.alarms or ():
        yield _alarm(
            next((seat.name for seat in seen.etcd.seats if seat.member.id == alarm.member_id), "?"), alarm.kind
        )


def _alarm(name: str, kind: str) -> str:
    if kind == "NOSPACE":
        return f"{name} raises {kind}: etcd takes no more writes; `talos-stacks etcd defragment --disarm` after that"
    return f"{name} raises {kind}: its data is damaged; replace that member, and never defragment it"
