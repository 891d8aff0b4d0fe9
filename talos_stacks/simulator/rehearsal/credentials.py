"""Keep the lab's kubeconfig and talosconfig current while a command or a shell runs in it."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from talos_stacks.simulator.lab.history import update_files
from talos_stacks.simulator.rehearsal.report import CREDENTIALS, write_credentials
from talos_stacks.simulator.run import Run

_POLL_SECONDS = 0.1


@contextmanager
def current_credentials(run: Run) -> Iterator[None]:
    """Write the credentials of each update that ended before the block, or that ends in it."""
    stopped, handled = threading.Event(), 0.0

    def refresh() -> None:
        nonlocal handled
        with suppress(FileNotFoundError):  # the lab was stopped
            updated = max((file.stat().st_mtime for file in update_files(run)[:1]), default=0.0)
            if updated > max(handled, _written_at(run)):
                handled = updated
                write_credentials(run)

    def watch() -> None:
        while not stopped.wait(_POLL_SECONDS):
            refresh()

    refresh()
    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        stopped.set()
        watcher.join()
    refresh()


def _written_at(run: Run) -> float:
    paths = (run.folder / name for name in CREDENTIALS)
    return min(path.stat().st_mtime if path.exists() else 0.0 for path in paths)
