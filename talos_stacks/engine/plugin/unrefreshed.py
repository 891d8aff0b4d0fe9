"""Say what a refresh could not read, so that an unchanged state is not taken for the absence of drift."""

from typing import TypeVar

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.invocation import is_enabled
from talos_stacks.lifecycle.health.polling import Report, assume
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.state.report import ProgramReport, send

T = TypeVar("T")


def or_stored(
    answer: T | Unknown,
    stored: T,
    subject: str,
    report: Report,
    *,
    is_held: bool = False,
    warned: set[str] | None = None,
) -> T:
    """Return what a refresh has read about a node or another subject, or else ``stored`` with a warning.

    The refresh continues, because it may precede the repair. It raises OperationError only if Pulumi was told to prove
    that nothing has changed. Nobody expects a held node to answer. ``warned`` collects the subjects that have had
    their warning, because several resources read the same node.
    """
    consequence = f"{subject} was not refreshed, so drift may go unnoticed"
    if isinstance(answer, Unknown) and not is_held:
        if is_enabled("--expect-no-changes"):
            raise OperationError(
                f"{subject} was not refreshed, so --expect-no-changes cannot pass: {answer.seen}; {answer.hint}"
            )
        send(ProgramReport(unrefreshed=[subject]))
    if isinstance(answer, Unknown) and warned is not None:
        if subject in warned:
            return stored
        warned.add(subject)
    return assume(answer, stored, report, consequence)
