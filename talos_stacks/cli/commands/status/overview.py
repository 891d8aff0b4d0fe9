"""`status --all`: one row for each stack."""

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from talos_stacks.cli.commands.status.display import clear_screen
from talos_stacks.cli.options import Options, resolve_project
from talos_stacks.core.console.hints import address_hints_to
from talos_stacks.core.console.terminal import colorize, format_cell, format_table, print_json, print_lines, warn
from talos_stacks.engine import backend
from talos_stacks.engine.cluster.context import run_async
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.stack_state import NotDeployedError, with_program_topology
from talos_stacks.engine.status.collect import observe_cluster
from talos_stacks.engine.status.desired import DIFFERS, load_desired
from talos_stacks.engine.status.evaluate import Status
from talos_stacks.engine.status.exports import Export
from talos_stacks.engine.workspace.stack_order import StackOrder, Unreadable, read_each
from talos_stacks.findings import FindingsError, plural
from talos_stacks.lifecycle.snapshots.create import newest_snapshot_time
from talos_stacks.lifecycle.snapshots.settings import storage_for
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.topology import Topology

Row = dict[str, Any]

_AT_ONCE = 16
_LINES_PER_STACK = 3
_EMPTY: Mapping[str, Any] = {
    **dict.fromkeys(("stack", "state", "error", "talos", "kubernetes", "nodes", "healthyNodes", "etcd")),
    **dict.fromkeys(("pending", "drift", "snapshot", "nextCertificate", "talosSupport")),
    "findings": (),
    "notes": (),
}
"""The keys of a row. None means that the value is unknown, or does not apply."""


def read_order(options: Options) -> StackOrder:
    """Read the stack files, and compile the templates once, so that the stacks' processes inherit them."""
    order = StackOrder.read(resolve_project(options))
    order.warn_of_ignored_files()
    if topology := next((stack.topology for stack in order.stacks.values() if stack.topology), None):
        with suppress(FindingsError, OSError):  # the stack's row reports it
            unchecked_plan(topology, order.folder / "patches")
    return order


def show_all(options: Options, order: StackOrder, exports: Mapping[str, Export], *, is_watching: bool) -> int:
    """Query the clusters, print their rows, and return the exit code."""
    readers = {name: partial(_read_row, exports[name]) for name in order.names if name in exports}
    rows = [_complete_row(name, result) for name, result in read_each(readers, order.folder, at_once=_AT_ONCE).items()]
    if is_watching:
        clear_screen(options)
    for error in order.order_errors():
        warn(error)
    if options.output == "json":
        print_json({"stacks": rows})
    else:
        print_lines(_format_rows(rows))
    sys.stdout.flush()
    if any(row["error"] for row in rows):
        return 1
    return 2 if any(row["findings"] or row["pending"] for row in rows) else 0


def _complete_row(name: str, result: Row | Unreadable) -> Row:
    if isinstance(result, Unreadable):
        return {**_EMPTY, "stack": name, "state": "unreadable", "error": address_hints_to(name, result.error)}
    return {**_EMPTY, "stack": name, **result}


def _read_row(export: Export, stack: StackFile) -> Row:
    if not export.is_missing:
        stack = with_program_topology(stack, lambda _: export.result())
    if not stack.has_cluster and "foundation" in stack.config:
        return {"state": "foundation", "pending": None if export.result() else ["create it"]}
    if export.is_missing:
        return _not_deployed(export.error)
    try:
        with load_desired(stack, export.result) as (context, desired):
            observed = run_async(lambda: observe_cluster(context, desired.topology, desired.secrets, desired.resources))
    except NotDeployedError:
        recover = f"talos-stacks recover --stack {stack.name} --talosconfig FILE"
        return _not_deployed(f"if its cluster already runs, the state was lost: rebuild it with `{recover}`")
    status = Status.of(stack.name, desired, observed, lambda: backend.is_updating(stack))
    certificate, expiry = min(status.cluster["certificates"].items(), key=lambda item: item[1])
    row: Row = {
        "nodes": len(status.nodes),
        "pending": None if desired.error_summary or desired.is_opaque else status.todo,
        "snapshot": _read_snapshot(stack, desired.topology),
        "nextCertificate": {"name": certificate, "expires": expiry},
        "findings": [address_hints_to(stack.name, finding) for finding in status.findings],
        "notes": [address_hints_to(stack.name, note) for note in status.notes],
    }
    if observed.is_unreachable:
        return row | {"state": "unreachable", "error": f"no node of {stack.name} is reachable"}
    return row | {
        "state": _state(status),
        "talos": status.cluster["talos"],
        "talosSupport": status.cluster["talosSupport"],
        "kubernetes": status.cluster["kubernetes"],
        "healthyNodes": sum(bool(node["ready"] and node["kubernetesReady"]) for node in status.nodes),
        "etcd": {key: status.cluster[key] for key in ("members", "voters", "quorum")},
        "drift": [node["name"] for node in status.nodes if node["configState"] == DIFFERS],
    }


