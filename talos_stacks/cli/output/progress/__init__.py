"""Show the progress of one Pulumi update, by node and step."""

from talos_stacks.cli.output.progress.view import View, follow

__all__ = ["View", "follow"]
