"""`talos-stacks etcd`: inspect, back up, defragment and restore etcd."""

from importlib import import_module
from typing import override

import click

from talos_stacks.cli.usage import EXIT_CODES, Group

_ABOUT = """Inspect, back up, defragment and restore a stack's etcd cluster, which stores all Kubernetes objects.

Credentials come from the Pulumi state, or from --talosconfig. The minimum role is os:reader for status,
os:etcd:backup for snapshot, os:operator for defragment and disarm, and os:admin for the rest."""
_EPILOG = f"""examples:
  talos-stacks etcd status --stack prod
  talos-stacks etcd snapshot --stack prod
  talos-stacks etcd snapshot --help

{EXIT_CODES}
  2  `etcd status` found a problem"""
_COMMANDS = ("snapshot", "status", "defragment", "disarm", "rejoin", "restore", "decrypt", "key")


class _EtcdGroup(Group):
    """Imports only the subcommand that is asked for, because a snapshot needs none of the code that changes nodes."""

    @override
    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(_COMMANDS)

    @override
    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return import_module(f"{__name__}.{cmd_name}").run if cmd_name in _COMMANDS else None


group = _EtcdGroup("etcd", help=_ABOUT, epilog=_EPILOG)