def _not_deployed(caution: str) -> Row:
    note = "`talos-stacks up --all` deploys a new stack in its place in the order"
    return {"state": "not deployed", "pending": ["create it"], "notes": [caution, note]}


def _state(status: Status) -> str:
    if status.findings:
        return "findings"
    return "pending" if status.todo else "ok"


def _read_snapshot(stack: StackFile, topology: Topology) -> Row | None:
    if topology.backup is False:
        return None
    snapshot: Row = dict.fromkeys(("taken", "ageSeconds", "error"))
    try:
        taken = newest_snapshot_time(topology.name, storage_for(topology, stack.folder))
    except SnapshotError as error:
        return snapshot | {"error": str(error)}
    if taken is None:
        return snapshot
    return snapshot | {
        "taken": taken.isoformat(),
        "ageSeconds": max(0, int((datetime.now(UTC) - taken).total_seconds())),
    }


def _format_rows(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the table, in which the reason follows the state of an unreadable stack, and then the findings."""
    if not rows:
        yield "the project has only the simulated stack; see it with `talos-stacks lab run -- talos-stacks status`"
        return
    heading, *lines = format_table([_cells(row) for row in rows])
    yield heading
    for row, line in zip(rows, lines[: len(rows)], strict=True):
        yield f"{line}: {row['error'].splitlines()[0]}" if row["state"] == "unreadable" else line
    yield from lines[len(rows) :]  # the columns that did not fit the terminal
    details = [colorize(f"{row['stack']}: {line}", "yellow") for row in rows for line in _details(row)]
    details += [f"{row['stack']}: {note}" for row in rows for note in row["notes"]]
    if details:
        yield from ("", *details)


def _cells(row: Row) -> dict[str, str]:
    columns = ("talos", "kubernetes", "healthy", "etcd", "pending", "drift", "snapshot", "nextExpiry")
    cells = {"stack": row["stack"], "state": row["state"], **dict.fromkeys(columns, "")}
    if row["nodes"] is None:
        return cells | {"pending": _count(row["pending"]) if row["pending"] else ""}
    return cells | {
        "talos": format_cell(row["talos"]),
        "kubernetes": format_cell(row["kubernetes"]),
        "healthy": "unknown" if row["healthyNodes"] is None else f"{row['healthyNodes']}/{row['nodes']}",
        "etcd": _format_etcd(row["etcd"]),
        "pending": _count(row["pending"]),
        "drift": _count(row["drift"]),
        "snapshot": _format_snapshot(row["snapshot"]),
        "nextExpiry": "{expires} {name}".format_map(row["nextCertificate"]),
    }


def _count(items: Sequence[str] | None) -> str:
    return "unknown" if items is None else str(len(items))


def _format_etcd(etcd: Row | None) -> str:
    if etcd and etcd["quorum"] is False:
        return "no quorum"
    return plural(etcd["voters"], "voter") if etcd and etcd["members"] else "unknown"


def _format_snapshot(snapshot: Row | None) -> str:
    if snapshot is None:
        return "no backup"
    if snapshot["taken"] is None:
        return "unknown" if snapshot["error"] else "none"
    age = timedelta(seconds=snapshot["ageSeconds"])
    if age.days >= 2:
        return f"{age.days} d ago"
    hours = age // timedelta(hours=1)
    return f"{hours} h ago" if hours else f"{age // timedelta(minutes=1)} min ago"


def _details(row: Row) -> Iterator[str]:
    lines = [*(row["error"] or "").splitlines()[1:], *row["findings"]]
    yield from lines[:_LINES_PER_STACK]
    if hidden := lines[_LINES_PER_STACK:]:
        yield f"and {len(hidden)} more; see `talos-stacks status --stack {row['stack']}`"
    if row["snapshot"] and row["snapshot"]["error"]:
        yield row["snapshot"]["error"]
