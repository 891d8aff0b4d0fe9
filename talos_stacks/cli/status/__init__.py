"""`talos-stacks status`: a cluster as its machines say it is, and what `up` would still do to it."""

import argparse
from concurrent.futures import ThreadPoolExecutor

from talos_stacks.cli import backend
from talos_stacks.cli.options import Parsers, command, named, one, output_option, stack_option, talosconfig_option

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
    stack = named(options)
    if not stack.path.is_file():  # that is said before any engine is looked for
        stack = one(options)
    with ThreadPoolExecutor() as beside:
        recorded = None if options.talosconfig else beside.submit(backend.revealed, stack)
        from talos_stacks.cli.status.display import show  # it loads and renders while the engine decrypts the state

        return show(options, one(options), recorded)
