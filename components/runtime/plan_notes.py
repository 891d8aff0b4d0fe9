"""Tell the plan to users of plain Pulumi. A command shows its own plan, so its preview gets no such note."""

import pulumi

from talos_stacks.state.report import is_report_requested


class PlanNote(str):
    """A note that says only what the plan of ``talos-stacks preview`` says too."""

    __slots__ = ()

    def __new__(cls, text: str) -> "PlanNote":
        """Add the prefix by which a reader of Pulumi's output finds the plan."""
        return super().__new__(cls, f"plan: {text}")


def log_note(note: str) -> None:
    """Log a note, unless it repeats the plan in a command's preview."""
    if not (isinstance(note, PlanNote) and pulumi.runtime.is_dry_run() and is_report_requested()):
        pulumi.log.info(str(note))
