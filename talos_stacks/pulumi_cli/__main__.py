"""Entry point of ``talos-stacks-pulumi``; see ``command.py``."""

import sys

from talos_stacks.pulumi_cli import entrypoint

_HELP = """This is an alias of `talos-stacks pulumi`. It adds three commands to Pulumi's, each with its own --help:
  plan     save a reviewed preview in a file
  apply    run only the update that `plan` saved
  recover  unlock or restore the state after an interrupted update

"""


def _load() -> entrypoint.Command:
    from talos_stacks.pulumi_cli.command import main

    if sys.argv[1:] in ([], ["-h"], ["--help"], ["help"]):
        sys.stdout.write(_HELP)
        sys.stdout.flush()  # Pulumi replaces this process
    return lambda: main(sys.argv[1:])


def main() -> int:
    """Run ``talos-stacks-pulumi`` and return its exit code."""
    return entrypoint.run(_load)


if __name__ == "__main__":
    sys.exit(main())
