"""What the processes of one run share about its hooks. The run's log tells which run a process belongs to.

The entries that a run has begun are files on this computer, so it knows what it owes even while the cluster is down.
"""

import shutil
from pathlib import Path

from talos_stacks.core import run_log
from talos_stacks.core.errors import OperationError
from talos_stacks.core.files import PRIVATE, ignore_folder, replace_file
from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.lifecycle.hooks.entries import Entry
from talos_stacks.lifecycle.hooks.spec import Supplies

_SUPPLIES: dict[Path | None, Supplies] = {}
"""By the run's log, because one process can run the inline programs of several stacks at once."""


def supply(supplies: Supplies) -> None:
    """Use these for the rest of the run. Each process calls this before it takes a node down."""
    add_secrets(supplies.secrets.values())
    _SUPPLIES[run_log.active_log()] = supplies


def supplies() -> Supplies:
    return _SUPPLIES.get(run_log.active_log(), Supplies())


def own_entries() -> dict[str, Entry]:
    """Return the entries that this run has begun or has taken over, by their keys."""
    log = run_log.active_log()
    files = sorted(_folder_of(log).glob("*.json")) if log else []
    return {entry.key: entry for entry in map(_read, files) if entry}


def own_entry(key: str) -> Entry | None:
    """Return one of `own_entries`, without reading those of all other nodes."""
    log = run_log.active_log()
    return _read(_folder_of(log) / f"{key}.json") if log else None


def _read(file: Path) -> Entry | None:
    return Entry.parse(file.stem, file.read_text("utf-8")) if file.exists() else None


def save(entry: Entry) -> None:
    """Raises OperationError."""
    write_private(f"{entry.key}.json", entry.text)


def write_private(name: str, text: str) -> Path:
    """Write a file that only the user can read, and that Git and `support` leave out. Raises OperationError."""
    log = run_log.active_log()
    if log is None:
        raise OperationError("no hook can run, because the folder of Pulumi is unknown; run it as the program's user")
    folder = _folder_of(log)
    try:
        if not folder.exists():
            _create(folder, log)
        replace_file(folder / name, text, mode=PRIVATE, sync=False)
    except OSError as error:
        raise OperationError(f"hooks need to write to {folder}: {error.strerror}; make it writable") from None
    return folder / name


def _folder_of(log: Path) -> Path:
    """It is outside the folder of the logs, which people attach to bug reports and keep as artifacts."""
    return log.parent.parent.with_name("hooks") / log.parent.name / log.stem


def _create(folder: Path, log: Path) -> None:
    """A run's folder lasts as long as its log."""
    all_stacks = folder.parent.parent
    all_stacks.mkdir(mode=0o700, parents=True, exist_ok=True)
    ignore_folder(all_stacks)
    folder.mkdir(parents=True, exist_ok=True)
    for other in folder.parent.iterdir():
        if other != folder and not log.with_stem(other.name).exists():
            shutil.rmtree(other, ignore_errors=True)
