"""Show the progress of one Pulumi update in a lab, by node and step."""

from talos_stacks.simulator.rehearsal.progress.view import View, follow

__all__ = ["View", "follow"]
