"""`talos-stacks etcd key`: the key of a stack's snapshots, kept as a secret of the stack."""

import argparse

from talos_stacks.cli import backend
from talos_stacks.cli.cluster_context import topology_of
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.terminal import say, tell
from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.settings import IDENTITY

_ABOUT = f"""Makes an age key for the snapshots of a stack, once. Its secret half, the identity, becomes a secret of the
stack, {IDENTITY}: encrypted in the stack file, as everything that `pulumi config set --secret` sets. Its public
half, the recipient, is printed: write it into the stack file. A key that is there is shown. --rotate puts a new one
in its place among the recipients, and keeps the old identity for older snapshots. A second recipient whose identity is
kept elsewhere helps when the passphrase is lost."""
_EPILOG = f"""examples:
  talos-stacks etcd key --stack prod
  talos-stacks etcd key --stack prod --rotate
  pulumi config get {IDENTITY} --stack prod       # the identity itself, for a safe"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "key", run, summary="make the key of the snapshots", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    parser.add_argument("--rotate", action="store_true", help="use a new key from now on; the old ones are kept")


def run(options: argparse.Namespace) -> int:
    """Show the recipient of the newest key, which is made where there is none or another one is wanted."""
    stack = one(options)
    backup = topology_of(stack).backup
    named = list(backup.recipients if backup else ())
    known = backend.config(stack).get(IDENTITY, "")
    if options.rotate or not known:
        known = f"{keys.new_identity()}\n{known}".strip()
        backend.set_secret(stack, IDENTITY, known)  # first: no snapshot may be for a key that nobody has
        tell(f"{IDENTITY} is a secret of the stack {stack.name} now; keep {stack.path.name} under version control")
    recipient, *older = (keys.recipient_of(str(each)) for each in keys.identities(known))
    for index, each in enumerate(named):
        if options.rotate and each in older:
            backend.set_value(stack, f"backup.recipients[{index}]", recipient)
            named[index] = recipient
            tell(f"backup.recipients[{index}] is the new key now; older snapshots can still be read")
    say(recipient)
    if recipient not in named:
        tell(f"write into {stack.path.name}, below the cluster, with a folder or s3://bucket/prefix:")
        tell(f"  backup: {{ recipients: [{recipient}], to: backups }}")
    return 0
