"""Notice that the simulator has failed, and end the update that would wait for its machines."""

import contextlib
import signal
import threading
from collections.abc import Iterable, Iterator

from talos_stacks.engine.processes import descendants_with, send_signal
from talos_stacks.simulator import control, journal
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.rehearsal.outcome import Failure, Stage
from talos_stacks.simulator.run import Run

_POLL = 0.25  # seconds


def simulator_failure(run: Run) -> Failure | None:
    """Return the failure of a lab whose simulator has had a defect or has crashed."""
    cause = first_defect(journal.read(run.journal)) or lifecycle.crash_reason(run)
    if not cause:
        return None
    next_step = (
        "Unless something killed the simulator, this is a bug in talos-stacks.\n"
        f"Report it with this log, which the next rehearsal deletes:\n  {run.log}"
    )
    return Failure(Stage.SIMULATOR, cause, next_step)


def first_defect(entries: Iterable[journal.Entry]) -> str:
    """Describe the first exception in the simulator, or return an empty string."""
    for entry in entries:
        if entry["event"] == JournalEvent.DEFECT:
            return f"{entry['what']} (while simulating {entry['machine']})" if entry["machine"] else entry["what"]
    return ""


@contextlib.contextmanager
def killing_on_failure(run: Run) -> Iterator[None]:
    """Kill the commands that the block runs in the lab, once the simulator has failed.

    A canceled Pulumi would wait for its steps, and report their errors. The state of such a lab is not used again.
    """
    finished = threading.Event()
    reader = journal.Reader(run.journal)

    def watch() -> None:
        has_failed = False
        while not finished.wait(_POLL):
            has_failed = has_failed or bool(first_defect(reader.read())) or _has_exited(run)
            if has_failed:
                send_signal(descendants_with(control.SOCKET_VARIABLE, str(run.socket)), signal.SIGKILL)

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        finished.set()
        watcher.join()


def _has_exited(run: Run) -> bool:
    pid = run.settings().get("pid")
    return bool(pid and not lifecycle.is_simulator(pid) and lifecycle.crash_reason(run))
