"""One look at a cluster after the other, as a table, as JSON or as a page."""

import argparse
import asyncio
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from dataclasses import asdict
from typing import Any

from talos_stacks.cli import backend, state
from talos_stacks.cli import running_configs as running
from talos_stacks.cli.cluster_context import Living, answered, topology_of
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.status.collect import look
from talos_stacks.cli.status.desired import Wanted
from talos_stacks.cli.status.evaluate import Status
from talos_stacks.cli.status.page import page_of
from talos_stacks.cli.table import table, told
from talos_stacks.cli.terminal import coloured, paint, say, say_json
from talos_stacks.clients.talos import Credentials
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.topology.platforms import PLATFORMS

_COLUMNS = (
    *("name", "role", "version", "schematic", "stage", "ready", "etcd", "time", "kubelet", "cordoned"),
    *("configuration", "certificateUntil"),
)
_ENDPOINT = {True: "answers", False: "does not answer", None: "was not checked"}


def show(options: argparse.Namespace, stack: StackFile, recorded: Future[backend.Resources] | None) -> int:
    """Return the exit code. ``recorded`` is the state, which may be under way; None with a talosconfig."""
    plan, faults = unchecked_plan(topology_of(stack), stack.patches)
    if recorded is None:
        found = Living.of(stack, plan.topology, running.talosconfig(options.talosconfig))
    else:
        needs_secrets = plan.secrets or PLATFORMS[plan.topology.platform.kind].secrets
        secrets = backend.config(stack) if needs_secrets and stack.may_have_secrets else {}
        found = Living.of(stack, plan.topology, state.of(stack, recorded.result(), secrets))
    wanted = Wanted.of(found, plan, faults)
    return answered(lambda: _show(options, wanted, stack.name, found.credentials))


async def _show(options: argparse.Namespace, wanted: Wanted, stack: str, credentials: Credentials) -> int:
    while True:
        seen = await look(wanted.topology, credentials, wanted.state.config if wanted.state else {})
        status = Status.of(stack, wanted, seen)
        if options.watch and options.output == "text" and coloured(sys.stdout):
            sys.stdout.write("\x1b[H\x1b[2J")
        if options.output == "json":
            say_json(asdict(status))
        elif options.output == "html":
            say(page_of(status, wanted.topology).rstrip())
        else:
            for line in _lines(status):
                say(line)
        sys.stdout.flush()
        if not options.watch:
            break
        await asyncio.sleep(options.interval)
    if all(report.unknown for report in seen.machines.values()):
        raise CliError(f"no machine of {stack} answers")
    return 2 if status.findings or status.todo else 0


def _lines(status: Status) -> Iterator[str]:
    yield from table([{name: _told(name, row[name]) for name in _COLUMNS} for row in status.nodes])
    cluster = status.cluster
    yield ""
    yield (
        f"{cluster['name']}: Talos {cluster['talos']}, Kubernetes {cluster['kubernetes']}; {_etcd_summary(cluster)};"
        f" {cluster['endpoint']} {_ENDPOINT[cluster['endpointAnswers']]}"
    )
    if ends := cluster["certificates"]:
        yield f"ends: {', '.join(f'{name} {end}' for name, end in ends.items())}"
    yield from status.notes
    for finding in status.findings:
        yield paint(finding, "yellow")
    if status.todo:
        yield "`up` would still:"
    for line in status.todo:
        yield f"  {line}"


def _etcd_summary(cluster: Mapping[str, Any]) -> str:
    if cluster["quorum"] is False:
        return "etcd has lost quorum"
    if not cluster["members"]:
        return "the etcd members are unknown"
    return f"etcd has {cluster['members']} members, {cluster['voters']} vote"


def _told(name: str, value: Any) -> str:
    return told(value[:8] or "none" if name == "schematic" and value is not None else value)
