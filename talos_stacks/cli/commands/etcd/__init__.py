"""`talos-stacks etcd`: inspect, back up, defragment and restore etcd."""

from talos_stacks.cli.commands.etcd import decrypt, defragment, disarm, key, rejoin, restore, snapshot, status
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


group = Group(
    "etcd",
    commands=[snapshot.run, status.run, defragment.run, disarm.run, rejoin.run, restore.run, decrypt.run, key.run],
    help=_ABOUT,
    epilog=_EPILOG,
)
