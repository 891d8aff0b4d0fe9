"""`talos-stacks etcd`: snapshots of etcd, how its members are, and what they need now and then."""

from talos_stacks.cli.etcd import decrypt, defragment, key, restore, snapshot, status
from talos_stacks.cli.options import EXIT_CODES, Parsers, group

_COMMANDS = (snapshot, status, defragment, restore, decrypt, key)
_ABOUT = "Looks after the etcd of a stack, which has everything that Kubernetes knows."
_EPILOG = f"""examples:
  talos-stacks etcd status --stack prod
  talos-stacks etcd snapshot --stack prod
  talos-stacks etcd snapshot --help

{EXIT_CODES}
  2  `etcd status` found something wrong"""


def add(parsers: Parsers) -> None:
    """Put the commands into the table."""
    group(
        parsers,
        "etcd",
        _COMMANDS,
        summary="snapshots, status, defragmentation and restore of etcd",
        about=_ABOUT,
        epilog=_EPILOG,
    )
