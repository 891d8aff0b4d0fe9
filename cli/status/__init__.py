"""`talos-stacks status`: a cluster as its machines say it is, and what `up` would still do to it."""

import argparse
import asyncio
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from typing import Any

from cli.errors import CliError
from cli.living import Living, answered, identity_of, talosconfig_option, topology_of
from cli.options import Parsers, command, one, output_option, stack_option
from cli.status.asking import look
from cli.status.judging import Status
from cli.status.page import page_of
from cli.status.wanted import Wanted
from cli.table import table, told
from cli.terminal import coloured, paint, say, say_json
from machineconfig.plan import unchecked_plan
from talosapi import Credentials

_ABOUT = """Asks every machine of a stack at once, its etcd and its Kubernetes API, and shows what they say now: nothing
comes from the state but what was applied last. A machine that does not answer is unknown, never gone. What `up` would
still do is what differs from the stack file: another Talos, another schematic, a configuration that changed.

What a service wrote the machine says: `talosctl -n ADDRESS logs SERVICE`, `talosctl -n ADDRESS dmesg --follow`."""
_EPILOG = """examples:
  talos-stacks status --stack prod
  talos-stacks status --stack prod --watch
  talos-stacks status --stack prod --output json
  talos-stacks status --stack prod --output html > prod.html

exit codes:
  0  all is as the stack file says, and well
  1  an error: the stack file, the state or the credentials; no machine answers at all
  2  something is wrong, unknown, or still to be done by `up`"""
_COLUMNS = (
    *("name", "role", "version", "schematic", "stage", "ready", "etcd", "time", "kubelet", "cordoned"),
    *("configuration", "certificateUntil"),
)


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "status", run, summary="what machines and cluster say now", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    parser.add_argument("--watch", action="store_true", help="look again and again, until an interrupt")
    parser.add_argument("--interval", type=float, default=5.0, metavar="SECONDS", help="between two looks; default: 5")
    output_option(parser, "html")


def run(options: argparse.Namespace) -> int:
    """Look once, or until somebody ends it."""
    stack = one(options)
    with ThreadPoolExecutor() as beside:  # the engine takes as long for the state as all the rest takes here
        identity = beside.submit(identity_of, stack, options)
        plan, faults = unchecked_plan(topology_of(stack), stack.patches)
    found = Living.of(stack, plan.topology, identity.result())
    wanted = Wanted.of(found, None if faults else plan)
    return answered(lambda: _show(options, wanted, found.stack.name, found.credentials))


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
        f"{cluster['name']}: Talos {cluster['talos']}, Kubernetes {cluster['kubernetes']}; etcd has"
        f" {cluster['members']} members, {cluster['voters']} vote; {cluster['endpoint']}"
        f" {'answers' if cluster['endpointAnswers'] else 'does not answer'}"
    )
    if ends := cluster["certificates"]:
        yield f"ends: {', '.join(f'{name} {end}' for name, end in ends.items())}"
    for finding in status.findings:
        yield paint(finding, "yellow")
    if status.todo:
        yield "`up` would still:"
    for line in status.todo:
        yield f"  {line}"


def _told(name: str, value: Any) -> str:
    return told(value[:8] or "none" if name == "schematic" and value is not None else value)
