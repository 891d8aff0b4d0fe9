"""`talos-stacks etcd`: inspect, back up, defragment and restore etcd."""

from talos_stacks.cli.commands.etcd import decrypt, defragment, disarm, key, rejoin, restore, snapshot, status
from talos_stacks.cli.options import EXIT_CODES, Parsers, add_command_group

_COMMANDS = (snapshot, status, defragment, disarm, rejoin, restore, decrypt, key)
_ABOUT = """Inspect, back up, defragment and restore a stack's etcd cluster, which stores all Kubernetes objects.

Credentials come from the Pulumi state, or from --talosconfig. The minimum role is os:reader for status,
os:etcd:backup for snapshot, os:operator for defragment and disarm, and os:admin for the rest."""
_EPILOG = f"""examples:
  talos-stacks etcd status --stack prod
  talos-stacks etcd snapshot --stack prod
  talos-stacks etcd snapshot --help

{EXIT_CODES}
  2  `etcd status` found a problem"""


def add(parsers: Parsers) -> None:
    """Register the command and its subcommands."""
    add_command_group(parsers, "etcd", _COMMANDS, about=_ABOUT, epilog=_EPILOG)
